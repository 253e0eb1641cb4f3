{{- $name := include "warren.name" . }}
{{- $cookie := .Values.auth.cookie | default "" | toString }}
{{- $next := .Values.auth.nextCookie | default "" | toString }}
{{- if and .Values.auth.existingSecret (or $cookie $next) }}
{{- fail "auth.cookie and auth.nextCookie have no effect with auth.existingSecret: set the keys cookie and nextCookie of that secret" }}
{{- end }}
{{- range $key, $value := dict "cookie" $cookie "nextCookie" $next }}
{{- if and $value (lt (len (trim $value)) 8) }}
{{- fail (printf "auth.%s needs at least 8 bytes: use the output of openssl rand -hex 32" $key) }}
{{- end }}
{{- end }}
{{- if not .Values.auth.existingSecret }}
{{- $before := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- if and $cookie $before.cookie (ne (b64enc $cookie) $before.cookie) }}
{{- if ne (b64enc $cookie) ($before.nextCookie | default "") }}
{{- fail "the running pods do not accept the new auth.cookie: set it as auth.nextCookie first, and wait until all pods have restarted" }}
{{- end }}
{{- $status := (lookup "apps/v1" "StatefulSet" .Release.Namespace $name).status | default dict }}
{{- if ne ($status.currentRevision | default "") ($status.updateRevision | default "") }}
{{- fail (printf "some pods may not accept the new auth.cookie yet: wait for kubectl rollout status statefulset/%s" $name) }}
{{- end }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "warren.labels" . | nindent 4 }}
data:
  username: {{ .Values.auth.username | b64enc }}
  password: {{ if .Values.auth.password }}{{ .Values.auth.password | b64enc }}{{ else }}{{ $before.password | default (randAlphaNum 24 | b64enc) }}{{ end }}
  cookie: {{ b64enc $cookie | default $before.cookie | default (randAlphaNum 48 | b64enc) }}
  {{- with $next }}
  nextCookie: {{ b64enc . }}
  {{- end }}
{{- end }}
