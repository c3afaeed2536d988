{{/* The parts that the pods of brokers and hooks share. They meet the pod security level `restricted`. */}}

{{- define "klamm.commonPod" -}}
automountServiceAccountToken: false
# A service named klamm-… would add variables that look like settings.
enableServiceLinks: false
{{- $fixed := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") "fsGroupChangePolicy" "OnRootMismatch" }}
securityContext: {{ merge (deepCopy .Values.podSecurityContext) $fixed | toJson }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "klamm.commonContainer" -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
image: {{ print .Values.image.repository (hasPrefix "sha256:" $tag | ternary "@" ":") $tag | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* For containers that run one command. */}}
{{- define "klamm.commandResources" -}}
resources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 256Mi}
{{- end }}

{{/* The volume /etc/klamm/client, with which commands log in as admin. */}}
{{- define "klamm.clientVolume" -}}
- name: client
  projected:
    defaultMode: 0440
    sources:
      - configMap:
          name: {{ include "klamm.name" . }}
          items: [{key: client.properties, path: client.properties}]
      - secret:
          name: {{ include "klamm.authSecret" . | quote }}
          items: [{key: admin-password, path: password}]
      - secret:
          name: {{ include "klamm.caSecret" . | quote }}
          items: [{key: ca.crt, path: ca.crt}]
{{- end }}

{{/* Labels or annotations as JSON, without those that ask for a sidecar, which would keep a job from ending. */}}
{{- define "klamm.withoutSidecars" -}}
{{- $kept := dict }}
{{- range $name, $value := . }}
{{- if or (not (regexMatch "inject|^istio.io/rev$|^dapr.io/enabled$" $name)) (has $value (list "false" "disabled")) }}
{{- $_ := set $kept $name $value }}
{{- end }}
{{- end }}
{{- toJson $kept }}
{{- end }}
