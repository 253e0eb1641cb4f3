{{- /*
Charts before 0.8.0 kept the configuration in a ConfigMap. A pod of such a revision may have to start again during the update, and
cannot start without the ConfigMap. The first upgrade after that update removes the ConfigMap.
*/}}
{{- $name := include "warren.name" . }}
{{- $older := lookup "v1" "ConfigMap" .Release.Namespace $name }}
{{- $pods := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $needed := ne (dig "status" "currentRevision" "" $pods) (dig "status" "updateRevision" "" $pods) }}
{{- range dig "spec" "template" "spec" "volumes" list $pods }}
{{- $needed = or $needed (hasKey . "configMap") }}
{{- end }}
{{- if and $needed (eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" $older) .Release.Name) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "warren.labels" . | nindent 4 }}
data:
  {{- toYaml $older.data | nindent 2 }}
{{- end }}
