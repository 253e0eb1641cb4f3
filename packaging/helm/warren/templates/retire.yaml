{{- $name := include "warren.name" . }}
{{- $wanted := int .Values.replicas }}
{{- $present := int (dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name)) }}
{{- $domain := printf "%s-nodes.%s.svc.%s" $name .Release.Namespace .Values.clusterDomain }}
{{- if and (gt $wanted 0) (lt $wanted $present) }}
# Before pods are taken away, their nodes hand over their queues and leave the cluster. If they cannot, the upgrade fails and the pods stay.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-retire
  labels:
    {{- include "warren.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        seccompProfile:
          type: RuntimeDefault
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
            - rabbitmqctl
            - --node=rabbit@{{ $name }}-0.{{ $domain }}
            - --timeout={{ .Values.synchronisationTimeout }}
            - retire_nodes
            {{- range untilStep $wanted $present 1 | reverse }}
            - rabbit@{{ $name }}-{{ . }}.{{ $domain }}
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
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
{{- end }}
