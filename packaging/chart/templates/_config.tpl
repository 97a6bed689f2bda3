{{/* The file of node `id`: its `nodeConfig` over `config`, over the chart's defaults. */}}
{{- define "roadstead.config" -}}
{{- $founders := untilStep 1 (int (add1 .Values.founders)) 1 }}
{{- $own := get (.Values.nodeConfig | default dict) (toString .id) }}
{{- $given := dict }}
{{- range $name, $text := dict "config" .Values.config "groupConfig" (printf "[[group]]\n%s" (.Values.groupConfig | default "")) "nodeConfig" $own }}
{{- $parsed := fromToml ($text | default "") }}
{{- with $parsed.Error }}{{ fail (printf "the value %s is not valid TOML: %s" $name .) }}{{ end }}
{{- $_ := set $given $name $parsed }}
{{- end }}

{{- $voters := min 5 (sub (len $founders) (mod (add1 (len $founders)) 2)) }}
{{- /* `join` names only node 1, because a node with an empty volume also asks all its peers. */}}
{{- $file := dict
  "cluster" (printf "%s-%s" .Release.Namespace .Release.Name)
  "data" "/var/lib/roadstead/data"
  "join" (include "roadstead.address" (list .Release 1))
  "catalog" (dict "founders" (slice $founders 0 $voters))
  "etcd" (dict "default_group" 1)
  "listen" (dict "addr" "[::]:7400") }}
{{- if .Values.insecure }}
{{- $_ := set $file.listen "insecure" true }}
{{- end }}
{{- with .Values.tenantDomain }}
{{- $_ := set $file "tenants" (dict "domain" .) }}
{{- end }}
{{- if .Values.tlsSecret }}
{{- /* The catalog keeps a cluster closed, and an upgrade must not shut its clients out. */}}
{{- if .Release.IsInstall }}
{{- $_ := set $file.catalog "operators" (list "client") }}
{{- end }}
{{- $_ := set $file "tls" (dict "clients" "certificate") }}
{{- end }}
{{- $file = mergeOverwrite $file $given.config $given.nodeConfig }}
{{- if not $file.admin }}
{{- $_ := set $file "admin" (dict "token_file" "/etc/roadstead/admin/token") }}
{{- end }}

{{- range $id := untilStep 1 (int (add1 .Values.nodes)) 1 }}
{{- $peer := dict "id" $id "addr" (include "roadstead.address" (list $.Release $id)) }}
{{- with get ($.Values.peerKeys | default dict) (toString $id) }}
{{- $_ := set $peer "key" . }}
{{- end }}
{{- $_ := set $file "peer" (append ($file.peer | default list) $peer) }}
{{- end }}
{{- if has .id $founders }}
{{- $groups := $given.groupConfig.group }}
{{- $_ := merge (first $groups) (dict "id" 1 "members" $founders "consensus_protocol" "raft") }}
{{- $_ := set $file "group" (concat ($file.group | default list) $groups) }}
{{- end }}
{{- toToml $file }}
{{- end }}
