# Puts a gateway in front of the cluster, as GATEWAY=true does for cluster.sh. Clients keep their ports, and need tokens.
#   docker compose -f compose.yaml -f compose.gateway.yaml up
#   docker compose -f compose.yaml -f compose.gateway.yaml exec gateway-0 cat /var/tempo/admin.token
# Needs Docker Compose 2.24 or later.
x-guarded: &guarded
  environment:
    GATEWAY: "true"
  depends_on: &initialized
    init: {condition: service_completed_successfully}

services:
  # Creates the cluster key and the admin token on the first start.
  init:
    image: &image docker.io/library/buildpack-deps:trixie-curl
    volumes: &volumes ["../../target/release/vivace:/vivace:ro", "./vivace.yaml:/etc/vivace.yaml:ro", "data:/var/tempo"]
    environment: [TARGET=gateway, NAME=gateway-0, GATEWAY=true]
    working_dir: /var/tempo
    entrypoint:
      - sh
      - -ec
      - |
        [ -s cluster.key ] || (umask 077 && head -c 32 /dev/urandom | base64 >cluster.key)
        [ -f admin.token ] || /vivace gateway init -config.file=/etc/vivace.yaml -config.expand-env=true --token-file admin.token
  gateway-0:
    image: *image
    entrypoint: ["/vivace", "-config.file=/etc/vivace.yaml", "-config.expand-env=true"]
    volumes: *volumes
    depends_on: *initialized
    restart: on-failure
    stop_grace_period: 60s
    hostname: gateway-0
    environment: {TARGET: gateway, NAME: gateway-0, GATEWAY: "true"}
    ports: ["3200:3200", "4317:4317", "4318:4318"]
  query-frontend: {<<: *guarded, ports: !reset []}
  sampler-gateway-0: {<<: *guarded, ports: !reset []}
  distributor-0: {<<: *guarded, ports: !reset []}
  live-store-zone-a-0: *guarded
  live-store-zone-a-1: *guarded
  live-store-zone-b-0: *guarded
  live-store-zone-b-1: *guarded
  block-builder-0: *guarded
  block-builder-1: *guarded
  querier-0: *guarded
  querier-1: *guarded
  sampler-0: *guarded
  sampler-1: *guarded
  metrics-generator-0: *guarded
  backend-scheduler: *guarded
  backend-worker-0: *guarded
