{{/* The file of node `id`: the value `config`, with the chart's defaults for the keys that it leaves out. */}}
{{- define "roadstead.config" -}}
{{- $founders := untilStep 1 (int (add1 .Values.founders)) 1 }}
{{- $own := get (.Values.nodeConfig | default dict) (toString .id) }}
{{- $text := printf "%s\n%s" $own (.Values.config | default "") | replace "\r\n" "\n" | replace "\ufeff" "" }}

{{- $top := dict "cluster" (printf `"%s-%s"` .Release.Namespace .Release.Name) "data" `"/var/lib/roadstead/data"` }}
{{- $voters := min 5 (sub (len $founders) (mod (add1 (len $founders)) 2)) }}
{{- /* Each default has a table, a pattern for the keys that replace it, and its line. */}}
{{- $defaults := list
  (list "admin" "token(_file)?" `token_file = "/etc/roadstead/admin/token"`)
  (list "catalog" "founders" (printf "founders = %s" (slice $founders 0 $voters | toJson)))
  (list "etcd" "default_group" "default_group = 1")
  (list "listen" "addr" `addr = "[::]:7400"`) }}
{{- if .Values.insecure }}
{{- $defaults = append $defaults (list "listen" "insecure" "insecure = true") }}
{{- end }}
{{- with .Values.tenantDomain }}
{{- $defaults = append $defaults (list "tenants" "domain" (printf "domain = %q" .)) }}
{{- end }}
{{- if .Values.tlsSecret }}
{{- /* The catalog keeps a cluster closed, and an upgrade must not shut its clients out. */}}
{{- if .Release.IsInstall }}
{{- $defaults = append $defaults (list "catalog" "operators" `operators = ["client"]`) }}
{{- end }}
{{- $defaults = append $defaults (list "tls" "clients" `clients = "certificate"`) }}
{{- end }}
{{- /* A node with an empty volume also asks all its peers. */}}
{{- $_ := set $top "join" (include "roadstead.address" (list .Release 1) | quote) }}

{{- /* TOML allows a table only once, so a default goes wherever `config` has that table. */}}
{{- range $default := $defaults }}
{{- $table := first $default }}
{{- $header := printf `(?m)^[ \t]*\[[ \t]*%s[ \t]*\].*$` $table }}
{{- $dotted := printf `(?m)^[ \t]*%s\.` $table }}
{{- $isSet := regexMatch (printf `(%s(\n[ \t]*([^\[\s].*)?)*\n[ \t]*|%s)%s[ \t]*=` $header $dotted (index $default 1)) $text }}
{{- if $isSet }}
{{- else if regexMatch $header $text }}
{{- $text = regexReplaceAll $header $text (printf "${0}\n%s" (last $default)) }}
{{- else if regexMatch $dotted $text }}
{{- $text = printf "%s.%s\n%s" $table (last $default) $text }}
{{- else }}
{{- $text = printf "%s\n\n[%s]\n%s" (trim $text) $table (last $default) }}
{{- end }}
{{- end }}

{{- range $key, $value := $top }}
{{- if not (regexMatch (printf `(?m)^[ \t]*%s[ \t]*=` $key) $text) }}
{{ $key }} = {{ $value }}
{{- end }}
{{- end }}

{{ trim $text }}
{{- range $id := untilStep 1 (int (add1 .Values.nodes)) 1 }}

[[peer]]
id = {{ $id }}
addr = "{{ include "roadstead.address" (list $.Release $id) }}"
{{- with get ($.Values.peerKeys | default dict) (toString $id) }}
key = {{ quote . }}
{{- end }}
{{- end }}
{{- if has .id $founders }}

[[group]]
id = 1
members = {{ toJson $founders }}
{{- if not (regexMatch `(?m)^[ \t]*consensus_protocol` (.Values.groupConfig | default "")) }}
consensus_protocol = "raft"
{{- end }}
{{ .Values.groupConfig }}
{{- end }}
{{- end }}
