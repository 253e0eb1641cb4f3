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

{{/* A value as text. Helm reads a number in a file as a float, which would print as 1.2345678e+07. */}}
{{- define "warren.text" -}}
{{- if kindIs "float64" . }}
{{- if or (ne . (floor .)) (gt . 9e15) }}{{ fail "a value below auth is a number that YAML does not keep exactly: put it in quotes" }}{{ end }}
{{- int64 . }}
{{- else if not (kindIs "invalid" .) }}{{ . }}{{ end }}
{{- end }}

{{/*
The password and the cookie in base64, as far as the chart states them: those of the values, or else those that an earlier
revision has stated. The first pod generates the others. They never enter a manifest, so no rendering or rollback changes them.
*/}}
{{- define "warren.statedSecrets" -}}
{{- $live := lookup "v1" "Secret" .Release.Namespace (include "warren.name" .) }}
{{- range $key := list "password" "cookie" }}
{{- $value := include "warren.text" (get $.Values.auth $key) | b64enc }}
{{- if ne (dig "metadata" "annotations" (print "warren/" $key) "" $live) "generated" }}
{{- $value = $value | default (dig "data" $key "" $live) }}
{{- end }}
{{- with $value }}
{{ $key }}: {{ quote . }}
{{- end }}
{{- end }}
{{- end }}

{{/* Not empty if pods generate a part of the secret. */}}
{{- define "warren.fillsSecret" -}}
{{- if not .Values.auth.existingSecret }}
{{- if lt (include "warren.statedSecrets" . | fromYaml | len) 2 }}yes{{ end }}
{{- end }}
{{- end }}

{{/* The variables that name a pod's node. */}}
{{- define "warren.nodeName" -}}
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: POD_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
- name: RABBITMQ_NODENAME
  value: rabbit@$(POD_NAME).{{ include "warren.name" . }}-nodes.$(POD_NAMESPACE).svc.{{ .Values.clusterDomain }}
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

{{/* Not empty if guest may log in only within a pod. The exception is a guest who is the first user and has a password of its own. */}}
{{- define "warren.confinesGuest" -}}
{{- $auth := .Values.auth }}
{{- if or $auth.existingSecret (ne (toString $auth.username) "guest") (eq (toString $auth.password) "guest") }}yes{{ end }}
{{- end }}

{{/*
The HTTP ports that the clients' service must not offer, as a map of their names. Neither port has TLS, and the metrics need no login.
*/}}
{{- define "warren.internalPorts" -}}
{{- if not .Values.service.exposeHTTP }}
{{- if .Values.tls.only }}
management: 15672
{{- end }}
{{- if or .Values.tls.only (ne .Values.service.type "ClusterIP") }}
prometheus: 15692
{{- end }}
{{- end }}
{{- end }}

{{/*
The security contexts as YAML. helm upgrade --reuse-values keeps the values of an older chart, which have neither the contexts nor
valuesVersion. Such a release keeps its contexts, whereas a value that was set to null omits one.
*/}}
{{- define "warren.podSecurityContext" -}}
{{- if .Values.podSecurityContext }}{{ toYaml .Values.podSecurityContext }}
{{- else if not .Values.valuesVersion }}
{{- toYaml (dict "runAsNonRoot" true "runAsUser" 999 "runAsGroup" 999 "fsGroup" 999 "fsGroupChangePolicy" "OnRootMismatch"
  "seccompProfile" (dict "type" "RuntimeDefault")) }}
{{- end }}
{{- end }}

{{- define "warren.containerSecurityContext" -}}
{{- if .Values.containerSecurityContext }}{{ toYaml .Values.containerSecurityContext }}
{{- else if not .Values.valuesVersion }}
{{- toYaml (dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL"))) }}
{{- end }}
{{- end }}

{{- /* The annotations of the jobs' pods, as texts. Helm's merge would let podAnnotations win over a value that is false or empty. */}}
{{- define "warren.jobPodAnnotations" -}}
{{- $annotations := dict }}
{{- range list .Values.podAnnotations .Values.jobPodAnnotations }}
{{- range $name, $value := . }}
{{- $_ := set $annotations $name (toString $value) }}
{{- end }}
{{- end }}
{{- with $annotations }}{{ toYaml . }}{{ end }}
{{- end }}
