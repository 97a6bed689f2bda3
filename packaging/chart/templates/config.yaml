{{- if gt (int .Values.founders) (int .Values.nodes) }}{{ fail "founders must not exceed nodes" }}{{ end }}
{{- if not (or .Values.tlsSecret .Values.insecure) }}
{{- fail "set tlsSecret to a secret with the nodes' certificates (docs/operate/deploy.md#kubernetes), or set insecure=true to let anybody who reaches a pod read and write in plain text" }}
{{- end }}
{{- if and .Values.tlsSecret .Values.insecure }}{{ fail "set either tlsSecret or insecure, not both" }}{{ end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "roadstead.selector" . | nindent 4 }}
data:
  {{- range $id := untilStep 1 (int (add1 $.Values.nodes)) 1 }}
  node-{{ $id }}.toml: |
    {{- include "roadstead.config" (dict "id" $id "Values" $.Values "Release" $.Release) | trim | nindent 4 }}
  {{- end }}
{{- if not .Values.adminSecret }}
{{- $before := lookup "v1" "Secret" .Release.Namespace (include "roadstead.adminSecret" .) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "roadstead.adminSecret" . }}
  labels: {{- include "roadstead.selector" . | nindent 4 }}
data:
  token: {{ if $before }}{{ $before.data.token }}{{ else }}{{ randAlphaNum 40 | b64enc }}{{ end }}
{{- end }}
