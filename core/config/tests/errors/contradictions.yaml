target: ingestr
shards: 100000
http_api_prefix: tempo
query_frontend:
  url_deny_list: ["fine.*", "a("]
  log_query_request_headers: "X-One, X Two"
  query_end_cutoff: 20m
  trace_by_id: {query_shards: 1}
storage:
  trace:
    block: {bloom_filter_false_positive: 2, bloom_filter_shard_size_bytes: 0}
cache:
  caches:
    - {roles: [bloom], memcached: {host: a}}
    - {roles: [bloom], redis: {endpoint: b}}
    - {roles: [parquet-page]}
server:
  http_tls_config: {cert_file: a}
  http_listen_network: udp
  http_path_prefix: "/{x}"
  log_source_ips_regex: "("
internal_server: {enable: true, log_request_exclude_headers_list: "a b"}
ingest_log:
  backend: kafka
  embedded: {segment_size: 1KiB, max_record_size: 33MiB}
distributor:
  receivers: {kafka: {}}
  forwarders: [{name: a, backend: otlpgrpc}]
memory: {limit: 1}
live_store: {flush_check_period: 0s, commit_interval: -1s}
overrides: {per_tenant_override_period: 0}
metrics_generator: {storage: {remote_write: [{name: a}]}}
