{{- $internal := include "warren.internalPorts" . | fromYaml -}}
# For clients.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "warren.name" . }}
  labels:
    {{- include "warren.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "warren.selector" . | nindent 4 }}
  ports:
    {{- if not .Values.tls.only }}
    - name: amqp
      port: 5672
      targetPort: amqp
      appProtocol: amqp
    {{- end }}
    {{- if .Values.tls.secret }}
    - name: amqps
      port: 5671
      targetPort: amqps
      appProtocol: amqps
    {{- end }}
    {{- range $name, $port := include "warren.protocolPorts" . | fromYaml }}
    - name: {{ $name }}
      port: {{ $port }}
      targetPort: {{ $name }}
    {{- end }}
    {{- range $name, $port := dict "management" 15672 "prometheus" 15692 }}
    {{- if not (hasKey $internal $name) }}
    - name: {{ $name }}
      port: {{ $port }}
      targetPort: {{ $name }}
      appProtocol: http
    {{- end }}
    {{- end }}
{{- if $internal }}
---
# The HTTP ports that stay within Kubernetes.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "warren.name" . }}-internal
  labels:
    {{- include "warren.labels" . | nindent 4 }}
spec:
  type: ClusterIP
  selector:
    {{- include "warren.selector" . | nindent 4 }}
  ports:
    {{- range $name, $port := $internal }}
    - name: {{ $name }}
      port: {{ $port }}
      targetPort: {{ $name }}
      appProtocol: http
    {{- end }}
{{- end }}
---
# The nodes' names. Nodes find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "warren.name" . }}-nodes
  labels:
    {{- include "warren.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "warren.selector" . | nindent 4 }}
  ports:
    - name: cluster
      port: 25672
      targetPort: cluster
