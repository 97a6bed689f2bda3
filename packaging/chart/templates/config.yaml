apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "roadstead.selector" . | nindent 4 }}
data:
  {{- range $id := untilStep 1 (int (add1 .Values.nodes)) 1 }}
  node-{{ $id }}.toml: |
    {{- include "roadstead.config" $ | nindent 4 }}
    {{- if le $id (int $.Values.founders) }}

    [[group]]
    id = 1
    members = {{ untilStep 1 (int (add1 $.Values.founders)) 1 | toJson }}
    consensus_protocol = "raft"
    {{- end }}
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
