# The manual for this chart is docs/operate/kubernetes.md. Install one release per namespace.

# "cluster" needs three nodes. "server" runs one unreplicated pod, for a laptop's cluster.
# The two modes do not share their data.
mode: cluster

image:
  repository: fairlead
  # The default is the chart's appVersion. To pin a digest, write TAG@sha256:DIGEST.
  tag: ""
  pullPolicy: IfNotPresent
# For all pods, such as [{name: registry}].
imagePullSecrets: []

# The agents' Secret, with the files from "fairlead cluster prepare -o helm". Workers have another:
# see workerDefaults.secret. The chart creates neither.
secret: fairlead

# The DNS suffix of the Kubernetes cluster.
clusterDomain: cluster.local

# Options for all agents. control, gateway, cellDefaults, each cell and server accept the same keys
# and take precedence. Maps are merged, and lists are replaced. Set the disk size and the resources
# of cells under cellDefaults, whose own defaults override the ones here.
agents:
  # The "agent" section of docs/reference/configuration.md, or "server" in that mode. An agent
  # rejects an option that its role does not use, so set such options for that role only.
  config:
    log-format: json
  # Overrides image.tag, for example to upgrade one cell first.
  imageTag: ""
  # The class cannot change after the installation. The manual says how to grow the disks.
  storage:
    size: 5Gi
    className: ""
  # An agent sizes itself by its memory limit, which is also its request unless you set one.
  # A CPU limit would stall elections. On GKE, 250m becomes 500m for the control plane, because
  # Autopilot requires that of pods with anti-affinity.
  resources:
    requests: {cpu: 250m}
    limits: {memory: 1Gi}
  # These keys have their usual meaning in a pod. Workers accept them too.
  env: []
  envFrom: []
  volumes: []
  volumeMounts: []
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  serviceAccountName: ""
  # Any other change to the pod's metadata and spec. Maps are merged, lists of named items are
  # merged by name, and null removes a key. The container is "agent", or "server" in that mode.
  podPatch: {}

control:
  # 1, 3 or 5. It cannot change after the installation.
  replicas: 3

gateway:
  replicas: 2
  # More names and addresses for the certificates that the cluster's CA issues to gateways.
  hosts: []
  # A Secret with tls.crt and tls.key, such as one from cert-manager. Gateways serve that
  # certificate to clients that ask for one of its names. It needs the cluster mode.
  tlsSecret: ""
  service:
    type: ClusterIP
    annotations: {}
    # Like podPatch, for the Service. It can add ports, but workers need port 7700.
    patch: {}

# The cells by name. Each accepts the keys of cellDefaults, and "kind: dedicated" makes a spare.
# Write "cell-a: {enabled: false}" to install without that cell.
cells:
  cell-a: {}

cellDefaults:
  # 1 or 3. A cell can grow, but it cannot shrink.
  replicas: 3
  storage:
    size: 20Gi
  resources:
    requests: {cpu: 500m}
    limits: {memory: 4Gi}

# Options for the pod of the server mode.
server: {}

# The worker Deployments by name. Each accepts the keys of workerDefaults.
# Write "default: {enabled: false}" to install without that one.
# They serve all cells. To give the dedicated cell spare-1 workers of its own, add an entry with
# "env: [{name: FAIRLEAD_WORKER_CELL, value: spare-1}]".
workers:
  default: {}

workerDefaults:
  # Your worker's image, with its tag. Without one, the pods run the operation "echo".
  image: ""
  command: []
  args: []
  # It is ignored while an autoscaler is on.
  replicas: 2
  slots: 8
  # A Secret with only ca.crt and worker.key. The default is the name of the agents' Secret followed
  # by "-workers".
  secret: ""
  # Keep it above the worker's drain timeout, which is 30 seconds by default.
  terminationGracePeriodSeconds: 60
  resources:
    requests: {cpu: 100m}
    limits: {memory: 512Mi}
  # The operations that these workers run, such as [report, "export.*"]. The autoscaler then follows
  # only those. The list does not configure the workers.
  operations: []
  autoscaling:
    # "none", "hpa" (with prometheus-adapter) or "keda".
    kind: none
    # With KEDA 2.19 or later and a list of operations, it can be 0.
    minReplicas: 2
    maxReplicas: 50
    # The metric that says how many slots are needed. The server mode replaces the fleet's metrics
    # with fairlead_slots_wanted, and a list of operations replaces them with those by operation.
    metric: fairlead_fleet_slots_wanted
    # For KEDA: the address of Prometheus, and optionally a query to use instead of the metric.
    prometheus: http://prometheus.monitoring.svc:9090
    query: ""

backup:
  # Such as s3://backups/prod?endpoint=https://s3.amazonaws.com. Without it, none are scheduled.
  target: ""
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Only the control plane gets it.
  secret: ""

bootstrap:
  # Runs the job that forms the cluster, and the checks of each installation and upgrade.
  enabled: true
  # Turn this off while you restore the control plane, whose backup has the cells.
  createCells: true
  # Like agents.podPatch, for the pods of these jobs. The container is "bootstrap".
  podPatch: {}

# Installs the admission policy that makes rolling updates wait for a replica that is down. It needs
# cluster-wide rights. Without it, a replica is updated only when you evict it.
rolloutGuard: true

# An HTTPRoute and its BackendTLSPolicy. They need Gateway API 1.4 or later.
httpRoute:
  enabled: false
  # The Gateways to attach to, such as [{name: public, namespace: edge}].
  parentRefs: []
  hostnames: []
  # A ConfigMap with the cluster's ca.crt. The chart never creates it.
  caConfigMap: fairlead-ca

# An Ingress for ingress-nginx.
ingress:
  enabled: false
  className: nginx
  host: ""
  # The Secret with the certificate that the ingress serves.
  tlsSecret: ""
  # They are added to the chart's annotations for ingress-nginx, and take precedence.
  annotations: {}

networkPolicy:
  enabled: true

monitoring:
  # The namespace whose pods may read metrics.
  namespace: monitoring
  # These two need the Prometheus Operator.
  podMonitor: false
  alertRules: false
  # The labels by which your Prometheus selects monitors and rules.
  labels: {}
