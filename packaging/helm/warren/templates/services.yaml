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
    - name: management
      port: 15672
      targetPort: management
      appProtocol: http
    - name: prometheus
      port: 15692
      targetPort: prometheus
      appProtocol: http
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
