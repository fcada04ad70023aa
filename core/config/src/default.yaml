# What a start without -config.file runs with: one process for one machine, listening on this machine only, with
# everything it keeps under ./data. -config.overlay changes single keys of it. -config.file replaces it, and then the keys
# that the file omits have Tempo's defaults.
target: all
multitenancy_enabled: false
stream_over_http_enabled: true

server:
    http_listen_address: 127.0.0.1
    http_listen_port: 3200
    grpc_listen_address: 127.0.0.1
    grpc_listen_port: 9095

distributor:
    receivers:
        otlp:
            protocols:
                grpc:
                    endpoint: 127.0.0.1:4317
                http:
                    endpoint: 127.0.0.1:4318

ingest_log:
    embedded:
        path: ./data/log

live_store:
    wal:
        path: ./data/live-store/traces
    shutdown_marker_dir: ./data/live-store/shutdown-marker

block_builder:
    wal:
        path: ./data/block-builder/traces

query_frontend:
    log_queries_longer_than: 1s

backend_scheduler:
    local_work_path: ./data/scheduler

storage:
    trace:
        backend: local
        local:
            path: ./data/blocks
        wal:
            path: ./data/wal
