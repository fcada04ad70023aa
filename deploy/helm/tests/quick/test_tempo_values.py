"""The values that people change in Tempo's charts `tempo` and `tempo-distributed` keep their names."""

import pytest
from chart import CLUSTER, EXTERNAL, files_of, notes, render

SINGLE = """
fullnameOverride: tempo
tempo:
  reportingEnabled: false
  memBallastSizeMbs: 1024
  multitenancyEnabled: true
  retention: 72h
  metricsGenerator: {enabled: true, remoteWriteUrl: "http://prometheus:9090/api/v1/write", processor: {local_blocks: {flush_to_storage: true}}}
  storage:
    trace:
      backend: s3
      s3: {bucket: traces, endpoint: "s3:9000", access_key: id, secret_key: secret, insecure: true}
  resources: {requests: {cpu: 500m, memory: 4Gi}}
  server: {http_listen_port: 3100}
  receivers:
    jaeger: {protocols: {grpc: {endpoint: "0.0.0.0:14250"}, thrift_http: }}
    opencensus:
    otlp: {protocols: {grpc: , http: {endpoint: "0.0.0.0:5318"}}}
  overrides:
    defaults: {ingestion: {rate_limit_bytes: 40000000}}
    per_tenant_override_config: /conf/overrides.yaml
  extraArgs: {config.expand-env: true}
persistence: {enabled: true, storageClassName: fast, size: 50Gi}
serviceMonitor: {enabled: true, additionalLabels: {release: prometheus}}
"""

DISTRIBUTED = """
mode: distributed
fullnameOverride: tempo
traces: {otlp: {grpc: {enabled: true}, http: {enabled: true, receiverConfig: {max_request_body_size: 50000000}}}, zipkin: {enabled: true}}
gateway: {enabled: true}
ingester: {replicas: 3}
overrides: {defaults: {metrics_generator: {processors: [span-metrics, local-blocks]}}}
compactor: {config: {compaction: {block_retention: 720h, compaction_window: 2h}}}
metricsGenerator:
  enabled: true
  config: {storage: {remote_write: [{url: "http://prometheus:9090/api/v1/write", send_exemplars: true}]}}
querier:
  replicas: 4
  resources: {requests: {memory: 8Gi}}
  affinity: |
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: rack
          labelSelector: {matchLabels: {{ include "tempo.selectorLabels" (dict "ctx" . "component" "querier") | fromYaml | toJson }}}
distributor: {config: {log_received_spans: {enabled: true}}}
tempo: {structuredConfig: {stream_over_http_enabled: false, query_frontend: {max_retries: 0}}}
metaMonitoring: {serviceMonitor: {enabled: true}}
"""


def at(tree, path):
    for key in path.split("."):
        tree = tree[int(key) if key.isdigit() else key]
    return tree


@pytest.mark.parametrize(("path", "value"), {
    "metrics_generator.storage.remote_write.0.url": "http://prometheus:9090/api/v1/write",
    "overrides.defaults.metrics_generator.processors": ["service-graphs", "span-metrics"],
    "overrides.defaults.ingestion.rate_limit_bytes": 40_000_000,
    "storage.trace.backend": "s3",
    "storage.trace.s3.secret_key": "secret",
    "server.http_listen_port": 3100,
    "multitenancy_enabled": True,
    "backend_worker.compaction.block_retention": "72h",
    "distributor.receivers": {
        "otlp": {"protocols": {"grpc": {"endpoint": "0.0.0.0:4317"}, "http": {"endpoint": "0.0.0.0:5318"}}},
        "jaeger": {"protocols": {"grpc": {"endpoint": "0.0.0.0:14250"}, "thrift_http": {"endpoint": "0.0.0.0:14268"}}},
    },
}.items())  # fmt: skip
def test_tempo_configuration(path, value):
    assert at(render(SINGLE).config, path) == value


def test_tempo_manifests():
    release = render(SINGLE).verify()
    assert release.container("tempo")["resources"] == {"requests": {"cpu": "500m", "memory": "4Gi"}}
    assert "-config.expand-env=true" in release.container("tempo")["args"]
    claim = release.workloads["tempo"]["spec"]["volumeClaimTemplates"][0]
    assert (claim["metadata"]["name"], claim["spec"]["storageClassName"], at(claim, "spec.resources.requests.storage")) == ("storage", "fast", "50Gi")
    assert release.get("ServiceMonitor", "tempo")["metadata"]["labels"]["release"] == "prometheus"
    assert release.reach("tempo", 5318) == {"tempo": 5318}
    said = notes(SINGLE)
    assert "OpenCensus" in said and "credential in plain text" in said


def test_tempo_without_a_volume_and_with_its_configuration_in_a_secret():
    values = SINGLE, {"persistence": {"enabled": False}, "configStorageType": "Secret"}
    release = render(*values).verify()
    assert "volumeClaimTemplates" not in release.workloads["tempo"]["spec"] and "tempo-config" in release.all("Secret")
    said = notes(*values)
    assert "lost with the pod" in said and "plain text" not in said


def test_config_replaces_the_whole_text():
    text = """# Mine.
server: {http_listen_port: 3300}
distributor: {receivers: {otlp: {protocols: {grpc: {endpoint: "0.0.0.0:4317"}}}}}
backend_worker: {compaction: {block_retention: {{ .Values.tempo.retention }}}}
storage: {trace: {backend: local, local: {path: /var/tempo/traces}}}
"""
    release = render({"config": text, "tempo": {"retention": "5h"}}).verify()
    mounted = files_of(release.pod("vivace")["volumes"][0], release.get)["tempo.yaml"].decode()
    assert mounted == text.replace("{{ .Values.tempo.retention }}", "5h")
    assert release.reach("vivace", 3200) == {"vivace": 3300}


def test_config_may_name_missing_values_that_it_does_not_read():
    text = """{{/* {{ .Values.a.b }} */}}
{{- if .Values.mcp.enabled }}{{ with 1 }}{{ end }}{{ .Values.a.b }}{{ end }}
{{- if and .Values.a .Values.a.b }}{{ end }}
shards: {{ (.Values.a).b | default 2 }}
"""
    assert render({"config": text}).config == {"shards": 2}


@pytest.mark.parametrize(("path", "value"), {
    "distributor.receivers.otlp.protocols.http": {"endpoint": "0.0.0.0:4318", "max_request_body_size": 50_000_000},
    "distributor.log_received_spans.enabled": True,
    "storage.trace.s3.bucket": "traces",
    "backend_worker.compaction.block_retention": "720h",
    "backend_scheduler.provider.compaction.compaction.compaction_window": "2h",
    "metrics_generator.storage.remote_write.0.send_exemplars": True,
    "overrides.defaults.metrics_generator.processors": ["span-metrics"],
    "stream_over_http_enabled": False,
    "query_frontend.max_retries": 0,
    "gateway.auth.modes": ["trust"],
    "gateway.enforce": False,
}.items())  # fmt: skip
def test_tempo_distributed_configuration(path, value):
    assert at(render(EXTERNAL, DISTRIBUTED).config, path) == value


def test_tempo_distributed_manifests():
    release = render(EXTERNAL, DISTRIBUTED).verify(warning="every received span is logged")
    assert release.workloads["tempo-querier"]["spec"]["replicas"] == 4
    assert release.container("tempo-querier")["resources"] == {"requests": {"memory": "8Gi"}}
    term = at(release.pod("tempo-querier"), "affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution.0")
    assert release.selected(term["labelSelector"]["matchLabels"]) == ["tempo-querier"]
    for name in "distributor", "query-frontend", "querier", "metrics-generator", "live-store", "block-builder", "backend-scheduler", "gateway":
        assert release.reach(f"tempo-{name}", 3200) == {f"tempo-{name}": 3200}
    assert release.reach("tempo-distributor", 55680) == release.reach("tempo-distributor", 4317) == {"tempo-distributor": 4317}
    assert release.reach("tempo", 4317) == {"tempo-gateway": 4317}
    assert release.all("ServiceMonitor")
    said = notes(EXTERNAL, DISTRIBUTED)
    assert "`ingester` have no effect" in said and ".svc:9411" in said


def test_a_receiver_can_be_switched_off():
    release = render(*CLUSTER, {"traces": {"otlp": {"http": {"enabled": False}}}}).verify()
    assert "4318" not in str(release.objects)


@pytest.mark.parametrize(("given", "duration"), {"14d": "336h", "2w": "336h", "1y": "8760h", "1w1d12h": "192h12h", "1.5h30m": "1.5h30m"}.items())
def test_the_retention_may_have_days_weeks_and_years(given, duration):
    assert render({"tempo": {"retention": given}}).verify().config["backend_worker"]["compaction"]["block_retention"] == duration
