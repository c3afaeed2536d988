{{- $labels := merge (include "klamm.labels" . | fromYaml) .Values.monitoring.labels }}
{{- if .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "klamm.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{- include "klamm.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: admin
      scheme: https
      interval: 15s
      tlsConfig:
        # Prometheus connects to the pod's address, which no certificate has.
        serverName: {{ include "klamm.bootstrap" . }}
        ca:
          secret: {name: {{ include "klamm.tlsSecret" . | quote }}, key: ca.crt}
      # The rules expect the first two. Unlike its address, a pod keeps its name.
      relabelings:
        - {action: replace, targetLabel: job, replacement: klamm}
        - {action: replace, targetLabel: cluster, replacement: {{ .Release.Namespace }}/{{ include "klamm.name" . }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "klamm.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ toJson $labels }}
{{- /* deploy/alarms.yml is a link to this file. Flux drops links, so the chart has none. */}}
spec: {{- .Files.Get "alarms.yml" | nindent 2 }}
{{- end }}
