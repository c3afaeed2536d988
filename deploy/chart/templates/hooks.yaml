{{- /*
The jobs around an upgrade or a rollback:

1. check   waits until the cluster is healthy, if brokers will restart
2. drain   empties the brokers of the pods that will go
3. Helm changes the StatefulSet.
4. remove  takes these brokers out of the cluster, once they have stopped

A rollback runs the jobs as they were rendered for its target. So they name the pods that stay, and not those that go.
They wait without a limit: Helm's --timeout ends the upgrade, and the next one replaces them.
*/}}
{{- if .Values.hooks.enabled }}
{{- $name := include "klamm.name" . }}
{{- $hosts := list }}
{{- range until (int .Values.replicas) }}
{{- $hosts = append $hosts (printf "%s-%d.%s" $name . (include "klamm.domain" $)) }}
{{- end }}
{{- $keep := list "cluster" "keep" (join "," $hosts) "--timeout=5m" }}
{{- $drain := eq .Values.rack.spread "preferred" | ternary (append $keep "--fewer-racks") $keep }}

{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $shrinks := gt (int (dig "spec" "replicas" 0 $live)) (int .Values.replicas) }}
{{- $restarts := ne (dig "metadata" "annotations" "klamm/pod-checksum" "" $live) (include "klamm.broker" . | sha256sum) }}
{{- /* Without a ready broker, no job could succeed, and the upgrade may be the repair. */}}
{{- $isDown := and (include "klamm.seesCluster" .) (not (dig "status" "readyReplicas" 0 $live)) }}

{{- $jobs := list
  (dict "name" "drain" "args" $drain "events" (and $isDown (not $shrinks) | empty | ternary "pre-upgrade,pre-rollback" "pre-rollback"))
  (dict "name" "remove" "args" (append $keep "--remove") "events" "post-upgrade,post-rollback") }}
{{- if and .Values.hooks.requireHealth $restarts (not $isDown) }}
{{- /* Not before a rollback, which is the way out of an upgrade that has broken a broker. */}}
{{- $jobs = prepend $jobs (dict "name" "check" "args" (list "cluster" "health" "--wait=2m") "events" "pre-upgrade") }}
{{- end }}

{{- $labels := mergeOverwrite (include "klamm.withoutSidecars" .Values.podLabels | fromJson) (.Values.hooks.podLabels | default dict) }}
{{- $annotations := mergeOverwrite (include "klamm.withoutSidecars" .Values.podAnnotations | fromJson) (.Values.hooks.podAnnotations | default dict) }}

{{- range $weight, $job := $jobs }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $job.name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "klamm.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $job.events }}
    helm.sh/hook-weight: {{ quote $weight }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # A refusal is final. The loss of the pod's node is not.
  backoffLimit: 2
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: {operator: In, values: [1, 2]}
  # `helm uninstall` does not delete a job that has failed.
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {{ merge (dict "app.kubernetes.io/component" "hook") (include "klamm.release" $ | fromYaml) $labels | toJson }}
      annotations: {{ toJson $annotations }}
    spec:
      {{- include "klamm.commonPod" $ | nindent 6 }}
      restartPolicy: Never
      # The commands have nothing to clean up.
      terminationGracePeriodSeconds: 1
      containers:
        - name: klamm
          {{- include "klamm.commonContainer" $ | nindent 10 }}
          {{- include "klamm.commandResources" $ | nindent 10 }}
          args: {{ toJson $job.args }}
          env:
            - {name: KLAMM_ADMIN, value: "https://{{ include "klamm.bootstrap" $ }}:9644"}
            - {name: KLAMM_CLIENT_CONFIG, value: /etc/klamm/client/client.properties}
          volumeMounts:
            - {name: client, mountPath: /etc/klamm/client, readOnly: true}
      volumes: {{- include "klamm.clientVolume" $ | nindent 8 }}
{{- end }}
{{- end }}
