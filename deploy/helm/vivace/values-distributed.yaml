# The whole architecture. Kafka and the bucket are not part of the chart; name them with
#   ingest.kafka.address, storage.trace.backend, storage.trace.s3.bucket, storage.trace.s3.endpoint
mode: distributed

gateway:
  enabled: true
  replicas: 3
samplerGateway:
  enabled: true
  replicas: 3
sampler:
  enabled: true
  replicas: 3
distributor:
  replicas: 5

# Three partitions, each with a block builder, and a live store in zones A and B. `vivace plan --values` writes the number,
# memory and disk for your load.
liveStore:
  replicas: 3
  zoneAwareReplication:
    enabled: true

queryFrontend:
  replicas: 2
querier:
  replicas: 5
memcached:
  enabled: true
  replicas: 3

metricsGenerator:
  enabled: true
  replicas: 3

backendScheduler:
  replicas: 1
backendWorker:
  replicas: 2
compactor:
  enabled: true
  replicas: 5

networkPolicy:
  enabled: true
