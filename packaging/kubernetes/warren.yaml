---
# Source: warren/templates/disruption.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
    app.kubernetes.io/version: "0.9.0"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: warren
      app.kubernetes.io/instance: warren
---
# Source: warren/templates/config.yaml
# The configuration is a Secret, because it can hold passwords.
apiVersion: v1
kind: Secret
metadata:
  name: warren-config
  labels:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
    app.kubernetes.io/version: "0.9.0"
stringData:
  warren.conf: |
    # The names of the nodes follow from those of the pods. Pods that are added later are let in by the others.
    cluster_formation.peer_discovery_backend = k8s
    cluster_formation.target_cluster_size_hint = 3
    node_tags.zone = $(NODE_ZONE)
    warren.auto_rebalance = true
    prometheus.tcp.ip = 0.0.0.0
    loopback_users.guest = true
---
# Source: warren/templates/services.yaml
# For clients.
apiVersion: v1
kind: Service
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
    app.kubernetes.io/version: "0.9.0"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
  ports:
    - name: amqp
      port: 5672
      targetPort: amqp
      appProtocol: amqp
    - name: management
      port: 15672
      targetPort: management
      appProtocol: http
    - name: prometheus
      port: 15692
      targetPort: prometheus
      appProtocol: http
---
# Source: warren/templates/services.yaml
# The nodes' names. Nodes find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: warren-nodes
  labels:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
    app.kubernetes.io/version: "0.9.0"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
  ports:
    - name: cluster
      port: 25672
      targetPort: cluster
---
# Source: warren/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: warren
  labels:
    app.kubernetes.io/name: warren
    app.kubernetes.io/instance: warren
    app.kubernetes.io/version: "0.9.0"
spec:
  replicas: 3
  serviceName: warren-nodes
  # A new cluster forms when all its nodes run.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: warren
      app.kubernetes.io/instance: warren
  template:
    metadata:
      labels:
        app.kubernetes.io/name: warren
        app.kubernetes.io/instance: warren
        app.kubernetes.io/version: "0.9.0"
      annotations:
        kubectl.kubernetes.io/default-container: warren
        warren/config: "9312bca25cdff150"
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 690
      securityContext:
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 999
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: warren
                    app.kubernetes.io/instance: warren
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: warren
              app.kubernetes.io/instance: warren
      containers:
        - name: warren
          image: "warren:0.9.0"
          imagePullPolicy: IfNotPresent
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: RABBITMQ_NODENAME
              value: rabbit@$(POD_NAME).warren-nodes.$(POD_NAMESPACE).svc.cluster.local
            - name: POD_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            # The space stands for no zone: the configuration refuses a variable that is empty.
            - name: NODE_ZONE
              value: "$(POD_ZONE) "
            - name: RABBITMQ_DEFAULT_USER
              valueFrom:
                secretKeyRef:
                  name: warren
                  key: username
            - name: RABBITMQ_DEFAULT_PASS
              valueFrom:
                secretKeyRef:
                  name: warren
                  key: password
            - name: RABBITMQ_ERLANG_COOKIE
              valueFrom:
                secretKeyRef:
                  name: warren
                  key: cookie
            - name: WARREN_NEXT_COOKIE
              valueFrom:
                secretKeyRef:
                  name: warren
                  key: nextCookie
                  optional: true
            # Where the tools in this pod find its node.
            - name: XDG_RUNTIME_DIR
              value: /tmp
          ports:
            - name: amqp
              containerPort: 5672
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
                command: ["rabbitmq-upgrade", "await_safe_stop", "--in-pod", "--timeout", "600"]
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - name: data
              mountPath: /var/lib/rabbitmq
            # With a subPath, a running pod does not see the configuration of its successor, which may need other mounts.
            - name: config
              mountPath: /etc/warren/warren.conf
              subPath: warren.conf
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: config
          secret:
            secretName: warren-config
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 10Gi
