{{- $name := include "warren.name" . }}
{{- /* Once made, the account stays: a pod of the last revision may have to start again during an update. */}}
{{- $made := dig "metadata" "labels" "app.kubernetes.io/instance" "" (lookup "v1" "ServiceAccount" .Release.Namespace $name) }}
{{- if or (include "warren.fillsSecret" .) (eq $made .Release.Name) }}
# Lets the first pod generate the cookie and the password. Only its init container gets the token.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels:
    {{- include "warren.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels:
    {{- include "warren.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: ["secrets"]
    resourceNames: [{{ quote $name }}]
    verbs: ["get", "patch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "warren.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
{{- end }}
