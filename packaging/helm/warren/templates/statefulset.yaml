{{- $name := include "warren.name" . }}
{{- $fillsSecret := include "warren.fillsSecret" . }}
{{- if regexMatch `^0\.[1-5]\.\d+(-root)?$` (toString .Values.image.tag) }}
{{- fail "the image of image.tag lacks the commands of this chart's probes: clear image.tag, or use the chart of that release" }}
{{- end }}
{{- if and .Values.tls.only (not .Values.tls.secret) }}
{{- fail "tls.only leaves clients no port without a certificate: name one in tls.secret" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "warren.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # A new cluster forms when all its nodes run.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "warren.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "warren.labels" . | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: warren
        warren/config: {{ printf "%s%v%v%v%v" .Values.config .Values.tls .Values.autoRebalance .Values.webStomp .Values.webMqtt | sha256sum | trunc 16 | quote }}
        {{- if or .Values.auth.cookie .Values.auth.nextCookie }}
        # Pods read the secret only when they start, so they must restart when it changes.
        warren/cookies: {{ printf "%v %v" .Values.auth.cookie .Values.auth.nextCookie | sha256sum | trunc 8 | quote }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ add .Values.synchronisationTimeout 90 }}
      {{- with include "warren.podSecurityContext" . }}
      securityContext:
        {{- . | nindent 8 }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "warren.selector" . | nindent 20 }}
        {{- end }}
      topologySpreadConstraints:
        {{- if .Values.topologySpreadConstraints }}
        {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
        {{- else }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "warren.selector" . | nindent 14 }}
        {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if $fillsSecret }}
      serviceAccountName: {{ $name }}
      initContainers:
        - name: fill-secret
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: ["warren", "fill-secret", {{ quote $name }}]
          env:
            {{- include "warren.nodeName" . | nindent 12 }}
            {{- range $variable, $key := dict "RABBITMQ_ERLANG_COOKIE" "cookie" "RABBITMQ_DEFAULT_PASS" "password" }}
            - name: {{ $variable }}
              valueFrom:
                secretKeyRef:
                  name: {{ $name }}
                  key: {{ $key }}
                  optional: true
            {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          {{- with include "warren.containerSecurityContext" . }}
          securityContext:
            {{- . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/rabbitmq
              readOnly: true
            - name: account
              mountPath: /var/run/secrets/kubernetes.io/serviceaccount
      {{- end }}
      containers:
        - name: warren
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            {{- include "warren.nodeName" . | nindent 12 }}
            {{- with .Values.zoneLabel }}
            - name: POD_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['{{ . }}']
            # The space stands for no zone: the configuration refuses a variable that is empty.
            - name: NODE_ZONE
              value: "$(POD_ZONE) "
            {{- end }}
            - name: RABBITMQ_DEFAULT_USER
              valueFrom:
                secretKeyRef:
                  name: {{ include "warren.secret" . }}
                  key: username
            - name: RABBITMQ_DEFAULT_PASS
              valueFrom:
                secretKeyRef:
                  name: {{ include "warren.secret" . }}
                  key: password
            - name: RABBITMQ_ERLANG_COOKIE
              valueFrom:
                secretKeyRef:
                  name: {{ include "warren.secret" . }}
                  key: cookie
            - name: WARREN_NEXT_COOKIE
              valueFrom:
                secretKeyRef:
                  name: {{ include "warren.secret" . }}
                  key: nextCookie
                  optional: true
            # Where the tools in this pod find its node.
            - name: XDG_RUNTIME_DIR
              value: /tmp
          ports:
            {{- if not .Values.tls.only }}
            - name: amqp
              containerPort: 5672
            {{- end }}
            {{- if .Values.tls.secret }}
            - name: amqps
              containerPort: 5671
            {{- end }}
            {{- range $name, $port := include "warren.protocolPorts" . | fromYaml }}
            - name: {{ $name }}
              containerPort: {{ $port }}
            {{- end }}
            - name: management
              containerPort: 15672
            - name: prometheus
              containerPort: 15692
            - name: cluster
              containerPort: 25672
          # Reading many messages at the start may take long.
          startupProbe:
            exec:
              command: ["rabbitmq-diagnostics", "-q", "ping"]
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 720
          livenessProbe:
            exec:
              command: ["rabbitmq-diagnostics", "-q", "ping"]
            periodSeconds: 30
            timeoutSeconds: 20
            failureThreshold: 5
          # Fails on a node that is starting, paused or drained, cannot write, or serves clients worse than another.
          # After a start it also fails until the node has its copies, which holds back updates and evictions of the others.
          readinessProbe:
            exec:
              command: ["rabbitmq-diagnostics", "-q", "check_ready"]
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec:
                command: ["rabbitmq-upgrade", "await_safe_stop", "--in-pod", "--timeout", "{{ .Values.synchronisationTimeout }}"]
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          {{- with include "warren.containerSecurityContext" . }}
          securityContext:
            {{- . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/rabbitmq
            # With a subPath, a running pod does not see the configuration of its successor, which may need other mounts.
            - name: config
              mountPath: /etc/warren/warren.conf
              subPath: warren.conf
            - name: tmp
              mountPath: /tmp
            {{- if .Values.tls.secret }}
            - name: tls
              mountPath: /etc/warren-tls
            {{- end }}
      volumes:
        - name: config
          secret:
            secretName: {{ $name }}-config
        - name: tmp
          emptyDir: {}
        {{- if $fillsSecret }}
        - name: account
          projected:
            sources:
              - serviceAccountToken:
                  path: token
              - configMap:
                  name: kube-root-ca.crt
              - downwardAPI:
                  items:
                    - path: namespace
                      fieldRef:
                        fieldPath: metadata.namespace
        {{- end }}
        {{- with .Values.tls.secret }}
        - name: tls
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
