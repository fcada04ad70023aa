# The cluster of cluster.sh in containers: `cargo build --release`, then `docker compose up` here. Spans go to ports 4317 and 4318, queries to 3200.
# The ports are published on all interfaces, without authentication. compose.gateway.yaml puts a gateway in front.
x-vivace: &vivace
  # Debian 13 with OpenSSL 3, which the binary links. The machine that builds the binary must not have a newer glibc than its 2.41.
  image: docker.io/library/buildpack-deps:trixie-curl
  entrypoint: ["/vivace", "-config.file=/etc/vivace.yaml", "-config.expand-env=true"]
  volumes: ["../../target/release/vivace:/vivace:ro", "./vivace.yaml:/etc/vivace.yaml:ro", "data:/var/tempo"]
  depends_on: [kafka]
  restart: on-failure
  # Without it, Podman 4.3 kills a container at once.
  stop_grace_period: 60s

services:
  kafka:
    image: docker.io/apache/kafka:4.1.0
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_LOG_DIRS: /var/lib/kafka/data
    volumes: ["kafka:/var/lib/kafka/data"]
    stop_grace_period: 60s
  query-frontend:
    <<: *vivace
    hostname: query-frontend
    environment: {TARGET: query-frontend, NAME: query-frontend}
    ports: ["3200:3200"]
  live-store-zone-a-0:
    <<: *vivace
    hostname: live-store-zone-a-0
    environment: {TARGET: live-store, NAME: live-store-zone-a-0, ZONE: a}
  live-store-zone-a-1:
    <<: *vivace
    hostname: live-store-zone-a-1
    environment: {TARGET: live-store, NAME: live-store-zone-a-1, ZONE: a}
  live-store-zone-b-0:
    <<: *vivace
    hostname: live-store-zone-b-0
    environment: {TARGET: live-store, NAME: live-store-zone-b-0, ZONE: b}
  live-store-zone-b-1:
    <<: *vivace
    hostname: live-store-zone-b-1
    environment: {TARGET: live-store, NAME: live-store-zone-b-1, ZONE: b}
  block-builder-0:
    <<: *vivace
    hostname: block-builder-0
    environment: {TARGET: block-builder, NAME: block-builder-0}
  block-builder-1:
    <<: *vivace
    hostname: block-builder-1
    environment: {TARGET: block-builder, NAME: block-builder-1}
  querier-0:
    <<: *vivace
    hostname: querier-0
    environment: {TARGET: querier, NAME: querier-0}
  querier-1:
    <<: *vivace
    hostname: querier-1
    environment: {TARGET: querier, NAME: querier-1}
  distributor-0:
    <<: *vivace
    hostname: distributor-0
    environment: {TARGET: distributor, NAME: distributor-0}
    # Spans that are sent here are stored without sampling.
    ports: ["4417:4317", "4418:4318"]
  sampler-gateway-0:
    <<: *vivace
    hostname: sampler-gateway-0
    environment: {TARGET: sampler-gateway, NAME: sampler-gateway-0}
    ports: ["4317:4317", "4318:4318"]
  sampler-0:
    <<: *vivace
    hostname: sampler-0
    environment: {TARGET: sampler, NAME: sampler-0}
  sampler-1:
    <<: *vivace
    hostname: sampler-1
    environment: {TARGET: sampler, NAME: sampler-1}
  metrics-generator-0:
    <<: *vivace
    hostname: metrics-generator-0
    environment: {TARGET: metrics-generator, NAME: metrics-generator-0}
  backend-scheduler:
    <<: *vivace
    hostname: backend-scheduler
    environment: {TARGET: backend-scheduler, NAME: backend-scheduler}
  backend-worker-0:
    <<: *vivace
    hostname: backend-worker-0
    environment: {TARGET: backend-worker, NAME: backend-worker-0}

volumes:
  data:
  kafka:
