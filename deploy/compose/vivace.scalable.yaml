# One configuration for the three processes of compose.scalable.yaml. They share a volume, so each has a folder with its NAME.
target: scalable-single-binary
# The memory limit is for 2 shards, however many CPUs the machine has.
shards: 2
shutdown_delay: 5s
stream_over_http_enabled: true
distributor:
  receivers:
    otlp:
      protocols:
        grpc: {endpoint: "0.0.0.0:4317"}
        http: {endpoint: "0.0.0.0:4318"}
ingest:
  kafka: {address: "kafka:9092", topic: vivace}
memberlist:
  join_members: ["vivace-0:7946", "vivace-1:7946", "vivace-2:7946"]
  rejoin_interval: 1m
storage:
  trace:
    # On several machines this has to be an object store.
    backend: local
    local: {path: /var/tempo/blocks}
    wal: {path: "/var/tempo/${NAME}/wal"}
backend_worker:
  compaction: {block_retention: 24h}
metrics_generator:
  registry: {collection_interval: 5s}
  storage:
    path: /var/tempo/${NAME}/generator
    remote_write:
      - {url: "http://prometheus:9090/api/v1/write", send_exemplars: true}
overrides:
  defaults:
    metrics_generator:
      processors: [service-graphs, span-metrics]
