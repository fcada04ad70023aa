# Three equal processes on Kafka in place of the one: `docker compose -f compose.yaml -f compose.scalable.yaml up`.
# Stop or kill any of them, and the others go on. Needs Docker Compose 2.24 or later.
# One broker and one shared volume are enough for a trial. They are no high availability: see docs/operate/high-availability.md.
x-process: &process
  command: ["-config.file=/etc/vivace/vivace.yaml", "-config.expand-env=true"]
  volumes: ["./vivace.scalable.yaml:/etc/vivace/vivace.yaml:ro"]
  # Clients in this network reach all three by this name.
  networks: {default: {aliases: [vivace]}}
  depends_on: [kafka]
  stop_grace_period: 60s

services:
  vivace:
    <<: *process
    hostname: vivace-0
    environment: {NAME: vivace-0}
    # Podman 4.3 resolves the names of services and their aliases, but not host names.
    networks: {default: {aliases: [vivace-0]}}
    ports: !override ["127.0.0.1:3200:3200", "127.0.0.1:4317:4317", "127.0.0.1:4318:4318"]
  vivace-1:
    <<: *process
    extends: {file: compose.yaml, service: vivace}
    hostname: vivace-1
    environment: {NAME: vivace-1}
    ports: !override ["127.0.0.1:3201:3200", "127.0.0.1:4417:4317", "127.0.0.1:4418:4318"]
  vivace-2:
    <<: *process
    extends: {file: compose.yaml, service: vivace}
    hostname: vivace-2
    environment: {NAME: vivace-2}
    ports: !override ["127.0.0.1:3202:3200", "127.0.0.1:4517:4317", "127.0.0.1:4518:4318"]

  kafka:
    extends: {file: ../cluster/compose.yaml, service: kafka}
    restart: unless-stopped

  prometheus:
    volumes: ["./prometheus.scalable.yaml:/etc/prometheus/prometheus.yaml:ro"]

volumes:
  kafka:
