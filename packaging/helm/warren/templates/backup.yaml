{{- if .Values.backup.enabled }}
{{- $name := include "warren.name" . }}
{{- $domain := printf "%s-nodes.%s.svc.%s" $name .Release.Namespace .Values.clusterDomain }}
{{- /* The values of an older chart have no "push". */}}
{{- $push := .Values.backup.push | default dict }}
{{- if and $push.url (eq (empty $push.existingSecret) (empty $push.useRole)) }}
{{- fail "backup.push.url needs either backup.push.existingSecret or backup.push.useRole" }}
{{- end }}
{{- if and (not $push.url) (or $push.encryptTo $push.existingSecret $push.useRole $push.endpoint) }}
{{- fail "backup.push has no effect without backup.push.url" }}
{{- end }}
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
      {{- if $push.url }}
      # 74 is a failed upload. Another attempt would make another backup, which would displace an older one.
      podFailurePolicy:
        rules:
          - action: FailJob
            onExitCodes:
              containerName: prune
              operator: In
              values: [74]
      {{- end }}
      template:
        {{- with include "warren.jobPodAnnotations" . }}
        metadata:
          annotations:
            {{- . | nindent 12 }}
        {{- end }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- with $push.serviceAccount }}
          serviceAccountName: {{ quote . }}
          {{- end }}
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
          # Old backups are also pruned after a partial backup or a failed upload. The pod then ends with the exit status of "create".
          initContainers:
            - name: create
              command:
                - sh
                - -c
                - warren backup create "$@"; echo $? > /status/create
                - create
                - --node=rabbit@{{ $name }}-0.{{ $domain }}
                # Whichever node answers at the service's name will do.
                - --address={{ $domain }}:25672
                {{- with .Values.backup.maxRate }}
                - --max-rate={{ . }}
                {{- end }}
                {{- with $push.url }}
                - {{ printf "--push=%s" . | quote }}
                {{- end }}
                {{- range $push.encryptTo }}
                {{- if not (hasPrefix "age1" .) }}
                {{- fail "backup.push.encryptTo takes public keys of age, which begin with age1" }}
                {{- end }}
                - {{ printf "--encrypt-to=%s" . | quote }}
                {{- end }}
                {{- if $push.useRole }}
                - --use-role
                {{- end }}
                - /backup/warren
              {{- with $push.existingSecret }}
              envFrom:
                - secretRef:
                    name: {{ quote . }}
              {{- end }}
              env:
                - name: RABBITMQ_ERLANG_COOKIE
                  valueFrom:
                    secretKeyRef:
                      name: {{ include "warren.secret" . }}
                      key: cookie
                {{- with $push.endpoint }}
                - name: AWS_ENDPOINT_URL
                  value: {{ quote . }}
                {{- end }}
                {{- with $push.region }}
                - name: AWS_REGION
                  value: {{ quote . }}
                {{- end }}
              {{- include "warren.backupContainer" . | nindent 14 }}
            {{- if .Values.backup.rehearse }}
            # A failed rehearsal prevents pruning, so that unproven backups displace no proven one. If "create" has ended with 69, it has
            # made no complete backup, and the rehearsal of the last complete one decides. The file "proven" says that it has succeeded.
            - name: rehearse
              command:
                - sh
                - -c
                - |
                  read -r status < /status/create
                  [ "$status" = 69 ] || rm -f /backup/proven
                  if warren backup rehearse "$@"; then touch /backup/proven; exit 0; fi
                  [ "$status" = 69 ] && [ -e /backup/proven ]
                - rehearse
                - --work-dir=/rehearsal
                - /backup/warren
              {{- include "warren.backupContainer" . | nindent 14 }}
                - name: rehearsal
                  mountPath: /rehearsal
            {{- end }}
          containers:
            - name: prune
              command:
                - sh
                - -c
                - warren backup prune "$@" && read -r status < /status/create && exit "$status"
                - prune
                - --keep={{ .Values.backup.keep }}
                {{- with .Values.backup.keepFor }}
                - --keep-for={{ . }}
                {{- end }}
                {{- if .Values.backup.dropLostQueues }}
                - --drop-lost-queues
                {{- end }}
                - /backup/warren
              {{- include "warren.backupContainer" . | nindent 14 }}
          volumes:
            - name: backup
              persistentVolumeClaim:
                claimName: {{ .Values.backup.existingClaim | default (printf "%s-backup" $name) }}
            - name: status
              emptyDir: {}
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
  - name: status
    mountPath: /status
{{- end }}
