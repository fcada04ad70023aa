# A cluster for 1,000,000 small spans/s (280 bytes of OTLP) of one tenant, on recent CPUs. For other loads, use `vivace plan --values`.
# Pass it to Helm with -f, after values-distributed.yaml and values-pinned.yaml.
mode: distributed
gateway:
  replicas: 2
  resources:
    requests: {cpu: 2, memory: 1Gi}
    limits: {cpu: 2, memory: 1Gi}
distributor:
  replicas: 2
  resources:
    requests: {cpu: 2, memory: 1Gi}
    limits: {cpu: 2, memory: 1Gi}
liveStore:
  replicas: 8
  resources:
    requests: {cpu: 2, memory: 10Gi}
    limits: {cpu: 2, memory: 10Gi}
  persistence:
    size: 82Gi
blockBuilder:
  resources:
    requests: {cpu: 2, memory: 9Gi}
    limits: {cpu: 2, memory: 9Gi}
metricsGenerator:
  replicas: 1
  resources:
    requests: {cpu: 2, memory: 1Gi}
    limits: {cpu: 2, memory: 1Gi}
queryFrontend:
  replicas: 2
  resources:
    requests: {cpu: 1, memory: 2Gi}
    limits: {cpu: 1, memory: 2Gi}
querier:
  replicas: 2
  resources:
    requests: {cpu: 10, memory: 7Gi}
    limits: {cpu: 10, memory: 7Gi}
backendScheduler:
  replicas: 1
  resources:
    requests: {cpu: 1, memory: 1Gi}
    limits: {cpu: 1, memory: 1Gi}
backendWorker:
  replicas: 2
  resources:
    requests: {cpu: 1, memory: 2Gi}
    limits: {cpu: 1, memory: 2Gi}
compactor:
  replicas: 1
  resources:
    requests: {cpu: 1, memory: 2Gi}
    limits: {cpu: 1, memory: 2Gi}
samplerGateway:
  enabled: false
sampler:
  enabled: false
overrides:
  defaults:
    ingestion:
      rate_limit_bytes: 844500000
      burst_size_bytes: 844500000
      max_traces_per_user: 2250000
