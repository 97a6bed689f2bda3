{{- $stopWait := int (.Values.stopWaitSeconds | default 120) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "roadstead.selector" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-peers
  replicas: {{ .Values.nodes }}
  ordinals: { start: 1 }
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "roadstead.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "roadstead.selector" . | nindent 8 }}
      annotations:
        # Without the peers, so that scaling restarts no pod.
        checksum/config: {{ list .Chart.Version .Values.config .Values.nodeConfig .Values.peerKeys .Values.groupConfig .Values.tenantDomain | toJson | sha256sum }}
    spec:
      {{- include "roadstead.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $stopWait 30 }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "roadstead.selector" . | nindent 20 }}
        {{- end }}
      containers:
        - name: roadstead
          {{- include "roadstead.image" . | nindent 10 }}
          args: [node, --config, /etc/roadstead/config/node-$(ROADSTEAD_CONFIG_NODE).toml]
          env:
            - name: ROADSTEAD_CONFIG_NODE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            {{- if .Values.tlsSecret }}
            - { name: ROADSTEAD_CONFIG_TLS_CA, value: /etc/roadstead/tls/ca.pem }
            - { name: ROADSTEAD_CONFIG_TLS_CERT, value: /etc/roadstead/tls/node-$(ROADSTEAD_CONFIG_NODE).pem }
            - { name: ROADSTEAD_CONFIG_TLS_KEY, value: /etc/roadstead/tls/node-$(ROADSTEAD_CONFIG_NODE)-key.pem }
            # For `kubectl exec`, as are the following ones.
            - { name: ROADSTEAD_CACERT, value: /etc/roadstead/tls/ca.pem }
            - { name: ROADSTEAD_CERT, value: /etc/roadstead/tls/node-$(ROADSTEAD_CONFIG_NODE).pem }
            - { name: ROADSTEAD_KEY, value: /etc/roadstead/tls/node-$(ROADSTEAD_CONFIG_NODE)-key.pem }
            {{- end }}
            - { name: ROADSTEAD_ENDPOINTS, value: "localhost:7400" }
            - { name: ROADSTEAD_TOKEN_FILE, value: /etc/roadstead/admin/token }
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports: [{ name: roadstead, containerPort: 7400 }]
          startupProbe:
            {{- include "roadstead.probe" (dict "path" "/livez" "Values" .Values) | nindent 12 }}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            {{- include "roadstead.probe" (dict "path" "/livez" "Values" .Values) | nindent 12 }}
            failureThreshold: 6
          readinessProbe:
            {{- include "roadstead.probe" (dict "path" "/readyz" "Values" .Values) | nindent 12 }}
            periodSeconds: 5
          lifecycle:
            preStop:
              httpGet: { path: "/readyz/can_stop?wait={{ $stopWait }}", port: roadstead, scheme: {{ if .Values.tlsSecret }}HTTPS{{ else }}HTTP{{ end }} }
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/roadstead }
            - { name: s3-staging, mountPath: /var/tmp }
            - { name: config, mountPath: /etc/roadstead/config, readOnly: true }
            {{- include "roadstead.secretMounts" . | nindent 12 }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - { name: s3-staging, emptyDir: {} }
        - { name: config, configMap: { name: {{ .Release.Name }}-nodes } }
        {{- include "roadstead.secretVolumes" . | nindent 8 }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
