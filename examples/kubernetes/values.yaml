# docs/CONTAINERS.md explains the chart. RELEASE stands for the name of the Helm release.

# Required: an image with your service and `hotpair` on its PATH, as ../docker/Dockerfile builds it.
# Give every version a new tag, or a restart could deploy it unnoticed.
image: ''
imagePullSecrets: []
# Required: the module that exports the service, relative to the image's working directory.
module: ''
# The pair's name, which is stored with the state and its backups. Default: RELEASE.
pair: ''

# The names of existing Secrets. Each is mounted under /run/secrets, by its key here.
secrets:
  # With the key `secret`. Default: RELEASE-pair. For a rotation (docs/SECURITY.md), add a key and
  # list both files in settings.secretFile.
  pair: ''
  # With the keys `client` and `operator`. Default: RELEASE-tokens.
  tokens: ''
  # The service's certificate, with the keys `tls.crt` and `tls.key`. Default: RELEASE-tls.
  tls: ''
  # Optional, and not mounted: its keys, such as AWS_ACCESS_KEY_ID, become the members' variables.
  archive: ''

# Merged over the members' settings file (templates/_helpers.tpl; docs/CLI.md#hotpair-run).
settings:
  storage:
    # `interval` is faster, but a crash of both members can lose the last 100 ms.
    sync: always
    # docs/TWO-COPIES.md: every answered call is on two disks, and any two pods continue.
    # copies: 2
    # docs/ARCHIVE.md. It needs @aws-sdk/client-s3 in the image, and about 200Mi more memory.
    # archive: { url: s3://bucket/booking, keepDays: 30 }

# The three pods never share a value of this node label. Use topology.kubernetes.io/zone for three
# zones, or '' on a development cluster with one node.
topologyKey: kubernetes.io/hostname
clusterDomain: cluster.local
# Listen on IPv6 as well as IPv4, and publish both addresses of a member. This also suits a cluster
# without IPv6, unless the image has hotpair 0.3.0 and the pods have IPv6 disabled.
ipv6: true
nodeSelector: {}
tolerations: []
priorityClassName: ''
# An existing ServiceAccount for all pods. hotpair itself does not use the Kubernetes API.
serviceAccountName: ''
automountServiceAccountToken: false
podLabels: {}
podAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  seccompProfile:
    type: RuntimeDefault

members:
  volume:
    size: 10Gi
    storageClassName: ''
  # Members read their memory limit, and compact with a pause if a second copy of the state does not
  # fit (docs/MEMORY.md). A CPU limit pauses the heartbeats.
  resources:
    requests:
      cpu: 500m
      memory: 512Mi
  env: []
  volumes: []
  volumeMounts: []
  # The pause between the two restarts of a rollout. Keep it above the cluster's DNS cache time,
  # commonly 30 s, so that every client has found the first pod before the second stops.
  minReadySeconds: 35
  # How long a deleted pod keeps answering, so that proxies and load balancers can remove it first.
  stopDelaySeconds: 5

witness:
  port: 7500
  volume:
    size: 1Gi
    storageClassName: ''
  # With `settings.storage.copies: 2`: the quota of the log tail. It must fit on the volume.
  tailBytes: 805306368
  resources:
    requests:
      cpu: 50m
      memory: 128Mi

# The Service for clients, named RELEASE.
service:
  type: ClusterIP
  # PreferDualStack gives it an address of each IP family. Default: the cluster's first family.
  ipFamilyPolicy: ''
  annotations: {}

# A PodMonitor and the alerts of hotpair.rules.yml, limited to this release. They need the Prometheus
# Operator.
prometheus:
  enabled: false
  labels: {}

# New pods mount their volumes but run no member, so that you can restore a backup.
maintenance: false
