{{- $name := include "warren.name" . }}
{{- $cookie := include "warren.text" .Values.auth.cookie }}
{{- $next := include "warren.text" .Values.auth.nextCookie }}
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
{{- $stated := include "warren.statedSecrets" . | fromYaml }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "warren.labels" . | nindent 4 }}
  annotations:
    {{- /* Never empty: a tool that removed the whole map would remove the pods' annotations with it. */}}
    warren/username: stated
    {{- range $key, $_ := $stated }}
    warren/{{ $key }}: stated
    {{- end }}
data:
  username: {{ include "warren.text" .Values.auth.username | b64enc | quote }}
  {{- range $key, $value := $stated }}
  {{ $key }}: {{ quote $value }}
  {{- end }}
  {{- with $next }}
  nextCookie: {{ b64enc . }}
  {{- end }}
{{- end }}
