{{- if gt (int .Values.founders) (int .Values.nodes) }}{{ fail "founders must not exceed nodes" }}{{ end }}
{{- /* Release 0.3 rejects the keys of the catalog, so its pods keep a ConfigMap of their own during a rollout. */}}
{{- range $is03 := list false true }}
{{- if or (eq $is03 (ne "" (include "roadstead.isImage03" $))) $.Release.IsUpgrade }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $.Release.Name }}{{ if not $is03 }}-nodes{{ end }}
  labels: {{- include "roadstead.selector" $ | nindent 4 }}
data:
  {{- range $id := untilStep 1 (int (add1 $.Values.nodes)) 1 }}
  node-{{ $id }}.toml: |
    {{- include "roadstead.config" (dict "id" $id "is03" $is03 "Values" $.Values "Release" $.Release) | trim | nindent 4 }}
  {{- end }}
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
