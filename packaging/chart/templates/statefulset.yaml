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
        checksum/config: {{ include "roadstead.config" . | sha256sum }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      nodeSelector: {{- toYaml .Values.nodeSelector | nindent 8 }}
      tolerations: {{- toYaml .Values.tolerations | nindent 8 }}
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
          image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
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
            # For `kubectl exec`, as the next two.
            - { name: ROADSTEAD_CACERT, value: /etc/roadstead/tls/ca.pem }
            {{- end }}
            - { name: ROADSTEAD_ENDPOINTS, value: "localhost:7400" }
            - { name: ROADSTEAD_TOKEN_FILE, value: /etc/roadstead/admin/token }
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
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/roadstead }
            - { name: config, mountPath: /etc/roadstead/config, readOnly: true }
            - { name: admin, mountPath: /etc/roadstead/admin, readOnly: true }
            {{- if .Values.tlsSecret }}
            - { name: tls, mountPath: /etc/roadstead/tls, readOnly: true }
            {{- end }}
      volumes:
        - { name: config, configMap: { name: {{ .Release.Name }} } }
        - { name: admin, secret: { secretName: {{ include "roadstead.adminSecret" . }}, defaultMode: 288 } } # 0440
        {{- if .Values.tlsSecret }}
        - { name: tls, secret: { secretName: {{ .Values.tlsSecret }}, defaultMode: 288 } }
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
