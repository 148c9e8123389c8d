{{- /* The value `users`, as a JSON list with all defaults. */}}
{{- define "railgun.users" }}
  {{- $users := list }}
  {{- $secrets := dict .Values.secret "the value secret" }}
  {{- range $user, $given := .Values.users }}
    {{- if not (kindIs "invalid" $given) }}
      {{- $secret := $given.secret | default (printf "%s-user-%s" (include "railgun.name" $) $user | lower | replace "_" "-") }}
      {{- with get $secrets $secret }}
        {{- fail (printf "the Secret %s belongs to %s: set users.%s.secret" $secret . $user) }}
      {{- end }}
      {{- $_ := print "the user " $user | set $secrets $secret }}
      {{- if not (or $given.roles $given.rules) }}
        {{- fail (printf "users.%s needs roles or rules" $user) }}
      {{- end }}
      {{- $users = dict "name" $user "secret" $secret "namespace" ($given.namespace | default "default")
          "roles" ($given.roles | default list) "rules" ($given.rules | default list) | append $users }}
    {{- end }}
  {{- end }}
  {{- toJson $users }}
{{- end }}

{{- /* A map as the settings of a file for `adminctl stream ensure -f`. */}}
{{- define "railgun.settings" }}
  {{- range $key, $value := . }}
    {{- if kindIs "map" $value }} {{ $key }} = { {{- include "railgun.settings" $value }} };
    {{- else if kindIs "slice" $value }} {{ $key }} = [
      {{- range $i, $item := $value }}{{ if $i }},{{ end }} {{ include "railgun.text" $item | quote }}{{ end }} ];
    {{- else if not (kindIs "invalid" $value) }} {{ $key }} = {{ include "railgun.text" $value | quote }};
    {{- end }}
  {{- end }}
{{- end }}

{{- /* The files for files/declare.sh, as JSON. */}}
{{- define "railgun.declared" }}
  {{- $files := dict "users" "" }}
  {{- range include "railgun.users" . | fromJsonArray }}
    {{- $_ := printf "%s%s %s %s %s\n" $files.users .name .namespace .secret (join "," .roles) | set $files "users" }}
    {{- $_ = join "\n" .rules | set $files (print "rules." .secret) }}
  {{- end }}

  {{- $lists := dict }}
  {{- range $stream, $given := .Values.streams }}
    {{- if not (kindIs "invalid" $given) }}
      {{- $text := dict "name" $stream | merge (omit $given "namespace" "groups") | include "railgun.settings" }}
      {{- $groups := list }}
      {{- range $group, $fields := $given.groups }}
        {{- if not (kindIs "invalid" $fields) }}
          {{- $groups = dict "name" $group | merge (deepCopy $fields) | include "railgun.settings" | printf "{%s }" | append $groups }}
        {{- end }}
      {{- end }}
      {{- with $groups }}{{ $text = printf "%s groups = ( %s );" $text (join ", " .) }}{{ end }}
      {{- $space := $given.namespace | default "default" }}
      {{- $_ := printf "  {%s }" $text | append (get $lists $space | default list) | set $lists $space }}
    {{- end }}
  {{- end }}
  {{- range $space, $list := $lists }}
    {{- $_ := join ",\n" $list | printf "streams = (\n%s\n);\n" | set $files (print "streams." $space) }}
  {{- end }}

  {{- $addresses := printf "server %s.%s.svc:%s\n" (include "railgun.name" .) .Release.Namespace (include "railgun.ports" . | fromJson).clients }}
  {{- with include "railgun.external" . | fromJson }}
    {{- $addresses = printf "%sexternal-server %s\n" $addresses .addresses.clients }}
  {{- end }}
  {{- $_ := set $files "addresses" $addresses }}
  {{- if .Values.tlsSecret }}{{ $_ := set $files "own-certificate" "" }}{{ end }}
  {{- toJson $files | sha256sum | printf "%s\n" | set $files "checksum" | toJson }}
{{- end }}
