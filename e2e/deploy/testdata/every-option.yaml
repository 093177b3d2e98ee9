# YAML would parse several of these names as numbers or booleans.
image: {repository: "example.com:5000/fairlead", tag: "1.10", pullPolicy: Always}
imagePullSecrets: [{name: registry}]
secret: "123"
agents:
  config: {log-level: debug, console: {"off": true}}
  storage: {className: "true"}
  env: [{name: OTEL_SDK_DISABLED, value: "true"}]
  envFrom: [{configMapRef: {name: shared}}]
  volumes: [{name: extra, emptyDir: {}}]
  volumeMounts: [{name: extra, mountPath: /extra}]
  podLabels: {team: "007", app.kubernetes.io/name: ignored}
  podAnnotations: {prometheus.io/scrape: "false"}
  nodeSelector: {pool: "on"}
  tolerations: [{key: pool, operator: Exists}]
  priorityClassName: high
  serviceAccountName: agents
control:
  replicas: 5
  config: {cell-tenants-max: 1000000, backup: {interval: 1h}}
gateway:
  hosts: ["*.example.com", "::1"]
  tlsSecret: public
  config: {console: {"off": false}, limits: {trusted-proxies: [10.0.0.0/8]}}
  service: {type: LoadBalancer, annotations: {internal: "true"}}
cells:
  cell-a: null
  "007": {imageTag: canary, storage: {size: 1Ti}}
  spare-1: {kind: dedicated, replicas: 1}
workers:
  default: {replicas: 0}
  "1e3":
    image: example.com/app:1
    slots: 16
    autoscaling: {kind: hpa}
    env: [{name: FAIRLEAD_ADDR, value: "https://api.example.com"}]
  reports:
    image: example.com/app:1
    command: [python3]
    args: [worker.py]
    secret: workers
    podLabels: {team: reports}
    autoscaling: {kind: keda}
backup: {target: /extra, secret: bucket}
ingress: {enabled: true, host: api.example.com, tlsSecret: public, annotations: {team: "1"}}
monitoring: {namespace: "on", podMonitor: true, alertRules: true, labels: {release: prometheus}}
