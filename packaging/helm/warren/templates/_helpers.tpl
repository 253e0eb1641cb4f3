{{- define "warren.name" -}}
{{- if contains .Chart.Name .Release.Name }}{{ .Release.Name }}{{ else }}{{ .Release.Name }}-{{ .Chart.Name }}{{ end -}}
{{- end }}

{{- define "warren.selector" -}}
app.kubernetes.io/name: warren
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "warren.labels" -}}
{{ include "warren.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
{{- end }}

{{- define "warren.secret" -}}
{{ .Values.auth.existingSecret | default (include "warren.name" .) }}
{{- end }}

{{/* The ports of STOMP and MQTT that are open, as a map of their names. */}}
{{- define "warren.protocolPorts" -}}
{{- if (.Values.stomp).enabled }}
{{- if not .Values.tls.only }}
stomp: 61613
{{- end }}
{{- if .Values.tls.secret }}
stomps: 61614
{{- end }}
{{- end }}
{{- if (.Values.webStomp).enabled }}
{{- if not .Values.tls.only }}
web-stomp: 15674
{{- end }}
{{- if .Values.tls.secret }}
web-stomp-tls: 15673
{{- end }}
{{- end }}
{{- if (.Values.mqtt).enabled }}
{{- if not .Values.tls.only }}
mqtt: 1883
{{- end }}
{{- if .Values.tls.secret }}
mqtts: 8883
{{- end }}
{{- end }}
{{- if (.Values.webMqtt).enabled }}
{{- if not .Values.tls.only }}
web-mqtt: 15675
{{- end }}
{{- if .Values.tls.secret }}
web-mqtt-tls: 15676
{{- end }}
{{- end }}
{{- end }}
