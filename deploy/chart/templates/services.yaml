apiVersion: v1
kind: Service
metadata:
  name: {{ include "klamm.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "klamm.labels" . | nindent 4 }}
spec:
  selector: {{- include "klamm.selector" . | nindent 4 }}
  # A login to the console is valid on one broker only.
  sessionAffinity: ClientIP
  ports:
    - {name: kafka, port: 9093, targetPort: kafka}
    - {name: admin, port: 9644, targetPort: admin}
    {{- if .Values.console.enabled }}
    - {name: console, port: 8080, targetPort: console}
    {{- end }}
    {{- if include "klamm.opensRegistry" . }}
    - {name: registry, port: 8081, targetPort: registry}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "klamm.name" . }}-brokers
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "klamm.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Brokers find each other before they are ready, and serve while their pod terminates.
  publishNotReadyAddresses: true
  selector: {{- include "klamm.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9093, targetPort: kafka}
    - {name: peer, port: 9192, targetPort: peer}
    - {name: admin, port: 9644, targetPort: admin}
