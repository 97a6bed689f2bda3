{{- define "roadstead.selector" -}}
app.kubernetes.io/name: roadstead
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "roadstead.adminSecret" -}}
{{ .Values.adminSecret | default (printf "%s-admin" .Release.Name) }}
{{- end }}

{{- define "roadstead.image" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{- define "roadstead.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
nodeSelector: {{- toYaml .Values.nodeSelector | nindent 2 }}
tolerations: {{- toYaml .Values.tolerations | nindent 2 }}
{{- end }}

{{- define "roadstead.secretVolumes" -}}
- { name: admin, secret: { secretName: {{ include "roadstead.adminSecret" . }}, defaultMode: 288 } } # 0440
{{- if .Values.tlsSecret }}
- { name: tls, secret: { secretName: {{ .Values.tlsSecret }}, defaultMode: 288 } }
{{- end }}
{{- end }}

{{- define "roadstead.secretMounts" -}}
- { name: admin, mountPath: /etc/roadstead/admin, readOnly: true }
{{- if .Values.tlsSecret }}
- { name: tls, mountPath: /etc/roadstead/tls, readOnly: true }
{{- end }}
{{- end }}

{{/* Takes the release and a node's id. */}}
{{- define "roadstead.address" -}}
{{ (first .).Name }}-{{ last . }}.{{ (first .).Name }}-peers.{{ (first .).Namespace }}.svc:7400
{{- end }}

{{- define "roadstead.probe" -}}
httpGet: { path: {{ .path }}, port: roadstead, scheme: {{ if .Values.tlsSecret }}HTTPS{{ else }}HTTP{{ end }} }
timeoutSeconds: 5
{{- end }}
