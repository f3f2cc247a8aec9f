# The defaults of chart 0.1. `helm upgrade --reuse-values` replaces a chart's defaults with those of the release, so a
# release that began with that chart has only these, however many charts it has been through since.
replicas: 3
image: {repository: strongroom, tag: "", pullPolicy: IfNotPresent}
imagePullSecrets: []
nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local
zones: []
hsm: {kind: embedded, pinSecret: {name: strongroom-pin, key: pin}, module: "", tokenLabel: "{pod}", environment: {}}
tls: {secretName: ""}
raft: {heartbeat: 60ms, election_min: 200ms, election_max: 400ms}
log: {format: json, level: info}
metrics: {expose: false, serviceMonitor: {enabled: false, interval: 30s, labels: {}}}
service: {type: ClusterIP, annotations: {}}
networkPolicy: {enabled: true, callers: [], scrapers: []}
persistence: {storageClassName: "", size: 10Gi}
resources: {requests: {cpu: 500m, memory: 512Mi}, limits: {memory: 2Gi}}
serviceAccount: {annotations: {}}
podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
antiAffinity: required
topologySpreadConstraints: []
extraVolumes: []
extraVolumeMounts: []
terminationGracePeriodSeconds: 60
