"""Install, upgrade and uninstall against the API server, with the replicas of the values files. Pods stay Pending."""

import pytest
from chart import CHART, CLUSTER, LAYOUTS, SCALABLE, Refused, helm
from kubernetes import Kubernetes, Namespace, wait


@pytest.fixture(scope="module")
def kubernetes(tmp_path_factory):
    with Kubernetes(tmp_path_factory.mktemp("lifecycle")) as kubernetes:
        yield kubernetes.start()


def admitted(namespace):
    wanted = sum(one["spec"]["replicas"] for one in namespace.workloads())
    wait(f"{wanted} pods", lambda: len(namespace.all("pods")) >= wanted, 120)
    return namespace.all("pods")


def keys(namespace):
    return [one["data"] for one in namespace.all("secrets") if one["metadata"]["name"] == "vivace-cluster-key"]


def test_the_namespaces_refuse_unrestricted_pods(kubernetes):
    namespace = Namespace(kubernetes, "control")
    wait("the service account", lambda: namespace.all("serviceaccounts"))
    assert "violates PodSecurity" in namespace.kubectl("run", "plain", "--image=none").stderr


@pytest.mark.parametrize("layout", LAYOUTS)
def test_install_upgrade_and_uninstall(kubernetes, next_chart, layout):
    namespace, values, is_cluster = Namespace(kubernetes, layout), LAYOUTS[layout], "distributed" in layout
    processes = 3 if values == SCALABLE else 1
    namespace.install(*values)
    pods = admitted(namespace)
    assert len(pods) == (44 if is_cluster else processes)
    assert {pod["status"]["qosClass"] for pod in pods} == {"Guaranteed" if "pinned" in layout else "Burstable"}
    for pod in pods:
        container = pod["spec"]["containers"][0]
        if "pinned" in layout and container["name"] != "memcached":
            assert container["resources"]["limits"]["cpu"].isdigit()
            assert pod["spec"]["securityContext"]["seccompProfile"] == {"type": "Localhost", "localhostProfile": "profiles/vivace.json"}

    def identities():
        services = [(one["metadata"]["uid"], one["spec"]["clusterIP"]) for one in namespace.all("services")]
        return services, [one["metadata"]["uid"] for one in namespace.workloads()], keys(namespace)

    before = identities()
    assert len(before[2]) == is_cluster
    namespace.install(*values, chart=next_chart)
    assert identities() == before
    images = {one["spec"]["template"]["spec"]["containers"][0]["image"] for one in namespace.workloads()}
    assert {image for image in images if "/memcached:" not in image} == {"vivace:99.0.0"}
    namespace.helm("rollback", "vivace")
    assert identities() == before

    claims = len(namespace.all("persistentvolumeclaims"))
    namespace.helm("uninstall", "vivace")
    kinds = "all,secrets,networkpolicies,poddisruptionbudgets,configmaps"
    wait("an empty namespace", lambda: "No resources found" in namespace.kubectl("get", kinds).stderr, 120)
    assert len(namespace.all("persistentvolumeclaims")) == claims == (12 if is_cluster else processes)


def test_the_optional_objects_are_valid(kubernetes):
    namespace = Namespace(kubernetes, "optional")
    ingress = {"enabled": True, "ingressClassName": "nginx", "hosts": [{"host": "traces.example.com"}], "tls": [{"secretName": "tls"}]}
    values = {
        "gateway": {"ingress": ingress, "service": {"type": "NodePort", "nodePort": 30080}},
        "queryFrontend": {"ingress": ingress},
        "querier": {"autoscaling": {"enabled": True, "maxReplicas": 9, "targetMemoryUtilizationPercentage": 80}, "maxUnavailable": "20%"},
        "liveStore": {"zoneAwareReplication": {"topologyKey": "rack"}},
        "networkPolicy": {"clients": [{"namespaceSelector": {}}], "monitoring": [{"podSelector": {}}], "extraEgress": [{"ports": [{"port": 9092}]}]},
        "tempo": {"service": {"ipFamilyPolicy": "PreferDualStack"}},
        "dashboards": {"enabled": True},
        "configStorageType": "Secret",
        "openshift": True,
    }
    namespace.install(*CLUSTER, values)
    admitted(namespace)
    assert len(namespace.kubectl("get", "ingresses,horizontalpodautoscalers", "-o", "name").stdout.split()) == 3
    namespace.helm("uninstall", "vivace")


def test_upgrades_that_would_lose_spans_are_refused(kubernetes):
    namespace = Namespace(kubernetes, "guards")
    namespace.install(*CLUSTER)
    for values, reason in [
        ([*CLUSTER, "liveStore: {replicas: 2}"], "removes partition 2"),
        ([*CLUSTER, "liveStore: {replicas: 1, drainedPartitions: [2]}"], "removes partition 1"),
        ([*CLUSTER, "liveStore: {replicas: 2, zoneAwareReplication: {enabled: false}}"], "removes partition 2"),
        ([*CLUSTER, "liveStore: {persistence: {size: 30Gi}}"], "--cascade=orphan"),
        ([*CLUSTER, "{sampler: {enabled: false}, samplerGateway: {enabled: false}}"], "undecided spans"),
        (["mode: monolithic"], "runs in the other mode"),
    ]:
        with pytest.raises(Refused, match=reason):
            namespace.install(*values)
    namespace.install(*CLUSTER, "liveStore: {replicas: 1, drainedPartitions: [1, 2]}")
    assert namespace.get("statefulsets/vivace-block-builder")["spec"]["replicas"] == 1
    namespace.helm("uninstall", "vivace")


def test_three_processes_can_only_become_a_cluster_that_takes_over_all_their_spans(kubernetes):
    namespace, one_partition = Namespace(kubernetes, "growing"), "liveStore: {replicas: 1}"
    namespace.install(*SCALABLE, "gateway: {enabled: true}")
    before = keys(namespace), namespace.get("services/vivace")["spec"]["clusterIP"]
    for values, reason in [
        (CLUSTER, "topic has one partition"),
        ([*CLUSTER, one_partition, "{sampler: {enabled: false}, samplerGateway: {enabled: false}}"], "its samplers decide"),
        (["mode: monolithic"], "runs in the other mode"),
    ]:
        with pytest.raises(Refused, match=reason):
            namespace.install(*values)
    namespace.install(*CLUSTER, one_partition)
    assert (keys(namespace), namespace.get("services/vivace")["spec"]["clusterIP"]) == before
    with pytest.raises(Refused, match="runs in the other mode"):
        namespace.install(*SCALABLE)
    namespace.helm("uninstall", "vivace")


def test_the_single_process_cannot_be_renamed_away_from_its_volume(kubernetes):
    namespace = Namespace(kubernetes, "renamed")
    namespace.install()
    with pytest.raises(Refused, match="starts with an empty volume"):
        namespace.install("fullnameOverride: tempo")
    namespace.install("fullnameOverride: vivace")
    namespace.helm("uninstall", "vivace")


def test_applying_a_second_render_cannot_replace_the_cluster_key(kubernetes):
    namespace = Namespace(kubernetes, "gitops")

    def apply():
        return namespace.kubectl("apply", "-f", "-", text=helm("template", "vivace", CHART, "-n", "gitops", "-s", "templates/cluster-key.yaml", values=CLUSTER))

    assert apply().returncode == 0
    before = keys(namespace)
    assert "field is immutable" in apply().stderr
    assert keys(namespace) == before
