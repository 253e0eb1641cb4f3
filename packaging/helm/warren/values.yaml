# Number of nodes: three, or five. A cluster of two cannot continue when one of them crashes.
replicas: 3

image:
  # Where you have put the image of the release.
  repository: warren
  tag: "" # that of the chart
  pullPolicy: IfNotPresent
  pullSecrets: []

auth:
  # The first user of a new cluster. Without a password, the first pod makes one.
  username: app
  password: ""
  # The secret of the nodes. Without one, the first pod makes one. To replace it, set nextCookie first and wait until all pods
  # have restarted. Then move that value to cookie.
  cookie: ""
  nextCookie: ""
  # A secret of your own with the keys username, password, cookie and, while that is replaced, nextCookie, instead of the above.
  existingSecret: ""

# Lines for the nodes' configuration, as in rabbitmq.conf. They are kept in a Secret. Pods restart one after the other when they change.
config: ""

# The cluster spreads masters and copies over its nodes by itself, also after pods were restarted.
autoRebalance: true

# The pod's label that names its zone. Kubernetes 1.35 and later copy this one from the pod's machine. Without it a node has no zone.
zoneLabel: topology.kubernetes.io/zone

tls:
  # A secret with tls.crt, tls.key and ca.crt. Clients can then use port 5671.
  secret: ""
  # Clients must use TLS. The ports of the HTTP API and the metrics move to the service NAME-internal.
  only: false

# STOMP on port 61613, and with tls.secret on 61614.
stomp:
  enabled: false

# STOMP over WebSocket on port 15674, and with tls.secret on 15673.
webStomp:
  enabled: false
  # The pages that may connect, such as https://shop.example.com. Without any, all may, but not as guest.
  allowOrigins: []

# MQTT on port 1883, and with tls.secret on 8883.
mqtt:
  enabled: false

# MQTT over WebSocket on port 15675, and with tls.secret on 15676.
webMqtt:
  enabled: false
  # The pages that may connect, such as https://shop.example.com. Without any, all may, but not as guest.
  allowOrigins: []

persistence:
  size: 10Gi
  storageClass: "" # the cluster's default

resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 1Gi

# How long a pod that stops waits until the cluster can do without it, and how long nodes may take to retire, in seconds.
synchronisationTimeout: 600

# Options of retire_nodes that accept a loss when the cluster shrinks, such as [--discard-transient].
retireOptions: []

service:
  # With another type, the port of the metrics moves to the service NAME-internal, because the metrics need no login.
  type: ClusterIP
  annotations: {}
  # Keep the ports of the HTTP API and the metrics on this service in every case, without TLS.
  exposeHTTP: false

serviceMonitor:
  # For the Prometheus operator.
  enabled: false
  interval: 15s
  labels: {}

backup:
  # A CronJob that runs "warren backup create" and "prune" on a volume. Set push.url, or the backups do not leave that volume.
  enabled: false
  schedule: "30 2 * * *"
  keep: 7 # complete backups
  keepFor: "" # also keep the backups that are at most this much older than the newest, such as 30d
  # Upload each backup to a bucket (docs/reference/buckets.md).
  push:
    url: "" # such as s3://backups/warren
    endpoint: "" # such as https://s3.example.com; by default Amazon's
    region: "" # by default the store is asked
    # Public keys of age. Without any, the bucket's readers can read all messages and the passwords of shovels.
    encryptTo: []
    # A secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    existingSecret: ""
    # Instead of that secret, use the cloud's role for the pod or its machine. serviceAccount names the account that has the role.
    useRole: false
    serviceAccount: ""
  # Also remove the last backup of a queue that was deleted with messages in it. For clusters whose durable queues come and go.
  dropLostQueues: false
  # Prove each backup with "warren backup rehearse". The pod then needs ephemeral storage for all messages, and more memory.
  rehearse: false
  maxRate: "" # bytes per second, such as 100MB
  size: 20Gi
  storageClass: "" # the cluster's default
  # A claim of your own, instead of a new one. A new one stays when the release is removed.
  existingClaim: ""
  resources:
    requests:
      cpu: 250m
      memory: 256Mi
    limits:
      memory: 1Gi

clusterDomain: cluster.local

# For all pods, those of the jobs included. Set a key to null to omit it, or the whole value to omit the context. OpenShift chooses
# runAsUser, runAsGroup and fsGroup itself, so omit these three there.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
# For all containers, in the same way.
containerSecurityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: ["ALL"]

# For all pods, those of the jobs included.
podAnnotations: {}
# For the pods of the jobs alone, on top of podAnnotations. A job with the sidecar of a service mesh may never end.
jobPodAnnotations: {}
nodeSelector: {}
tolerations: []
# Instead of keeping pods on different machines where that is possible.
affinity: {}
# Instead of spreading pods over the zones where that is possible.
topologySpreadConstraints: []

# Do not change this. It tells these values from those of an older chart, which helm upgrade --reuse-values keeps.
valuesVersion: 2
