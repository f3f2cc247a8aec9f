# Values of the chart. values.schema.json says what each may be; the words are those of the
# configuration file (docs/reference/configuration.md) and of the API. README.md says what to set for real use.

# Voting nodes: an odd number. 3 survive the loss of one, 5 of two. May be changed at any time.
replicas: 3

image:
  # No image is published. This is the name that the `docker build` in README.md ("The image") produces:
  # load that image onto every host, or push it to your registry and set its name here.
  repository: strongroom
  # The chart's appVersion when empty.
  tag: ""
  # sha256:...; the tag is then only for people.
  digest: ""
  # A loaded image needs IfNotPresent or Never. Always works only with a registry.
  pullPolicy: IfNotPresent
imagePullSecrets: []

nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local

# The zone of each node, by its ordinal, for clusters before Kubernetes 1.35. Empty: the zone of the
# host, where Kubernetes tells it. This names zones and places nothing. A changed zone is seen at the
# node's next start.
zones: []

# How the nodes found their cluster by themselves, and how a node that lost its volume comes back.
bootstrap:
  # A Secret of yours whose key `secret` holds at least 32 characters. WHO HAS IT IS ADMITTED TO THE KEK,
  # and so opens every key: keep it like a PIN. Empty: `helm install` makes the Secret <name>-bootstrap
  # once, and `helm uninstall` leaves it. Whoever renders without a cluster (helm template, Argo CD) gets
  # none, since each rendering would make another one: make it before, or the pods wait for it:
  #   kubectl create secret generic <name>-bootstrap --from-literal=secret=$(openssl rand -hex 32)
  secretName: ""
  # true: secretName also holds `operators` and `grant`: your operators' public keys, and the admission
  # that they signed. `strongroom operator grant` writes all three. Without them the founder makes an
  # operator key on the spot, IN THE CLUSTER: fit for trying, until `strongroom init` puts yours in force.
  signed: false
  # The same two as text (--set-file); neither is secret. secretName holds the secret that belongs to them.
  operators: ""
  grant: ""
  # within: nobody can give himself a role that he lacks. open: admins and operators can. It counts only
  # when the cluster is founded. Empty: within.
  minting: ""

hsm:
  # embedded: a sealed file beside the data, for trying out. pkcs11: a real device.
  kind: embedded
  pinSecret:
    # An existing Secret with the PIN; the chart never makes one. Without it a node with the embedded
    # token makes a PIN IN ITS VOLUME: whoever copies that volume, or a snapshot of it, opens every key.
    # When the Secret appears, the token is sealed anew at the next start. A device waits for its PIN, and
    # so does every node where another name is set.
    name: strongroom-pin
    key: pin
  # pkcs11: the library (README.md shows ways to bring it in) and the token of each node; `{pod}` is the
  # pod's name. No two nodes may share a token.
  module: ""
  tokenLabel: "{pod}"
  # Serial numbers by ordinal, where labels repeat. A changed one is seen at the node's next start.
  serials: []
  # Weaknesses of the device that you accept: unenforced-templates, kek-in-memory (docs/operating/hsm.md).
  accept: []
  # The PIN is typed at the device; there is no pinSecret.
  protectedAuthentication: false
  # Sessions, and the time for one call.
  workers: 4
  deadline: 5s
  # Variables that the library reads.
  environment: {}

api:
  # Names and addresses under which callers reach the Service besides, from outside for example: they
  # go into the certificates that the cluster issues. One that is added after the founding must also be
  # allowed: `strongroom cluster settings --allow-name HOST`.
  names: []
  # How long a connection of a known caller may idle: longer than a balancer before it keeps its own.
  # Empty: 620s.
  idle_timeout: ""
  # For how long a node that hears from no leader answers reads with `?consistency=stale`. Empty: 10s.
  stale_max: ""
  # Balancers that are believed when they say from which address a caller comes, such as 10.0.8.0/24.
  # WHOEVER HAS SUCH AN ADDRESS CAN NAME ANY OTHER: do not list the network of all pods.
  trusted_proxies: []
  # true: they say it in a header of the PROXY protocol, version 2. false: in X-Forwarded-For.
  proxy_protocol: false

# Who calls (docs/using/access.md). Issuers, bindings and policies are added to the running cluster.
access:
  # Where nodes may connect for the keys of issuers, each as `host` or `host:port`. Empty: anywhere.
  hosts: []
  # Failed authentications of one address before it is answered 429; 0: no limit. Empty: 20.
  failures_max: ""
  # Lets the nodes ask this Kubernetes for its keys, and whether the token of a pod is still good. They
  # get a token of their own account and the cluster's CA for it.
  tokenReview:
    enabled: false
    # Of the API server. Empty: https://kubernetes.default.svc.
    url: ""
    # false: you bind the ClusterRole system:auth-delegator to the nodes' account yourself.
    bind: true
  # Credentials for TokenReviews at other Kubernetes clusters. Each entry has the `url` of an API server, and
  # the `secretName` of a Secret whose key `token` holds a token with system:auth-delegator there.
  reviewers: []

# An HTTP CONNECT proxy for connections to issuers, audit sinks and witnesses.
outbound:
  # http://host:port. Empty: nodes connect directly.
  proxy: ""
  # A Secret whose key `credentials` holds user:password.
  proxySecretName: ""
  # Domains, addresses and networks to reach directly, such as svc.cluster.local or 10.0.0.0/8.
  noProxy: []

tls:
  # A Secret of type kubernetes.io/tls for the API; without it the cluster's own CA issues and
  # renews the certificates. Peers never use it: they authenticate by keys in their slots.
  secretName: ""
  # Or a certificate by cert-manager: `issuerRef` as in its Certificate, and `dnsNames` for an issuer
  # that signs no internal names.
  certManager: {}

# Empty ones are left to the node: its own fit members up to 150 ms apart, there and back.
raft:
  heartbeat: ""
  election_min: ""
  election_max: ""

# Sections of the configuration file, as they are there. `format_max` keeps the way back open after an
# upgrade; `keys` and `age`; `reserve` and `scrub_interval`.
node: {}
cache: {}
storage: {}

# Scheduled backups: `interval`, `recipients` (public keys), `keep`, and `volume`, where they go: a volume
# source that every pod can write to, such as `nfs` or `persistentVolumeClaim`. They also archive
# the audit log there, and no node ever deletes that archive; `audit: false` leaves it out.
backup: {}

# The audit log. Empty ones are left to the node.
audit:
  # The first part of the log's origin. It counts only when the log begins.
  name: ""
  # A limit for the log in each volume, such as 2GiB. It takes half of the volume at most.
  sizeMax: ""
  # The folder for file sinks: a path of extraVolumeMounts. Empty: in the node's own volume.
  files: ""
  # Where nodes may connect for sinks and witnesses, each as `host` or `host:port`. Empty: anywhere.
  hosts: []
  # `host:port` of an HTTP CONNECT proxy, through which witnesses are reached.
  witnessProxy: ""
  # A Secret of type kubernetes.io/tls: the client certificate for sinks that ask for one.
  clientCertificateSecretName: ""

log:
  format: json
  level: info

metrics:
  # The admin listener (metrics, in the clear) stays on loopback unless this is set; then those whom
  # networkPolicy.scrapers names may scrape it.
  expose: false
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
  # The alerts of alerts.yaml, for the Prometheus Operator. It may look for rules by their labels.
  prometheusRule:
    enabled: false
    labels: {}
    # The URL at which a browser shows your copy of the repository, such as
    # https://git.example/strongroom/blob/main. Each alert then has a `runbook_url`. Empty: alerts have
    # no link, and only name their page in the annotation `manual`.
    runbookBaseUrl: ""

service:
  type: ClusterIP
  annotations: {}
  # Empty: the cluster's default family. PreferDualStack: IPv4 and IPv6 where the cluster has both.
  ipFamilyPolicy: ""
  # Local: callers of a LoadBalancer or NodePort keep their addresses. Empty: Cluster, which hides them.
  externalTrafficPolicy: ""

networkPolicy:
  enabled: true
  # Who may call the API and, when exposed, scrape metrics: lists of NetworkPolicyPeer. An empty
  # list of callers admits every pod; an empty list of scrapers admits none.
  callers: []
  scrapers: []

# Kubernetes lets nobody change the class later, nor the size in here: README.md says how volumes grow.
persistence:
  storageClassName: ""
  size: 10Gi

resources:
  requests:
    cpu: 500m
    memory: 512Mi
  limits:
    memory: 2Gi

serviceAccount:
  annotations: {}

podAnnotations: {}
podLabels: {}
# Over the chart's own contexts; `null` takes a key out (OpenShift chooses runAsUser and fsGroup itself).
podSecurityContext: {}
securityContext: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
# Two nodes on one host fail together, so no two are placed on one; `preferred` for small clusters.
antiAffinity: required
# Empty: spread over zones as evenly as it goes.
topologySpreadConstraints: []

# How many nodes a drain of hosts may take at once: as many as the quorum can spare.
podDisruptionBudget:
  enabled: true

# A PKCS#11 library, its configuration and its daemon come in this way. A daemon that the library needs
# is an init container with `restartPolicy: Always`: it then ends after the node, not before.
extraInitContainers: []
extraContainers: []
extraVolumes: []
extraVolumeMounts: []
extraEnv: []

drain:
  # A pod that is told to end goes on voting until the cluster can spare it, for this long at most
  # (a number with s, m or h). With one node down an update therefore waits instead of taking the quorum.
  timeout: 24h

# After that, or when a probe failed: time to hand leadership over and to finish what was begun.
terminationGracePeriodSeconds: 60
# How long a start may take; a large state that has to be built anew needs more.
startupSeconds: 300

# The pods run nothing, and hold their volumes: for `strongroom recover` and `restore` (README.md).
maintenance: false

upgrade:
  # An upgrade from chart 0.1 is refused while a pod is not ready: it would take the quorum away.
  # true: upgrade anyway.
  anyway: false

test:
  # What `helm test` asks with: any image that has curl.
  image: docker.io/curlimages/curl:8.11.1
