# One configuration for all processes of a small cluster. What differs between them comes from their environment, with -config.expand-env=true.
target: ${TARGET}
server:
  http_listen_address: ${ADDRESS:-0.0.0.0}
  http_listen_port: ${HTTP_PORT:-3200}
  grpc_listen_address: ${ADDRESS:-0.0.0.0}
  grpc_listen_port: ${GRPC_PORT:-9095}
stream_over_http_enabled: true
# /metrics and the downscale hooks, without credentials.
internal_server:
  enable: ${GATEWAY:-false}
  http_listen_address: ${ADDRESS:-0.0.0.0}
  http_listen_port: ${METRICS_PORT:-3101}
gateway:
  enabled: ${GATEWAY:-false}
  cluster_key_file: ${DATA:-/var/tempo}/cluster.key
  upstreams:
    sampler_gateway: {grpc_address: "${RECEIVER:-sampler-gateway-0:4317}", http_address: "${RECEIVER_HTTP:-sampler-gateway-0:4318}"}
    query_frontend: {grpc_address: "${FRONTEND:-query-frontend:9095}", http_address: "${FRONTEND_HTTP:-query-frontend:3200}"}
    backend_scheduler: {grpc_address: "${SCHEDULER:-backend-scheduler:9095}", http_address: "${SCHEDULER_HTTP:-backend-scheduler:3200}"}
distributor:
  receivers:
    otlp:
      protocols:
        grpc: {endpoint: "${ADDRESS:-0.0.0.0}:${OTLP_GRPC_PORT:-4317}"}
        http: {endpoint: "${ADDRESS:-0.0.0.0}:${OTLP_HTTP_PORT:-4318}"}
ingest:
  kafka:
    address: ${KAFKA:-kafka:9092}
    topic: vivace
    # Each has a block builder, and a live store in both zones.
    auto_create_topic_default_partitions: 2
# Everything is stored until a tenant has policies, here or through the API (docs/concepts/sampling.md).
adaptive_traces:
  partitions: 4
  replicas: 2
  instance_id: ${NAME}
memberlist:
  bind_port: ${GOSSIP_PORT:-7946}
  advertise_addr: "${ADDRESS}"
  advertise_port: ${GOSSIP_PORT:-7946}
  # More than one: whoever starts again must find the others.
  join_members: ["${SEED:-live-store-zone-a-0:7946}", "${OTHER_SEED:-live-store-zone-b-0:7946}"]
live_store:
  ring:
    # The number at the end is that of the partition.
    instance_id: ${NAME}
    instance_addr: "${ADDRESS}"
    instance_zone: "${ZONE}"
  wal: {path: "${DATA:-/var/tempo}/${NAME}"}
  shutdown_marker_dir: ${DATA:-/var/tempo}/${NAME}/shutdown-marker
block_builder:
  instance_id: ${NAME}
  consume_cycle_duration: 30s
  wal: {path: "${DATA:-/var/tempo}/${NAME}"}
metrics_generator:
  instance_id: ${NAME}
  # Spans are counted where processors are switched on (overrides.defaults.metrics_generator.processors).
  storage:
    path: ${DATA:-/var/tempo}/${NAME}
    remote_write: [{url: "${PROMETHEUS:-http://prometheus:9090}/api/v1/write"}]
querier:
  frontend_worker: {frontend_address: "${FRONTEND:-query-frontend:9095}"}
backend_worker:
  backend_scheduler_addr: ${SCHEDULER:-backend-scheduler:9095}
backend_scheduler:
  local_work_path: ${DATA:-/var/tempo}/${NAME}
storage:
  trace:
    # All processes have to see the same blocks. On several machines that takes an object store.
    backend: local
    local: {path: "${DATA:-/var/tempo}/blocks"}
    wal: {path: "${DATA:-/var/tempo}/${NAME}/wal"}
    blocklist_poll: 30s
