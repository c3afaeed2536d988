{{/* Names, labels, and facts that several templates need. */}}

{{- define "klamm.name" -}}
{{ .Release.Name }}{{ if not (contains "klamm" .Release.Name) }}-klamm{{ end }}
{{- end }}

{{- define "klamm.release" -}}
app.kubernetes.io/name: klamm
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "klamm.labels" -}}
{{ include "klamm.release" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | replace "+" "_" | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "klamm.selector" -}}
{{ include "klamm.release" . }}
app.kubernetes.io/component: broker
{{- end }}

{{/* The host that clients bootstrap from. */}}
{{- define "klamm.bootstrap" -}}
{{ include "klamm.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The host that stands for all brokers. Each has its pod's name in front of it. */}}
{{- define "klamm.domain" -}}
{{ include "klamm.name" . }}-brokers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The names of the brokers' certificate, separated by commas. With wildcards, scaling needs no new one. */}}
{{- define "klamm.certificateNames" -}}
{{- $service := printf "%s.%s" (include "klamm.name" .) .Release.Namespace -}}
*.{{ include "klamm.domain" . }},{{ include "klamm.bootstrap" . }},{{ $service }}.svc,{{ $service }},{{ include "klamm.name" . }}
{{- if and .Values.external.enabled (not .Values.external.tlsSecret) }},*.{{ .Values.external.domain }}{{ end }}
{{- end }}

{{- define "klamm.authSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-auth" (include "klamm.name" .)) }}
{{- end }}

{{- define "klamm.generatesTls" -}}
{{ if not (or .Values.tls.existingSecret .Values.tls.certManager.issuerRef) }}true{{ end }}
{{- end }}

{{/* cert-manager's secret has its own name, so that it never takes over a generated one. */}}
{{- define "klamm.tlsSecret" -}}
{{- $suffix := .Values.tls.certManager.issuerRef | empty | ternary "tls" "certificate" -}}
{{ .Values.tls.existingSecret | default (printf "%s-%s" (include "klamm.name" .) $suffix) }}
{{- end }}

{{/* The secret with the key ca.crt. */}}
{{- define "klamm.caSecret" -}}
{{ if include "klamm.generatesTls" . }}{{ include "klamm.name" . }}-ca{{ else }}{{ include "klamm.tlsSecret" . }}{{ end }}
{{- end }}

{{/* `helm upgrade --reuse-values` from an earlier chart lacks the value `schemaRegistry`. */}}
{{- define "klamm.opensRegistry" -}}
{{ if (.Values.schemaRegistry).enabled }}true{{ end }}
{{- end }}

{{/* rack.source, without `auto`. The feature gate PodTopologyLabelsAdmission is on by default since 1.35. */}}
{{- define "klamm.rackSource" -}}
{{- if ne .Values.rack.source "auto" -}}
{{ .Values.rack.source }}
{{- else if and (semverCompare ">=1.35.0-0" .Capabilities.KubeVersion.Version) (eq .Values.rack.label "topology.kubernetes.io/zone") -}}
pod
{{- else -}}
node
{{- end }}
{{- end }}

{{/* Empty under `helm template`, where each lookup finds nothing. An API server returns at least an empty list. */}}
{{- define "klamm.seesCluster" -}}
{{ if lookup "v1" "ServiceAccount" .Release.Namespace "" }}true{{ end }}
{{- end }}
