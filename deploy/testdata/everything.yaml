# Values with which the chart has all of its objects and fields.
replicas: 7
imagePullSecrets: [{name: registry}]
network: {orderers: [0, 1, 2, 3, 6], ordererThreshold: 4}
settings: {keep: 1000000, block_timeout: 100ms, catchup: false, api_hosts: [chain.example], api_client_scopes: [billing=submit]}
api: {tlsSecret: tls, tokensSecret: tokens, clientCASecret: clients}
extraArgs: [--log-level=debug]
extraEnv: [{name: GOMEMLIMIT, value: 900MiB}]
persistence: {size: 100Gi, storageClass: ssd, tmp: true}
resources: {limits: {memory: 1Gi}}
service: {type: LoadBalancer, port: 80, annotations: {a: b}}
networkPolicy:
  enabled: true
  apiFrom: [{namespaceSelector: {}}]
  peersFrom: [{ipBlock: {cidr: 192.0.2.0/24}}]
serviceMonitor: {enabled: true, tokenSecret: prometheus, labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus}}
grafanaDashboard: {enabled: true}
podAnnotations: {a: b}
podLabels: {a: b}
nodeSelector: {disk: ssd}
tolerations: [{key: chain, operator: Exists}]
affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: []}}
topologySpreadConstraints: [{topologyKey: rack, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}]
priorityClassName: high
importVolume: {nfs: {server: files.example, path: /chain}}
