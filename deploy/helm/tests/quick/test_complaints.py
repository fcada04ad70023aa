"""Ten things that users of Tempo's charts keep reporting. The soak also sends requests for those of the gateway."""

import copy
import re

import pytest
from chart import CHART, CLUSTER, LAYOUTS, ROOT, helm, load, render


@pytest.mark.parametrize("layout", [[], LAYOUTS["scalable"], CLUSTER])
def test_a_new_version_changes_no_spec_but_the_image(layout, tmp_path):
    helm("package", CHART, "--version", "99.0.0", "--app-version", "99.0.0", "-d", tmp_path)
    before, after = render(*layout), render(*layout, chart=tmp_path / "vivace-99.0.0.tgz")
    assert after.container(min(after.workloads))["image"] == "vivace:99.0.0"
    for old, new in zip(before.objects, after.objects, strict=True):
        spec = copy.deepcopy(old.get("spec", {}))
        for container in spec.get("template", {}).get("spec", spec).get("containers", []):
            container["image"] = "vivace:99.0.0" if container["image"].startswith("vivace:") else container["image"]
        assert spec == new.get("spec", {}), new["metadata"]["name"]


def test_volumes_belong_to_the_user_of_the_image():
    release = render(*CLUSTER)
    for name in release.workloads.keys() - {"vivace-memcached"}:
        context = release.pod(name)["securityContext"]
        assert context["runAsUser"] == context["fsGroup"] == 10001
        assert {"/var/tempo", "/tmp"} == {one["mountPath"] for one in release.container(name)["volumeMounts"] if not one.get("readOnly")}


def test_a_key_that_the_binary_does_not_know_is_caught():
    with pytest.raises(AssertionError, match="no_such_key"):
        render({"tempo": {"structuredConfig": {"no_such_key": 1}}}).verify()


@pytest.mark.parametrize("port", [3100, 3200])
def test_both_query_ports_work_whichever_the_process_has(port):
    release = render({"tempo": {"server": {"http_listen_port": port}}, "networkPolicy": {"enabled": True}})
    assert release.reach("vivace", 3100) == release.reach("vivace", 3200) == {"vivace": port}
    assert {"port": port, "protocol": "TCP"} in release.get("NetworkPolicy", "vivace")["spec"]["ingress"][1]["ports"]


def test_port_80_of_the_gateway_is_the_listener_with_both_otlp_paths():
    assert render(*CLUSTER).reach("vivace-gateway", 80) == {"vivace-gateway": 3200}


def test_the_gateway_has_otlp_over_grpc_and_streaming():
    release = render(*CLUSTER)
    for port in 4317, 9095:
        assert release.reach("vivace-gateway", port) == {"vivace-gateway": port}
    assert release.config["stream_over_http_enabled"]


def test_no_probe_or_test_needs_a_shell():
    for layout in LAYOUTS.values():
        release = render(*layout)
        assert "'exec'" not in str(release.objects)
        assert all(one["args"][0] == "-health" and "command" not in one for one in release.get("Pod", "vivace-test")["spec"]["containers"])


def test_the_ring_has_a_port_and_a_label_of_its_own():
    release = render(*CLUSTER)
    assert release.config["memberlist"]["join_members"] == ["dns+vivace-gossip-ring.tracing.svc:7946"]
    assert release.config["memberlist"]["cluster_label"] == "vivace.tracing"
    ring = release.get("Service", "vivace-gossip-ring")["spec"]
    assert ring["publishNotReadyAddresses"] and not render(*CLUSTER, release="other").selected(ring["selector"])


def test_live_stores_have_volumes_zones_and_one_budget():
    zoned = {"topologyKey": "topology.kubernetes.io/zone", "zones": [{"name": "zone-a", "nodeSelector": {"z": "1"}}, {"name": "zone-b"}]}
    release = render(*CLUSTER, {"liveStore": {"zoneAwareReplication": zoned}})
    budget = release.get("PodDisruptionBudget", "vivace-live-store")["spec"]
    names = release.selected(budget["selector"]["matchLabels"])
    assert (names, budget["maxUnavailable"]) == (["vivace-live-store-zone-a", "vivace-live-store-zone-b"], 1)
    assert [release.pod(name).get("nodeSelector") for name in names] == [{"z": "1"}, None]
    for name, zone in zip(names, ["zone-a", "zone-b"], strict=True):
        assert release.workloads[name]["spec"]["volumeClaimTemplates"]
        assert f"-live-store.instance-availability-zone={zone}" in release.container(name)["args"]
        (term,) = release.pod(name)["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        assert term["labelSelector"]["matchExpressions"] == [{"key": "zone", "operator": "NotIn", "values": [zone]}]


def test_the_chart_ships_the_dashboards_and_alerts():
    release = render({"dashboards": {"enabled": True}, "prometheusRule": {"enabled": True}})
    stale = "run deploy/helm/sync.sh"
    sources = sorted(path.read_text() for path in (ROOT / "deploy/grafana/dashboards").glob("*.json"))
    maps = [one for one in release.all("ConfigMap").values() if one["metadata"]["labels"].get("grafana_dashboard") == "1"]
    is_current = sorted(text for one in maps for text in one["data"].values()) == sources
    assert sources and is_current, stale
    assert release.get("PrometheusRule", "vivace")["spec"] == load((ROOT / "deploy/prometheus/alerts.yaml").read_text()), stale


@pytest.mark.parametrize(("values", "volume"), [
    ("tempo: {storage: {trace: {local: {path: /tmp/tempo/traces}}}}", "storage"),
    ("config: 'storage: {trace: {backend: local, wal: {path: /tmp/tempo/wal}}}'", "storage"),
    ("{persistence: {enabled: false}, storage: {trace: {wal: {path: /tmp/wal}}}}", "vivace-tmp"),
    ("storage: {trace: {wal: {path: /var/tempo/tmp/wal}}}", "vivace-tmp"),
])  # fmt: skip
def test_data_below_tmp_is_on_the_volume(values, volume):
    (mount,) = [one for one in render(values).container("vivace")["volumeMounts"] if one["mountPath"] == "/tmp"]
    assert (mount["name"], mount.get("subPath")) == (volume, "tmp" if volume == "storage" else None)


@pytest.mark.parametrize(("values", "mebibytes"), [
    ("{allocatedMemory: 1023}", 1023),
    ("{resources: {limits: {memory: 256Mi}}}", 154),
    ("{resources: {limits: {memory: 8Gi}}}", 1024),
])  # fmt: skip
def test_memcached_fits_its_memory_limit(values, mebibytes):
    assert f"--memory-limit={mebibytes}" in render(*CLUSTER, f"memcached: {values}").container("vivace-memcached")["args"]


@pytest.mark.parametrize(("values", "name"), [
    ("image: {registry: registry.example}", "docker.io/library/memcached"),
    ("global: {image: {registry: registry.example}}", "registry.example/memcached"),
    ("memcached: {image: {repository: registry.example/cache}}", "registry.example/cache"),
])  # fmt: skip
def test_the_image_of_memcached_names_a_registry(values, name):
    assert render(*CLUSTER, values).container("vivace-memcached")["image"].startswith(f"{name}:")


def test_the_images_that_compose_pulls_name_a_registry():
    text = "".join(path.read_text() for path in ROOT.glob("deploy/*/compose*.yaml"))
    images = re.findall(r"^ *image: (?:&\w+ )?(\w\S+)", text, re.MULTILINE)
    assert images and [image for image in images if not re.match(r"[^/]+\.[^/]+/", image)] == []
