"""What the values files of the chart make."""

import re
import tomllib

import pytest
from chart import CHART, CLUSTER, EXTERNAL, LAYOUTS, ROOT, helm, load, notes, render


def test_the_chart_has_the_version_of_the_workspace():
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    chart = load((CHART / "Chart.yaml").read_text())
    assert (chart["version"], chart["appVersion"]) == (version, version)
    assert render().container("vivace")["image"] == f"vivace:{version}"


@pytest.mark.parametrize("layout", LAYOUTS)
def test_each_layout_passes_lint_and_the_binary_accepts_it(layout):
    helm("lint", "--strict", CHART, values=LAYOUTS[layout])
    render(*LAYOUTS[layout]).verify()


def test_the_defaults_are_one_process_with_a_volume():
    for release in render(), render(EXTERNAL).verify():
        ((name, workload),) = release.workloads.items()
        assert (workload["kind"], workload["spec"]["replicas"]) == ("StatefulSet", 1)
        (claim,) = workload["spec"]["volumeClaimTemplates"]
        assert {"name": claim["metadata"]["name"], "mountPath": "/var/tempo"} in release.container(name)["volumeMounts"]
    assert "values-distributed.yaml" in notes(EXTERNAL)


def test_the_distributed_values_have_the_whole_architecture():
    release = render(*CLUSTER)

    def replicas(kind):
        return {name.removeprefix("vivace-"): one["spec"]["replicas"] for name, one in release.all(kind).items()}

    assert replicas("Deployment") == {"gateway": 3, "sampler-gateway": 3, "distributor": 5, "querier": 5, "query-frontend": 2, "compactor": 5}
    assert replicas("StatefulSet") == {
        "sampler": 3, "metrics-generator": 3, "backend-scheduler": 1, "backend-worker": 2, "memcached": 3,
        "block-builder": 3, "live-store-zone-a": 3, "live-store-zone-b": 3,
    }  # fmt: skip
    for name in release.workloads.keys() - {"vivace-memcached"}:
        container = release.container(name)
        assert f"-target={container['name']}" in container["args"]
        assert container["startupProbe"]["httpGet"]["path"] == "/ready"
        assert "httpGet" not in container["livenessProbe"]
        delay = sum(int(seconds) for seconds in re.findall(r"-shutdown-delay=(\d+)s", " ".join(container["args"])))
        assert release.pod(name)["terminationGracePeriodSeconds"] > delay + 30
    for workload in release.all("StatefulSet").values():
        assert release.get("Service", workload["spec"]["serviceName"])["spec"]["clusterIP"] == "None"


@pytest.mark.parametrize("ports", [{}, {"server": {"httpListenPort": 8080}, "traces": {"otlp": {"grpc": {"port": 5317}}},
                                        "tempo": {"structuredConfig": {"server": {"grpc_listen_port": 9000}, "memberlist": {"bind_port": 7000}}}}])
def test_each_address_in_the_configuration_is_a_headless_service_of_pods_that_listen_there(ports):
    release = render(*CLUSTER, ports)
    addresses = set(re.findall(r"([a-z-]+)\.tracing\.svc:(\d+)", str(release.config)))
    assert len(addresses) == 11
    for service, port in addresses:
        assert release.get("Service", service)["spec"]["clusterIP"] == "None"
        assert set(release.reach(service, int(port)).values()) == {int(port)}


def test_partitions_size_the_topic_the_block_builders_and_the_samplers():
    values = {"liveStore": {"replicas": 5}, "blockBuilder": {"config": {"partitions_per_instance": 2}}, "sampler": {"replicas": 4}}
    release = render(*CLUSTER, values).verify()
    assert release.config["ingest"]["kafka"]["auto_create_topic_default_partitions"] == 5
    assert release.workloads["vivace-block-builder"]["spec"]["replicas"] == 3
    assert release.config["adaptive_traces"]["replicas"] == 4


def test_a_cluster_without_the_optional_components():
    release = render(EXTERNAL, {"mode": "distributed", "memcached": {"enabled": False}}).verify()
    targets = {"distributor", "live-store", "block-builder", "querier", "query-frontend", "backend-scheduler", "backend-worker"}
    assert release.workloads.keys() == {f"vivace-{target}" for target in targets}
    assert not release.all("Secret") and not release.config.keys() & {"gateway", "cache", "adaptive_traces"}


def test_long_release_names_stay_valid_and_distinct():
    first, second = (render(*CLUSTER, release="x" * 52 + last) for last in "ab")
    assert max(map(len, first.all("StatefulSet"))) <= 52 and max(map(len, first.all("Service"))) <= 63
    assert not first.workloads.keys() & second.workloads.keys()
