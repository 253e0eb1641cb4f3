# The configuration is a Secret, because it can hold passwords.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "warren.name" . }}-config
  labels:
    {{- include "warren.labels" . | nindent 4 }}
stringData:
  warren.conf: |
    # The names of the nodes follow from those of the pods. Pods that are added later are let in by the others.
    cluster_formation.peer_discovery_backend = k8s
    cluster_formation.target_cluster_size_hint = {{ .Values.replicas }}
    {{- if .Values.zoneLabel }}
    node_tags.zone = $(NODE_ZONE)
    {{- end }}
    warren.auto_rebalance = {{ .Values.autoRebalance }}
    prometheus.tcp.ip = 0.0.0.0
    {{- if include "warren.confinesGuest" . }}
    loopback_users.guest = true
    {{- end }}
    {{- if .Values.tls.secret }}
    listeners.ssl.default = 5671
    ssl_options.cacertfile = /etc/warren-tls/ca.crt
    ssl_options.certfile = /etc/warren-tls/tls.crt
    ssl_options.keyfile = /etc/warren-tls/tls.key
    {{- if .Values.tls.only }}
    listeners.tcp = none
    {{- end }}
    {{- end }}
    {{- $keys := dict "stomp" "stomp.listeners.tcp.1" "stomps" "stomp.listeners.ssl.1" "web-stomp" "web_stomp.tcp.port" "web-stomp-tls" "web_stomp.ssl.port" }}
    {{- $keys = merge $keys (dict "mqtt" "mqtt.listeners.tcp.1" "mqtts" "mqtt.listeners.ssl.1" "web-mqtt" "web_mqtt.tcp.port" "web-mqtt-tls" "web_mqtt.ssl.port") }}
    {{- range $name, $port := include "warren.protocolPorts" . | fromYaml }}
    {{ get $keys $name }} = {{ $port }}
    {{- end }}
    {{- range $i, $origin := (.Values.webStomp).allowOrigins }}
    web_stomp.allow_origins.{{ add1 $i }} = {{ $origin }}
    {{- end }}
    {{- range $i, $origin := (.Values.webMqtt).allowOrigins }}
    web_mqtt.allow_origins.{{ add1 $i }} = {{ $origin }}
    {{- end }}
    {{- with .Values.config }}
    {{- . | trim | nindent 4 }}
    {{- end }}
