apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "warren.name" . }}
  labels:
    {{- include "warren.labels" . | nindent 4 }}
data:
  warren.conf: |
    # The names of the nodes follow from those of the pods. Pods that are added later are let in by the others.
    cluster_formation.peer_discovery_backend = k8s
    cluster_formation.target_cluster_size_hint = {{ .Values.replicas }}
    {{- if .Values.zoneLabel }}
    node_tags.zone = $(NODE_ZONE)
    {{- end }}
    warren.auto_rebalance = {{ .Values.autoRebalance }}
    {{- if .Values.tls.secret }}
    listeners.ssl.default = 5671
    ssl_options.cacertfile = /etc/warren-tls/ca.crt
    ssl_options.certfile = /etc/warren-tls/tls.crt
    ssl_options.keyfile = /etc/warren-tls/tls.key
    {{- if .Values.tls.only }}
    listeners.tcp = none
    {{- end }}
    {{- end }}
    {{- with .Values.config }}
    {{- . | trim | nindent 4 }}
    {{- end }}
