{{- define "roadstead.selector" -}}
app.kubernetes.io/name: roadstead
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "roadstead.adminSecret" -}}
{{ .Values.adminSecret | default (printf "%s-admin" .Release.Name) }}
{{- end }}

{{/* What the files of all nodes share. Only founders name group 1. */}}
{{- define "roadstead.config" -}}
{{- if gt (int .Values.founders) (int .Values.nodes) }}{{ fail "founders must not exceed nodes" }}{{ end -}}
cluster = "{{ .Release.Namespace }}-{{ .Release.Name }}"
data = "/var/lib/roadstead/data"

[listen]
addr = "0.0.0.0:7400"

[admin]
token_file = "/etc/roadstead/admin/token"

[etcd]
default_group = 1
{{ range $id := untilStep 1 (int (add1 .Values.nodes)) 1 }}
[[peer]]
id = {{ $id }}
addr = "{{ $.Release.Name }}-{{ $id }}.{{ $.Release.Name }}-peers.{{ $.Release.Namespace }}.svc:7400"
{{ end }}
{{ .Values.config }}
{{- end }}

{{- define "roadstead.probe" -}}
httpGet: { path: {{ .path }}, port: roadstead, scheme: {{ if .Values.tlsSecret }}HTTPS{{ else }}HTTP{{ end }} }
timeoutSeconds: 5
{{- end }}
