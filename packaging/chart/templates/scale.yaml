{{- /*
Runs before the StatefulSet changes, and fails the upgrade if a step fails. The image has no shell, so each step is a
container. A new pod could join by itself, but not under the id of a removed node, or without a catalog.
*/}}
{{- $nodes := int .Values.nodes }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $before := int (dig "spec" "replicas" (.Values.previousNodes | default $nodes) $running) }}
{{- $steps := list }}
{{- range $id := untilStep $before $nodes -1 }}
{{- $steps = append $steps (list "node" "remove" (toString $id)) }}
{{- end }}
{{- range $id := untilStep (int (add1 $before)) (int (add1 $nodes)) 1 }}
{{- $steps = append $steps (list "node" "address" (toString $id) (include "roadstead.address" (list $.Release $id))) }}
{{- end }}
{{- if and $steps (ge $before (int .Values.founders)) }}
{{- $endpoints := list }}
{{- range $id := untilStep 1 (int (add1 (min $before $nodes))) 1 }}
{{- $endpoints = append $endpoints (include "roadstead.address" (list $.Release $id)) }}
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-scale
  labels: {{- include "roadstead.selector" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  template:
    spec:
      {{- include "roadstead.pod" . | nindent 6 }}
      restartPolicy: Never
      volumes: {{- include "roadstead.secretVolumes" . | nindent 8 }}
      {{- range $field, $part := dict "initContainers" (initial $steps) "containers" (list (last $steps)) }}
      {{ $field }}: {{- if not $part }} []{{ end }}
        {{- range $part }}
        - name: {{ index . 1 }}-{{ index . 2 }}
          {{- include "roadstead.image" $ | nindent 10 }}
          args: {{ toJson . }}
          env:
            - { name: ROADSTEAD_ENDPOINTS, value: {{ join "," $endpoints | quote }} }
            - { name: ROADSTEAD_TOKEN_FILE, value: /etc/roadstead/admin/token }
            {{- if $.Values.tlsSecret }}
            - { name: ROADSTEAD_CACERT, value: /etc/roadstead/tls/ca.pem }
            - { name: ROADSTEAD_CERT, value: /etc/roadstead/tls/node-1.pem }
            - { name: ROADSTEAD_KEY, value: /etc/roadstead/tls/node-1-key.pem }
            {{- end }}
          volumeMounts: {{- include "roadstead.secretMounts" $ | nindent 12 }}
        {{- end }}
      {{- end }}
{{- end }}
