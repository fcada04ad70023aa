"""Values that render, but do not do what they say. The install notes name what they need."""

import re

import pytest
from chart import (
    CHART,
    CLUSTER,
    EXTERNAL,
    LAYOUTS,
    PINNED,
    SCALABLE,
    load,
    notes,
    render,
)

IMAGE = "image: {registry: registry.example}"
PLAIN = [EXTERNAL, "mode: distributed"]
HOSTS = "hosts: [{host: t.example}]"
REMOTE_WRITE = "metricsGenerator: {enabled: true, config: {storage: {remote_write: [{url: 'http://prometheus/write'}]}}}"
PROCESSORS = "{metrics_generator: {processors: [span-metrics]}}"


def warnings(*values):
    return re.findall(r"^WARNING: (.*)", notes(IMAGE, *values), re.MULTILINE)


def test_the_copy_of_the_defaults_is_current():
    assert load((CHART / "files/defaults.yaml").read_text()) == load((CHART / "values.yaml").read_text()), "run deploy/helm/sync.sh"


@pytest.mark.parametrize(("layout", "values", "warning"), [
    (PLAIN, "adaptiveTraces: {keep: 5%}", "`adaptiveTraces.keep` has no effect without `sampler.enabled` and `samplerGateway.enabled`"),
    (PLAIN, "per_tenant_overrides: {a: {adaptive_traces: {keep: 5%}}}", "a.adaptive_traces.keep` .* `sampler.enabled`"),
    (PLAIN, "tempo: {structuredConfig: {adaptive_traces: {keep: 5%}}}", "`sampler.enabled`"),
    ([], "{mode: distributed, config: '{adaptive_traces: {keep: 5%}, ingest: {kafka: {address: k}}, storage: {trace: {backend: other}}, block_builder: {partitions_per_instance: 1}}'}", "`sampler.enabled`"),
    ([], f"gateway: {{ingress: {{enabled: true, {HOSTS}}}}}", "`gateway.ingress` has no effect without `gateway.enabled`"),
    (CLUSTER, f"gateway: {{ingress: {{{HOSTS}}}}}", "without `gateway.ingress.enabled`"),
    ([], f"queryFrontend: {{ingress: {{enabled: true, {HOSTS}}}}}", "`queryFrontend.ingress` .* `mode: distributed`"),
    ([], "{querier: {replicas: 5}, sampler: {enabled: true}}", "`querier.replicas`, `sampler.enabled` have no effect without `mode: distributed`"),
    (SCALABLE, "querier: {replicas: 5}", "`querier.replicas` has no effect without `mode: distributed`.*`tempo.resources`"),
    (CLUSTER, "topologyKey: rack", "without `mode: scalable-single-binary`"),
    (CLUSTER, "{nodeSelector: {a: b}, persistence: {size: 1Ti}}", "`nodeSelector`, `persistence` have .* `defaults`"),
    (CLUSTER, "querier: {autoscaling: {maxReplicas: 9}}", "without `querier.autoscaling.enabled`"),
    (CLUSTER, "gateway: {oidc: {issuer: 'https://id.example'}}", "without `oidc` in `gateway.auth.modes`"),
    (CLUSTER, "gateway: {auth: {modes: [token]}, accessPolicies: {all: {scopes: [operator], realms: []}}}", "`gateway.accessPolicies` .* `token`"),
    (CLUSTER, "cache: {caches: [{roles: [bloom]}]}", "`memcached.enabled: false`"),
    ([], "storage: {trace: {s3: {bucket: traces}}}", "`storage.trace.backend: s3`"),
    ([], "traces: {zipkin: {port: 9000}}", "without `traces.zipkin.enabled`"),
    ([], "networkPolicy: {clients: [{podSelector: {}}]}", "without `networkPolicy.enabled`"),
    ([], "{tempo: {retention: 30d}, compactor: {config: {compaction: {block_retention: 48h}}}}", "`tempo.retention` .* 48h"),
    ([], "{config: 'a: {{ .Values.tempo.retention }}', tempo: {retention: 1h}, mcp: {enabled: true}}", "^`mcp` has no effect with `config`"),
    ([], "{useExternalConfig: true, adaptiveTraces: {keep: 5%}}", "with `useExternalConfig`"),
    ([], "externalConfigSecretName: mine", "without `useExternalConfig`"),
    (CLUSTER, "image: {registry: ''}", "use vivace:.* no Vivace image is published.*`image.registry`"),
    ([], "{image: {registry: ''}, global: {image: {registry: docker.io}}}", "use docker.io/vivace:"),
    ([], "tempo: {registry: mirror.gcr.io}", "use mirror.gcr.io/vivace:.* Remove `tempo.registry`"),
    (CLUSTER, "tempo: {image: {registry: mirror.example}}", "use mirror.example/vivace:"),
    ([], "tempo: {tag: 2.7.1}", "tag 2.7.1 looks like a version of Tempo. Drop `tempo.tag`"),
    (PLAIN, REMOTE_WRITE, "without `overrides.defaults.metrics_generator.processors`"),
    ([REMOTE_WRITE], "overrides: {defaults: {metrics_generator: {processors: [local-blocks]}}}", "without `overrides.defaults.metrics_generator.processors`"),
    (CLUSTER, f"overrides: {{defaults: {PROCESSORS}}}", "without `metricsGenerator.config.storage.remote_write`"),
    (PLAIN, f"overrides: {{defaults: {PROCESSORS}}}", "without `metricsGenerator.enabled` and"),
])  # fmt: skip
def test_one_warning(layout, values, warning):
    (said,) = warnings(*layout, values)
    assert re.search(warning, said)


@pytest.mark.parametrize(("layout", "values"), [
    *((layout, "{}") for layout in LAYOUTS.values()),
    ([], "{adaptiveTraces: {keep: 5%}, querier: {config: {max_concurrent_queries: 5}}, memcached: {enabled: false}}"),
    (CLUSTER, "adaptiveTraces: {keep: 5%}"),
    ([], "image: {registry: ghcr.io/mine}"),
    ([], "image: {registry: '', repository: registry.example/vivace}"),
    ([*CLUSTER, REMOTE_WRITE], f"per_tenant_overrides: {{a: {PROCESSORS}}}"),
    ([], "tempo: {metricsGenerator: {enabled: true, remoteWriteUrl: 'http://prometheus/write'}}"),
    ([*CLUSTER, PINNED], "{sampler: {enabled: false}, samplerGateway: {enabled: false}}"),
    ([], f"gateway: {{enabled: true, auth: {{modes: [token]}}, ingress: {{enabled: true, {HOSTS}}}}}"),
    ([], "{metaMonitoring: {serviceMonitor: {enabled: true}}, serviceMonitor: {interval: 1m}}"),
    ([], "{tempo: {receivers: {zipkin: {}}}, traces: {zipkin: {port: 9000}}}"),
])  # fmt: skip
def test_no_warning(layout, values):
    assert warnings(*layout, values) == []


def test_an_idle_metrics_generator_is_mentioned():
    assert re.search("metrics generator has no effect without .*remote_write.* and .*processors", notes(*CLUSTER))


def test_the_sizes_for_a_million_spans():
    large = (CHART / "values-large.yaml").read_text()
    release = render(*LAYOUTS["distributed-pinned"], large).verify()
    assert release.workloads["vivace-block-builder"]["spec"]["replicas"] == 8
