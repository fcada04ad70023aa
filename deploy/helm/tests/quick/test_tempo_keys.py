"""Values that only Tempo's charts have are moved or ignored, or one error has advice for each."""

import json
import re

import pytest
from chart import CHART, CLUSTER, EXTERNAL, Refused, load, notes, render

IMAGE = "image: {registry: registry.example}"
PLAIN = [EXTERNAL, "mode: distributed"]


def errors(*values):
    with pytest.raises(Refused) as refused:
        render(*values)
    return re.findall(r"^  - (.*)", str(refused.value).split("These have no effect")[0], re.MULTILINE)


def tenants(release):
    return load(release.get("ConfigMap", "vivace-runtime")["data"]["overrides.yaml"])["overrides"]


def test_the_copy_of_the_schema_is_current():
    assert json.loads((CHART / "files/schema.json").read_text()) == json.loads((CHART / "values.schema.json").read_text()), "run deploy/helm/sync.sh"


@pytest.mark.parametrize(("layout", "values"), [
    ([], """
    labels: {}
    extraLabels: {}
    tempo: {updateStrategy: RollingUpdate, global_overrides: {per_tenant_override_config: /conf/overrides.yaml}}
    service: {protocol: TCP, targetPort: ""}
    networkPolicy: {enabled: false, ingress: true, allowExternal: false, explicitNamespacesSelector: {}, egress: {enabled: false, ports: []}}
    """),
    (PLAIN, """
    rbac: {create: false}
    ingress: {enabled: false, hosts: [t.example]}
    enterprise: {enabled: false, image: {repository: other}}
    memcachedBloom: {enabled: false, replicas: 2}
    tempo: {revisionHistoryLimit: 10, memberlist: {appProtocol: null, service: {annotations: {}}}}
    gateway: {route: {main: {enabled: false, kind: HTTPRoute}}, nginxConfig: {ssl: true}}
    distributor: {lifecycle: {}, extraPorts: [], appProtocol: {grpc: null}, config: {extend_writes: null}}
    liveStore: {statefulStrategy: {rollingUpdate: {partition: 0}}, persistence: {inMemory: false}}
    backendWorker: {autoscaling: {enabled: false, hpa: {enabled: true}, keda: {enabled: false, pollingInterval: 5}}}
    metaMonitoring: {grafanaAgent: {enabled: false, metrics: {scrapeK8s: {enabled: true}}}}
    """),
])  # fmt: skip
def test_defaults_and_sections_that_are_off_change_nothing(layout, values):
    assert render(*layout, values).objects == render(*layout).objects
    assert "WARNING" not in notes(IMAGE, *layout, values)


def test_values_without_effect_are_named_in_the_notes():
    values = """
    search: {enabled: true}
    memcached: {host: other, consistentHash: true}
    compactor: {enabled: true, persistence: {enabled: true}}
    backendScheduler: {enabled: false}
    gateway: {enabled: true, nginxConfig: {resolver: dns, serverSnippet: ""}}
    """
    same = "{compactor: {enabled: true}, gateway: {enabled: true}}"
    assert render(*PLAIN, values).workloads == render(*PLAIN, same).workloads
    named = re.findall(r"^WARNING: (.*) can be dropped: ", notes(IMAGE, *PLAIN, values), re.MULTILINE)
    assert set(re.findall(r"`(.*?)`", "".join(named))) == {
        "search", "memcached.host", "memcached.consistentHash", "compactor.persistence", "backendScheduler.enabled", "gateway.nginxConfig.resolver",
    }  # fmt: skip


def test_moved_values_do_what_their_successors_do():
    old = """
    extraLabels: {team: a}
    queryFrontend: {mcp_server: {enabled: true}}
    metricsGenerator: {walEmptyDir: {medium: Memory}, persistence: {enabled: false}, config: {storage_remote_write: [{url: a}]}}
    liveStore: {statefulStrategy: {type: OnDelete}}
    compactor: {autoscaling: {enabled: true, maxReplicas: 9, hpa: {enabled: true, targetCPUUtilizationPercentage: 90}}}
    distributor: {config: {cost_attribution: {enabled: true}, search_tags_deny_list: [a]}}
    querier: {config: {search: {query_timeout: 9s, prefer_self: 3, external_endpoints: []}}}
    """
    new = """
    global: {commonLabels: {team: a}}
    mcp: {enabled: true}
    metricsGenerator: {emptyDir: {medium: Memory}, persistence: {enabled: false}, config: {storage: {remote_write: [{url: a}]}}}
    liveStore: {strategy: {type: OnDelete}}
    compactor: {autoscaling: {enabled: true, maxReplicas: 9, targetCPUUtilizationPercentage: 90}}
    distributor: {config: {usage: {cost_attribution: {enabled: true}}}}
    querier: {config: {search: {query_timeout: 9s}}}
    """
    key = "gateway: {clusterKey: {existingSecret: mine}}"
    assert render(*CLUSTER, key, old).objects == render(*CLUSTER, key, new).objects != render(*CLUSTER, key).objects


def test_the_backend_of_chart_3_is_configured_as_by_the_components_values():
    scheduler, worker = "{provider: {compaction: {compaction: {block_retention: 99h}}}}", "{compaction: {compacted_block_retention: 25m}}"
    old = f"tempo: {{backendScheduler: {scheduler}, backendWorker: {worker}}}"
    new = f"{{backendScheduler: {{config: {scheduler}}}, backendWorker: {{config: {worker}}}}}"
    assert render(old).objects == render(new).objects != render().objects


LIMITS = "{metrics_generator_processors: [span-metrics, local-blocks], ingestion_rate_limit_bytes: 7000000, max_bytes_per_trace: 9}"
TENANT = "{a: {ingestion_rate_limit_bytes: 5, ingestion_burst_size_bytes: 6, block_retention: 5h}}"


@pytest.mark.parametrize("values", [
    f"{{global_overrides: {LIMITS}, overrides: {TENANT}}}",
    f"{{global_overrides: {LIMITS}, overrides: 'overrides: {TENANT}'}}",
    f"tempo: {{global_overrides: {{defaults: {LIMITS}}}, overrides: {TENANT}}}",
    f"{{overrides: {LIMITS}, per_tenant_overrides: {TENANT}}}",
])  # fmt: skip
def test_old_limits_get_their_scoped_names(values):
    release = render(values).verify()
    limits = {"metrics_generator": {"processors": ["span-metrics"]}, "ingestion": {"rate_limit_bytes": 7_000_000}, "global": {"max_bytes_per_trace": 9}}
    assert release.config["overrides"]["defaults"] == limits
    assert tenants(release) == {"a": {"ingestion": {"rate_limit_bytes": 5, "burst_size_bytes": 6}, "compaction": {"block_retention": "5h"}}}


def test_legacy_limits_stay_as_they_are():
    release = render(f"{{overrides: {{enable_legacy_overrides: true, defaults: null, max_bytes_per_trace: 9}}, per_tenant_overrides: {TENANT}}}")
    assert release.config["overrides"]["max_bytes_per_trace"] == 9
    assert tenants(release) == load(TENANT)


def test_one_error_has_advice_for_each_key():
    said = errors("""
    mode: distributed
    resources: {limits: {cpu: 1}}
    colour: blue
    tempo: {image: {repository: grafana/tempo, tag: 2.9}}
    config: "a: {{ .Values.reportingEnabled }}{{ if .Values.enterprise.enabled }}{{ include \\"tempo.other\\" . }}{{ end }}"
    enterprise: {enabled: false}
    minio: {enabled: true}
    gateway: {enabled: true, basicAuth: {enabled: true}, nginxConfig: {ssl: true}}
    querier: {lifecycle: {preStop: {sleep: {seconds: 5}}}, replicaCount: 2}
    traces: {otlp: {grpc: {tls: {cert_file: a}}}}
    networkPolicy: {enabled: true, allowExternal: false}
    """)
    expected = [
        "resources: .*`tempo.resources`", "colour: .*Drop it$", "tempo.image.repository: .*`image.registry`", "config .*remove it",
        "minio.enabled: .*storage.trace", "gateway.basicAuth .*token", "gateway.nginxConfig.ssl: .*`gateway.ingress.tls`",
        "querier.lifecycle: .*`shutdownDelaySeconds`", "querier.replicaCount: .*Drop it", "traces.otlp.grpc.tls: .*receiverConfig.tls",
        "networkPolicy.allowExternal: .*`networkPolicy.clients`", "ingest.kafka.address must be set", "storage.trace.backend must be",
    ]  # fmt: skip
    assert [advice for advice in expected if not any(re.match(advice, line) for line in said)] == []
    assert len(said) == len(expected)


def test_misplaced_keys_are_shown_their_place():
    said = errors(*PLAIN, """
    query_frontend: {replicas: 2}
    querier: {replicaCount: 2}
    metricsGenerator: {registry: {external_labels: {a: b}}}
    traces: {otlp: {zipkin: {enabled: true}}}
    """)
    assert {line.split(":")[0]: re.findall(r"`(.*?)`", line) for line in said} == {
        "query_frontend": ["tempo.structuredConfig.query_frontend", "queryFrontend"],
        "querier.replicaCount": ["querier.replicas"],
        "metricsGenerator.registry": ["metricsGenerator.config.registry"],
        "traces.otlp.zipkin": ["traces.zipkin"],
    }


def test_the_old_switch_for_tenants_is_not_dropped():
    assert render("tempo: {authEnabled: true}").config["multitenancy_enabled"] is True


def test_a_copy_of_the_config_of_the_chart_tempo_is_named():
    config = {"config": "usage_report: {reporting_enabled: {{ .Values.tempo.reportingEnabled }}}", "tempo": {"reportingEnabled": False}}
    assert "WARNING: config is written for the defaults of Tempo's chart" in notes(config)
    assert [line.split()[0] for line in errors(config, "tempo: {repository: grafana/tempo}")] == ["tempo.repository:", "config"]


def test_templates_may_call_the_label_helpers_of_both_charts():
    calls = 'include "tempo.labels" .', 'include "tempo.selectorLabels" $', 'include "tempo.labels" (dict "ctx" .)'
    objects = [f"{{apiVersion: v1, kind: ConfigMap, metadata: {{name: m{index}}}, data: {{{{ {call} | fromYaml | toJson }}}}}}" for index, call in enumerate(calls)]
    release = render({"extraObjects": objects})
    assert all(release.selected(release.get("ConfigMap", f"m{index}")["data"]) == ["vivace"] for index in range(3))
