# No node is ready before a quorum has met, so peers must find those that are not.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-peers
  labels:
    {{- include "roadstead.selector" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "roadstead.selector" . | nindent 4 }}
  {{- with .Values.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  ports: [{ name: roadstead, port: 7400, targetPort: roadstead }]
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "roadstead.selector" . | nindent 4 }}
spec:
  selector: {{- include "roadstead.selector" . | nindent 4 }}
  {{- with .Values.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  ports: [{ name: roadstead, port: 7400, targetPort: roadstead }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "roadstead.selector" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "roadstead.selector" . | nindent 6 }}
{{- if .Values.serviceMonitor.enabled }}
{{- $certificate := .Values.serviceMonitor.clientSecret }}
{{- if and $certificate (not .Values.tlsSecret) }}{{ fail "serviceMonitor.clientSecret requires tlsSecret" }}{{ end }}
{{- if and .Release.IsInstall .Values.tlsSecret (not $certificate) (not .Values.serviceMonitor.sendAdminToken) }}
{{- fail "only operators can read metrics; set serviceMonitor.clientSecret or serviceMonitor.sendAdminToken" }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "roadstead.selector" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "roadstead.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: roadstead
      # The alert rules expect one job per cluster, with "roadstead" in its name.
      relabelings:
        - { action: replace, targetLabel: job, replacement: "roadstead/{{ .Release.Namespace }}/{{ .Release.Name }}" }
      {{- if and .Values.serviceMonitor.sendAdminToken (not $certificate) }}
      authorization:
        credentials: { name: {{ include "roadstead.adminSecret" . }}, key: token }
      {{- end }}
      {{- if .Values.tlsSecret }}
      scheme: https
      tlsConfig:
        serverName: {{ .Release.Name }}.{{ .Release.Namespace }}.svc
        ca: { secret: { name: {{ .Values.tlsSecret }}, key: ca.pem } }
        {{- with $certificate }}
        cert: { secret: { name: {{ . }}, key: tls.crt } }
        keySecret: { name: {{ . }}, key: tls.key }
        {{- end }}
      {{- end }}
{{- end }}
