{{- $name := include "warren.name" . }}
{{- $wanted := int .Values.replicas }}
{{- $present := int (dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name)) }}
{{- $domain := printf "%s-nodes.%s.svc.%s" $name .Release.Namespace .Values.clusterDomain }}
{{- /*
A rollback runs the hooks that were stored with its target, so every revision needs the job. "helm template" knows no kinds
and leaves it out, since kubectl would take it for an ordinary job.
*/}}
{{- if and (gt $wanted 0) (.Capabilities.APIVersions.Has "apps/v1/StatefulSet") }}
# Before pods are taken away, their nodes hand over their queues and leave the cluster. If they cannot, Helm fails and the pods stay.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-retire
  labels:
    {{- include "warren.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-rollback{{ if lt $wanted $present }},pre-upgrade{{ end }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    {{- with include "warren.jobPodAnnotations" . }}
    metadata:
      annotations:
        {{- . | nindent 8 }}
    {{- end }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- with include "warren.podSecurityContext" . }}
      securityContext:
        {{- . | nindent 8 }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: retire
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - bash
            - -c
            - |
              {{- .Files.Get "retire.sh" | trim | nindent 14 }}
            - retire.sh
            - {{ quote $name }}
            - {{ quote $domain }}
            - {{ quote $wanted }}
            - {{ int .Values.synchronisationTimeout | quote }}
            {{- range .Values.retireOptions }}
            {{- if not (has . (list "--discard-transient" "--discard-expired" "--allow-overflow" "--force")) }}
            {{- fail (printf "retireOptions has %q; it takes --discard-transient, --discard-expired, --allow-overflow and --force" (toString .)) }}
            {{- end }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: RABBITMQ_ERLANG_COOKIE
              valueFrom:
                secretKeyRef:
                  name: {{ include "warren.secret" . }}
                  key: cookie
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
            limits:
              memory: 256Mi
          {{- with include "warren.containerSecurityContext" . }}
          securityContext:
            {{- . | nindent 12 }}
          {{- end }}
{{- end }}
