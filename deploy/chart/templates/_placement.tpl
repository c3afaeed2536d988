{{/*
Where the pods of brokers may run.

A volume ties its pod to a rack, so no rule may keep the pod from returning there. Requiring an even spread would do that as
soon as a node appears in another rack. So it is only preferred. What is required is that the first three pods are in three
racks: once that is true, it stays true, and it never stops a later pod, which the rule does not count.
*/}}
{{- define "klamm.placement" -}}
{{- $name := include "klamm.name" . -}}
affinity: {{ include "klamm.affinity" . }}
{{- if ne .Values.rack.source "none" }}
topologySpreadConstraints:
  - topologyKey: {{ quote .Values.rack.label }}
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    nodeTaintsPolicy: Honor
    labelSelector:
      matchLabels: {{- include "klamm.selector" . | nindent 8 }}
  {{- if and (eq .Values.rack.spread "required") (eq (include "klamm.firstRacks" .) "distinct") }}
  - topologyKey: {{ quote .Values.rack.label }}
    maxSkew: 1
    minDomains: 3
    whenUnsatisfiable: DoNotSchedule
    labelSelector:
      matchExpressions:
        - key: statefulset.kubernetes.io/pod-name
          operator: In
          values: [{{ $name }}-0, {{ $name }}-1, {{ $name }}-2]
  {{- end }}
{{- end }}
{{- end }}

{{/* `distinct`, or `any` for a release of an earlier chart with more than three pods, which it has spread in any order. */}}
{{- define "klamm.firstRacks" -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "klamm.name" .) }}
{{- $unmarked := gt (int (dig "spec" "replicas" 0 $live)) 3 | ternary "any" "distinct" }}
{{- dig "metadata" "annotations" "klamm/first-racks" $unmarked $live }}
{{- end }}

{{/* The value `affinity` together with the chart's own rules, as JSON. */}}
{{- define "klamm.affinity" -}}
{{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}

{{- if .Values.oneBrokerPerNode }}
{{- $brokers := dict "matchLabels" (include "klamm.selector" . | fromYaml) }}
{{- $rule := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $brokers }}
{{- $rules := append (dig "podAntiAffinity" $required list $affinity) $rule }}
{{- $affinity = mergeOverwrite $affinity (dict "podAntiAffinity" (dict $required $rules)) }}
{{- end }}

{{- with .Values.rack.zones }}
{{- $inZones := dict "key" $.Values.rack.label "operator" "In" "values" . }}
{{- /* A node has to match only one of the terms, so each gets the condition. */}}
{{- $terms := dig "nodeAffinity" $required "nodeSelectorTerms" (list dict) $affinity }}
{{- range $term := $terms }}
{{- $_ := set $term "matchExpressions" (append ($term.matchExpressions | default list) $inZones) }}
{{- end }}
{{- $affinity = mergeOverwrite $affinity (dict "nodeAffinity" (dict $required (dict "nodeSelectorTerms" $terms))) }}
{{- end }}

{{- toJson $affinity }}
{{- end }}
