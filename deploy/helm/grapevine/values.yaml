# README.md explains these values.

image:
  repository: "" # required: where you have pushed the image
  tag: "" # in quotes, since YAML reads some commit IDs as numbers; "": the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of peers. The Secret needs a key for each.
replicas: 4

network:
  # Required: the Secret with genesis.json, peer-0.key, peer-1.key, …, as peer provision network makes them.
  existingSecret: ""
  # The numbers of the pods that order blocks, their protocol (bft or raft), and how many of them must sign a block (0: the
  # default for so many orderers; only raft allows another number).
  # These change nothing in the chain: they tell the disruption budget what the chain's rules are.
  orderers: [0, 1, 2, 3]
  ordering: bft
  ordererThreshold: 0
  # When orderers with empty volumes begin a chain. auto: if all orderers and the first four pods report that they have none.
  # existing: never; set this after the first block. new: as soon as a quorum runs, which can begin a second chain.
  chain: auto

# The peer's settings, by their names in config.toml: see peer help settings.
settings:
  log_format: json

# The names of Secrets that secure the API. Without tokens or client certificates, whoever reaches it can read and submit.
api:
  tlsSecret: "" # with tls.crt and tls.key
  tokensSecret: "" # with api.tokens, from peer token create --file
  clientCASecret: "" # with ca.crt; it needs settings.api_client_scopes

# More flags of peer start, and more environment variables.
extraArgs: []
extraEnv: []

persistence:
  size: 20Gi
  storageClass: "" # "": the cluster's default
  tmp: false # an emptyDir at /tmp, if /dev/shm is too small to prune a full volume; kubectl drain refuses pods that have one

# A volume with files of peer ledger export, such as {nfs: {server: …, path: …}}. Each pod imports them before it starts.
importVolume: {}
importArgs: [/archive] # of peer ledger import; the volume is at /archive

resources:
  requests:
    cpu: 250m
    memory: 512Mi

# The API of the peers that are ready.
service:
  type: ClusterIP
  port: 9700
  annotations: {}

networkPolicy:
  enabled: false
  apiFrom: [] # who may use the API, as "from" of a NetworkPolicy; none: nobody
  peersFrom: [] # peers that are not of this release

podDisruptionBudget:
  enabled: true

updateStrategy:
  type: RollingUpdate
minReadySeconds: 5 # older StatefulSet controllers ignore it, since the pods start in parallel
terminationGracePeriodSeconds: 30
# How long a pod serves on after it has left the Service, until clients have turned to others.
preStopSeconds: 5

# The probes need neither TLS nor a token.
startupProbe:
  httpGet: {path: /healthz, port: api}
  periodSeconds: 2
  failureThreshold: 150
livenessProbe:
  httpGet: {path: /healthz, port: api}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {path: /readyz, port: api}
  periodSeconds: 2
  timeoutSeconds: 5

# These two need the Prometheus Operator. The labels are those by which your Prometheus selects them.
serviceMonitor:
  enabled: false
  interval: 15s
  tokenSecret: "" # the Secret whose key "token" has a token with the scope read
  tlsConfig: {} # none: trust the certificate in api.tlsSecret, for the name SERVICE.NAMESPACE.svc
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

# A ConfigMap with the board, for Grafana's sidecar.
grafanaDashboard:
  enabled: false
  labels:
    grafana_dashboard: "1"

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch # otherwise each start makes the key readable by the group, and the peer refuses it
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: [] # none: over nodes and zones, as far as possible
priorityClassName: ""

fullnameOverride: ""
clusterDomain: cluster.local
