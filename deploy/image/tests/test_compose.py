"""The compose file as Docker Compose reads it, with its services run by Podman."""

import json
import os
import urllib.parse
from pathlib import Path

import pytest
import yaml
from harness import (
    REPO,
    VERSION,
    drivers,
    eventually,
    get,
    make_root,
    run,
    wait_until_ready,
)

FOLDER = REPO / "deploy/compose"


@pytest.fixture(scope="module")
def services():
    return json.loads(run(*os.environ["VIVACE_TEST_COMPOSE"].split(), "config", "--format=json", cwd=FOLDER))["services"]


def start(podman, services, name, *image):
    service = services[name]
    options = [f"--add-host={other}:127.0.0.1" for other in services]
    options += [f"--cap-drop={capability}" for capability in service.get("cap_drop", [])]
    options += [f"--security-opt={option.replace('seccomp=', f'seccomp={FOLDER}/')}" for option in service.get("security_opt", [])]
    options += [f"--volume={mount['source']}:{mount['target']}:{'ro' if mount.get('read_only') else 'rw'}" for mount in service.get("volumes", [])]
    if service.get("read_only"):
        options += ["--read-only", "--read-only-tmpfs=false"]
    if service.get("mem_limit"):
        options.append(f"--memory={service['mem_limit']}")
    if service.get("entrypoint"):
        options.append(f"--entrypoint={json.dumps(service['entrypoint'])}")
    podman.start(name, *options, *(image or [service["image"]]), *service["command"])


def test_the_services_fit_together(services):
    assert services["vivace"]["image"] == services["load"]["image"] == f"vivace:{VERSION}"
    for service in services.values():
        assert all(port["host_ip"] == "127.0.0.1" for port in service.get("ports", []))
        assert all(Path(mount["source"]).exists() for mount in service.get("volumes", []) if mount["type"] == "bind")
    sources = {source["uid"]: source for source in yaml.safe_load((FOLDER / "grafana/datasources.yaml").read_text())["datasources"]}
    for source in sources.values():
        url = urllib.parse.urlparse(source["url"])
        assert url.port in [port["target"] for port in services[url.hostname]["ports"]]
    assert sources[sources["tempo"]["jsonData"]["serviceMap"]["datasourceUid"]]["type"] == "prometheus"
    (provider,) = yaml.safe_load((FOLDER / "grafana/dashboards.yaml").read_text())["providers"]
    (mount,) = (mount for mount in services["grafana"]["volumes"] if mount["target"] == provider["options"]["path"])
    assert list(Path(mount["source"]).glob("*.json"))


def test_three_processes_differ_only_in_name_and_ports():
    files = "-f", "compose.yaml", "-f", "compose.scalable.yaml"
    services = json.loads(run(*os.environ["VIVACE_TEST_COMPOSE"].split(), *files, "config", "--format=json", cwd=FOLDER))["services"]
    processes = [services[name] for name in ("vivace", "vivace-1", "vivace-2")]
    names = [process.pop("hostname") for process in processes]
    assert [process.pop("environment")["NAME"] for process in processes] == names
    aliases = [process.pop("networks")["default"]["aliases"] for process in processes]
    assert aliases == [["vivace-0"], ["vivace"], ["vivace"]]
    published = [port["published"] for process in processes for port in process.pop("ports") if port["host_ip"] == "127.0.0.1"]
    assert len(set(published)) == 9
    assert processes[0] == processes[1] == processes[2]

    def mounted(service, target):
        (source,) = [mount["source"] for mount in service["volumes"] if mount["target"] == target]
        return yaml.safe_load(Path(source).read_text())

    config = mounted(processes[0], "/etc/vivace/vivace.yaml")
    assert config["memberlist"]["join_members"] == [f"{name}:7946" for name in names]
    assert config["ingest"]["kafka"]["address"] in services["kafka"]["environment"]["KAFKA_ADVERTISED_LISTENERS"]
    (job,) = mounted(services["prometheus"], "/etc/prometheus/prometheus.yaml")["scrape_configs"]
    assert job["static_configs"][0]["targets"] == [f"{name}:3200" for name in names]


@pytest.mark.usefixtures("image")
def test_the_load_generator_fills_vivace(podman, services):
    start(podman, services, "vivace")
    eventually(lambda: podman("healthcheck", "run", "vivace") == "")
    assert "WARNINGS" not in podman("logs", "vivace")
    assert drivers() == {"io_uring"}
    start(podman, services, "load")
    eventually(lambda: json.loads(get("/api/search?q=%7B%7D")).get("traces"))
    podman("stop", "--time=60", "load")
    assert podman.inspect("load")["State"]["ExitCode"] == 0


@pytest.mark.soak
@pytest.mark.usefixtures("image")
def test_prometheus_has_the_rules_the_metrics_and_the_span_metrics(podman, services, folder):
    programs = Path(os.environ["VIVACE_TEST_PROMETHEUS"], "debian")
    root = ["-v", "/usr:/usr:ro", "-v", f"{programs}:/opt:ro", "--rootfs", make_root(folder / "root"), "/opt/prometheus"]
    start(podman, services, "prometheus", *root)
    start(podman, services, "vivace")
    wait_until_ready()
    start(podman, services, "load")

    def ask(path, **parameters):
        return json.loads(get(f"/api/v1/{path}?{urllib.parse.urlencode(parameters)}", 9090))["data"]

    for query in ['up{job="vivace"} == 1', "traces_spanmetrics_calls_total > 0", "traces_service_graph_request_total > 0"]:
        eventually(lambda query=query: ask("query", query=query)["result"])
    alerts = yaml.safe_load((REPO / "deploy/prometheus/alerts.yaml").read_text())
    assert {group["name"] for group in ask("rules")["groups"]} == {group["name"] for group in alerts["groups"]}
    exemplars = eventually(lambda: ask("query_exemplars", query="traces_spanmetrics_latency_bucket"))
    assert "traceID" in exemplars[0]["exemplars"][0]["labels"]
