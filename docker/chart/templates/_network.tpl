{{- /* The ports for clients, as a JSON list. Those with `offset` are offered outside Kubernetes: with
NodePort, so far above external.firstNodePort. */}}
{{- define "railgun.listeners" }}
  {{- $v := .Values }}
  {{- $ports := include "railgun.ports" . | fromJson }}
  {{- $on := list }}
  {{- range list
      (list true "clients" $ports.clients "0")
      (list $v.nats "nats" $ports.nats "1")
      (list (and $v.nats $v.natsMonitor) "nats-monitor" $ports.monitor "")
      (list (and $v.nats $v.natsWebsocket) "nats-websocket" $ports.websocket "2")
      (list $v.kafka "kafka" $ports.kafka "")
      (list (and $v.kafka ($v.external | default dict).type) "kafka-external" $ports.kafkaExternal "3")
      (list $v.amqp "amqp" $ports.amqp "")
      (list $v.amqp "amqp-tls" $ports.amqpTls "4")
      (list $v.amqp "amqp-monitor" $ports.amqpMonitor "") }}
    {{- if first . }}
      {{- $container := eq (index . 1) "clients" | ternary "frontd" "gateway" }}
      {{- $on = dict "name" (index . 1) "port" (index . 2) "offset" (index . 3) "container" $container | append $on }}
    {{- end }}
  {{- end }}
  {{- toJson $on }}
{{- end }}

{{- /* What clients outside Kubernetes get, as JSON; empty if that is off. `ports` are those of the
shared service, and `addresses` has HOST:PORT by protocol. With `kafka`, `brokers` has an item for
each pod. Only `brokers` depends on the number of pods. */}}
{{- define "railgun.external" }}
  {{- $given := .Values.external | default dict }}
  {{- $all := dict }}
  {{- if $given.type }}
    {{- $name := include "railgun.name" . }}
    {{- $chosen := include "railgun.chosen" . | fromYaml }}
    {{- if $chosen.plaintext }}
      {{- fail "external.type would admit strangers without a token or TLS. Set access=none,plaintext=false" }}
    {{- end }}
    {{- $host := required "external.type needs external.host, the name by which clients reach the cluster" $given.host }}
    {{- if regexMatch "^[^:]+:[0-9]+$" $host }}
      {{- fail "external.host is a name or an address, without a port" }}
    {{- end }}
    {{- $is_address := regexMatch "^[0-9.]+$|:" $host }}
    {{- $host = contains ":" $host | ternary (printf "[%s]" $host) $host }}
    {{- $kafka := (include "railgun.ports" . | fromJson).kafka }}
    {{- $first := eq $given.type "NodePort" | ternary ($given.firstNodePort | default 30470 | int) 0 }}
    {{- $all = dict "kafka" .Values.kafka "ports" list "addresses" dict "brokers" list }}
    {{- range include "railgun.listeners" . | fromJsonArray }}
      {{- if .offset }}
        {{- $protocol := trimSuffix "-external" .name }}
        {{- $port := dict "name" $protocol "port" (eq $protocol "kafka" | ternary $kafka .port | atoi) "targetPort" (atoi .port) }}
        {{- if $first }}{{ $_ := add $first .offset | set $port "nodePort" }}{{ end }}
        {{- $_ := append $all.ports $port | set $all "ports" }}
        {{- $_ = printf "%s:%d" $host ($port.nodePort | default $port.port) | set $all.addresses $protocol }}
        {{- range until (eq $protocol "kafka" | ternary (int $chosen.replicas) 0) }}
          {{- $own := deepCopy $port }}
          {{- $address := printf "%s-%d.%s" $name . $host }}
          {{- if $first }}
            {{- $_ := add $first 10 . | set $own "nodePort" }}
            {{- $address = $host }}
          {{- end }}
          {{- if lt . (len ($given.brokers | default list)) }}
            {{- $address = index $given.brokers . }}
          {{- else if and $is_address (not $first) }}
            {{- fail (printf "external.host is no name, so external.brokers needs an address for pod %d" .) }}
          {{- end }}
          {{- if not (regexMatch ":[0-9]+$" $address) }}
            {{- $address = printf "%s:%d" $address ($own.nodePort | default $own.port) }}
          {{- end }}
          {{- $_ := dict "pod" (printf "%s-%d" $name .) "address" $address "port" $own | append $all.brokers | set $all "brokers" }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- toJson $all }}
{{- end }}

{{- /* The names that lead to a frontd or the gateway, for its certificate. Takes the chart's context
and the role. frontd adds 5 names of its own, and 2 for Kafka's second port. A certificate has room
for 16, so the rarely used names of the pod come only if they fit. */}}
{{- define "railgun.names" }}
  {{- $root := index . 0 }}
  {{- $v := $root.Values }}
  {{- $name := include "railgun.name" $root }}
  {{- $external := $v.external | default dict }}
  {{- $space := $root.Release.Namespace }}
  {{- $end := print $space ".svc." ($v.clusterDomain | default "cluster.local") }}
  {{- $names := dig (index . 1) "tls.names" "" (include "railgun.config" $root | fromJson) | nospace | replace "$" "$$" | splitList "," }}
  {{- $names = and $external.type $external.host | default "" | append $names }}
  {{- $names = list (print $name "." $space ".svc") (print $name "." $end) $name (print $name "." $space) | concat $names | compact | uniq }}
  {{- $room := and (eq (index . 1) "gateway") $v.kafka $external.type | empty | ternary 11 9 }}
  {{- $pod := print "$(POD_NAME)." $name "-nodes" }}
  {{- range list (print $pod "." $end) $pod (print $pod "." $space) }}
    {{- if lt (len $names) $room }}{{ $names = append $names . }}{{ end }}
  {{- end }}
  {{- join "," $names }}
{{- end }}
