{{- if .Values.backup.enabled }}
{{- $name := include "warren.name" . }}
{{- $domain := printf "%s-nodes.%s.svc.%s" $name .Release.Namespace .Values.clusterDomain }}
{{- if not .Values.backup.existingClaim }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}-backup
  labels:
    {{- include "warren.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: ["ReadWriteOnce"]
  {{- with .Values.backup.storageClass }}
  storageClassName: {{ . }}
  {{- end }}
  resources:
    requests:
      storage: {{ .Values.backup.size }}
---
{{- end }}
# Its pods lack the nodes' labels: services and the disruption budget must not count them.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name | trunc 45 | trimSuffix "-" }}-backup
  labels:
    {{- include "warren.labels" . | nindent 4 }}
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        {{- with include "warren.jobPodAnnotations" . }}
        metadata:
          annotations:
            {{- . | nindent 12 }}
        {{- end }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- with include "warren.podSecurityContext" . }}
          securityContext:
            {{- . | nindent 12 }}
          {{- end }}
          {{- with .Values.image.pullSecrets }}
          imagePullSecrets:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.nodeSelector }}
          nodeSelector:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.tolerations }}
          tolerations:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          # Old backups are removed only after a complete new one, and after its rehearsal if there is one.
          initContainers:
            - name: create
              command:
                - warren
                - backup
                - create
                - --node=rabbit@{{ $name }}-0.{{ $domain }}
                # Whichever node answers at the service's name will do.
                - --address={{ $domain }}:25672
                {{- with .Values.backup.maxRate }}
                - --max-rate={{ . }}
                {{- end }}
                - /backup/warren
              env:
                - name: RABBITMQ_ERLANG_COOKIE
                  valueFrom:
                    secretKeyRef:
                      name: {{ include "warren.secret" . }}
                      key: cookie
              {{- include "warren.backupContainer" . | nindent 14 }}
            {{- if .Values.backup.rehearse }}
            - name: rehearse
              command: ["warren", "backup", "rehearse", "--work-dir=/rehearsal", "/backup/warren"]
              {{- include "warren.backupContainer" . | nindent 14 }}
                - name: rehearsal
                  mountPath: /rehearsal
            {{- end }}
          containers:
            - name: prune
              command:
                - warren
                - backup
                - prune
                - --keep={{ .Values.backup.keep }}
                {{- if .Values.backup.dropLostQueues }}
                - --drop-lost-queues
                {{- end }}
                - /backup/warren
              {{- include "warren.backupContainer" . | nindent 14 }}
          volumes:
            - name: backup
              persistentVolumeClaim:
                claimName: {{ .Values.backup.existingClaim | default (printf "%s-backup" $name) }}
            {{- if .Values.backup.rehearse }}
            - name: rehearsal
              emptyDir: {}
            {{- end }}
{{- end }}

{{- define "warren.backupContainer" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
resources:
  {{- toYaml .Values.backup.resources | nindent 2 }}
{{- with include "warren.containerSecurityContext" . }}
securityContext:
  {{- . | nindent 2 }}
{{- end }}
volumeMounts:
  - name: backup
    mountPath: /backup
{{- end }}
