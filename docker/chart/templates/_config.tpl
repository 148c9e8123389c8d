{{- /* A value as text. Helm reads numbers as floats, and would print a million as 1e+06. */}}
{{- define "railgun.text" }}
  {{- if kindIs "slice" . }}
    {{- range $i, $item := . }}{{ if $i }},{{ end }}{{ include "railgun.text" $item }}{{ end }}
  {{- else if kindIs "float64" . }}
    {{- if ge . 9007199254740992.0 }}
      {{- fail (printf "the number %.0f may have lost digits: write it in quotes" .) }}
    {{- end }}
    {{- toJson . }}
  {{- else }}
    {{- toString . }}
  {{- end }}
{{- end }}

{{- /* A map of texts, as JSON. Nested keys become dotted ones, and win over these. */}}
{{- define "railgun.texts" }}
  {{- $texts := dict }}
  {{- range $key, $value := . }}
    {{- if kindIs "map" $value }}
      {{- range $inner, $text := include "railgun.texts" $value | fromJson }}
        {{- $_ := set $texts (print $key "." $inner) $text }}
      {{- end }}
    {{- else if not (or (kindIs "invalid" $value) (hasKey $texts $key)) }}
      {{- $_ := set $texts $key (include "railgun.text" $value) }}
    {{- end }}
  {{- end }}
  {{- toJson $texts }}
{{- end }}

{{- /* The value `config` as JSON: a map of texts for each daemon, and for the gateway. */}}
{{- define "railgun.config" }}
  {{- $own := dict
      "instance" "use the values routerds and frontds"
      "run_dir" "the containers share /run/railgun"
      "data_dir" "use the value storage"
      "listen.local" "use the value access"
      "insecure_listen" "use the value plaintext"
      "http.token" "use the value metricsSecret"
      "nats.enabled" "use the value nats"
      "kafka.enabled" "use the value kafka"
      "amqp.enabled" "use the value amqp"
      "cluster.id" "the pods keep it in a ConfigMap"
      "cluster.machine" "use the value machines" }}
  {{- $all := dict }}
  {{- range $daemon := list "raftd" "tierd" "logd" "routerd" "pushd" "frontd" "gateway" }}
    {{- $keys := ternary (get $all "frontd") dict (eq $daemon "gateway") | deepCopy }}
    {{- $given := get ($.Values.config | default dict) $daemon | default dict }}
    {{- range $key, $text := include "railgun.texts" $given | fromJson }}
      {{- with get $own $key }}
        {{- fail (printf "the chart sets config.%s.%s itself: %s" $daemon $key .) }}
      {{- end }}
      {{- if and (hasSuffix ".port" $key) (le (atoi $text) 0) }}
        {{- fail (printf "config.%s.%s must be a fixed port" $daemon $key) }}
      {{- end }}
      {{- $_ := set $keys $key $text }}
    {{- end }}
    {{- $_ := set $all $daemon $keys }}
  {{- end }}
  {{- toJson $all }}
{{- end }}

{{- /* The ports of the services, as JSON. */}}
{{- define "railgun.ports" }}
  {{- $config := include "railgun.config" . | fromJson }}
  {{- dict
      "nodes" (dig "raftd" "cluster.port" "7480" $config)
      "clients" (dig "frontd" "listen.port" "7470" $config)
      "nats" (dig "gateway" "nats.port" "4222" $config)
      "monitor" (dig "gateway" "nats_monitor.port" "8222" $config)
      "websocket" (dig "gateway" "nats_websocket.port" "8080" $config)
      "amqp" (dig "gateway" "amqp.port" "5672" $config)
      "amqpTls" (dig "gateway" "amqp_tls.port" "5671" $config)
      "amqpMonitor" (dig "gateway" "amqp_monitor.port" "15672" $config)
      "kafkaExternal" (dig "gateway" "kafka_published.port" "19092" $config)
      "kafka" (dig "gateway" "kafka.port" "9092" $config) | toJson }}
{{- end }}

{{- /* Settings as arguments of a container. Kubernetes would expand $(NAME), and makes $ of $$. */}}
{{- define "railgun.arguments" }}
            {{- range $key, $text := . }}
            - {{ print "--set=" $key "=" $text | replace "$" "$$" | quote }}
            {{- end }}
{{- end }}
