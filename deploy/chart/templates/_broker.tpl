{{/* The pod of a broker. Nothing in it may depend on `replicas`, or scaling would restart all brokers. */}}
{{- define "klamm.broker" -}}
{{- $name := include "klamm.name" . }}
{{- $rack := include "klamm.rackSource" . }}
{{- $host := printf "$(POD_NAME).%s" (include "klamm.domain" .) }}
{{- $externalSecret := and .Values.external.enabled .Values.external.tlsSecret -}}
metadata:
  labels: {{ merge (include "klamm.selector" . | fromYaml) .Values.podLabels | toJson }}
  {{- /* EKS gives a pod its role when the pod is created, so a new role needs new pods. */}}
  {{- $role := .Values.archive.roleArn | empty | ternary dict (dict "klamm/role-arn" .Values.archive.roleArn) }}
  annotations: {{ merge $role .Values.podAnnotations (dict "kubectl.kubernetes.io/default-container" "klamm") | toJson }}
spec:
  {{- include "klamm.commonPod" . | nindent 2 }}
  serviceAccountName: {{ $name }}
  # The wait of the hook, its last request, and the stop itself.
  terminationGracePeriodSeconds: {{ add .Values.stopWaitSeconds 75 }}
  {{- include "klamm.placement" . | nindent 2 }}
  {{- if eq $rack "node" }}
  initContainers:
    - name: rack
      {{- include "klamm.commonContainer" . | nindent 6 }}
      {{- include "klamm.commandResources" . | nindent 6 }}
      args: [node-label, $(NODE_NAME), {{ quote .Values.rack.label }}, --to=/etc/klamm/rack/name]
      env:
        - name: NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
      volumeMounts:
        - {name: rack, mountPath: /etc/klamm/rack}
        - {name: api-access, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
  {{- end }}
  containers:
    - name: klamm
      {{- include "klamm.commonContainer" . | nindent 6 }}
      resources: {{ toJson .Values.resources }}
      args: {{- include "klamm.arguments" . | nindent 8 }}
      env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        {{- if eq $rack "pod" }}
        # Empty without the label, and the broker does not start with an empty rack.
        - name: RACK
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ .Values.rack.label }}']"}}
        {{- end }}
        - name: KLAMM_CLUSTER_SIZE
          valueFrom: {configMapKeyRef: {name: {{ $name }}, key: cluster-size}}
        # For the hook below, and for `kubectl exec`.
        - {name: KLAMM_BOOTSTRAP, value: "{{ $host }}:9093"}
        - {name: KLAMM_ADMIN, value: "https://{{ $host }}:9644"}
        - {name: KLAMM_CLIENT_CONFIG, value: /etc/klamm/client/client.properties}
        {{- if or .Values.archive.roleArn .Values.archive.credentialsSecret }}
        # Never fall back to the role of the node.
        - {name: AWS_EC2_METADATA_DISABLED, value: "true"}
        {{- end }}
        {{- range .Values.extraEnv }}
        - {{ toJson . }}
        {{- end }}
      {{- with .Values.archive.credentialsSecret }}
      envFrom:
        - secretRef: {name: {{ quote . }}}
      {{- end }}
      ports:
        - {name: kafka, containerPort: 9093}
        - {name: peer, containerPort: 9192}
        - {name: admin, containerPort: 9644}
        {{- if .Values.external.enabled }}
        - {name: external, containerPort: 9094}
        {{- end }}
        {{- if .Values.console.enabled }}
        - {name: console, containerPort: 8080}
        {{- end }}
        {{- if include "klamm.opensRegistry" . }}
        - {name: registry, containerPort: 8081}
        {{- end }}
      readinessProbe:
        httpGet: {path: /health/ready, port: admin, scheme: HTTPS}
        periodSeconds: 2
        timeoutSeconds: 5
      # This passes during a long start, too, so there is no startup probe.
      livenessProbe:
        httpGet: {path: /health/live, port: admin, scheme: HTTPS}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
        # A broker that hangs cannot answer the hook.
        terminationGracePeriodSeconds: 10
      lifecycle:
        preStop:
          exec:
            # Partitions with one replica pause however long it waits.
            command: [/usr/bin/klamm, cluster, health, --before-stop=self, --reserve, --accept-pause, --wait={{ int .Values.stopWaitSeconds }}s]
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: auth, mountPath: /etc/klamm/auth, readOnly: true}
        - {name: tls, mountPath: /etc/klamm/tls, readOnly: true}
        - {name: client, mountPath: /etc/klamm/client, readOnly: true}
        {{- if $externalSecret }}
        - {name: external-tls, mountPath: /etc/klamm/external-tls, readOnly: true}
        {{- end }}
        {{- if eq $rack "node" }}
        - {name: rack, mountPath: /etc/klamm/rack, readOnly: true}
        {{- end }}
        {{- range .Values.extraVolumeMounts }}
        - {{ toJson . }}
        {{- end }}
  volumes:
    - name: auth
      secret: {secretName: {{ include "klamm.authSecret" . | quote }}, defaultMode: 0440}
    - name: tls
      secret: {secretName: {{ include "klamm.tlsSecret" . | quote }}, defaultMode: 0440}
    {{- include "klamm.clientVolume" . | nindent 4 }}
    {{- with $externalSecret }}
    - name: external-tls
      secret: {secretName: {{ quote . }}, defaultMode: 0440}
    {{- end }}
    {{- if eq $rack "node" }}
    - name: rack
      emptyDir: {}
    # Only the init container gets a token.
    - name: api-access
      projected:
        sources:
          - serviceAccountToken: {path: token, expirationSeconds: 3600}
          - configMap:
              name: kube-root-ca.crt
              items: [{key: ca.crt, path: ca.crt}]
    {{- end }}
    {{- range .Values.extraVolumes }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
