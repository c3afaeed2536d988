apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "klamm.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "klamm.labels" . | nindent 4 }}
  # The next upgrade compares these with its own.
  annotations:
    klamm/pod-checksum: {{ include "klamm.broker" . | sha256sum | quote }}
    klamm/ca-secret: {{ include "klamm.caSecret" . | quote }}
    klamm/archive: {{ quote .Values.archive.url }}
    klamm/domain: {{ include "klamm.domain" . }}
    klamm/first-racks: {{ include "klamm.firstRacks" . }}
    klamm/storage: {{ toJson .Values.storage | quote }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ include "klamm.name" . }}-brokers
  # No broker is ready before it has found the others. Updates still go one by one.
  podManagementPolicy: Parallel
  # `kubectl scale` drains nothing, so the volume of a pod that is gone may hold the only copy of records.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- include "klamm.selector" . | nindent 6 }}
  template: {{- include "klamm.broker" . | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
