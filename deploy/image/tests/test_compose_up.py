"""`docker compose up` as the manual has it, against Podman's API, with stand-ins for the third-party images and without Grafana."""

import json
import os
import shutil
import subprocess
import threading
import time
import urllib.error
import urllib.parse

import pytest
import stand_ins
from harness import (
    BINARIES,
    REPO,
    drivers,
    eventually,
    get,
    has_trace,
    run,
    send_trace,
    wait_until_ready,
)

pytestmark = pytest.mark.soak
ERROR = {"code": 2}
SAMPLING = "/adaptive-traces/api/v1"


class Compose:
    def __init__(self, podman, checkout):
        self.podman, self.checkout = podman, checkout
        self.environment = os.environ | {"DOCKER_HOST": f"unix://{checkout}/podman.sock", "SPANS_PER_SECOND": "50"}
        self.environment["VIVACE_SECURITY_OPT"] = "no-new-privileges=true"

    def __call__(self, *arguments):
        return run(*os.environ["VIVACE_TEST_COMPOSE"].split(), *arguments, env=self.environment, cwd=self.folder)

    def up(self, folder, *files):
        self.folder = self.checkout / "deploy" / folder
        self.environment["COMPOSE_FILE"] = ":".join(files)
        services = json.loads(self("config", "--format=json"))["services"]
        services.pop("grafana", None)
        for image in {service["image"] for service in services.values()}:
            if not self.podman("images", "--quiet", image):
                stand_ins.build(self.podman, image, self.checkout / "stand-in")
        self.services = list(services)
        self("up", "--detach", "--pull=never", *self.services)

    def down_and_up(self):
        """Also checks that no process has crashed, and that Vivace and Kafka stop without being killed."""
        self("stop")
        for container in json.loads(self.podman("inspect", *self("ps", "--all", "--quiet").split())):
            service = container["Config"]["Labels"]["com.docker.compose.service"]
            assert container["RestartCount"] == 0, service
            assert service in ("load", "prometheus") or container["State"]["ExitCode"] == (143 if service == "kafka" else 0), service
        self("down")
        self("up", "--detach", "--pull=never", *self.services)


@pytest.fixture
def compose(podman, folder):
    shutil.copytree(REPO / "deploy", folder / "deploy")
    (folder / "target").mkdir()
    (folder / "target/release").symlink_to(BINARIES)
    images, done = set(podman("images", "--quiet").split()), threading.Event()

    def check_health():
        """Podman leaves this to timers of systemd."""
        while not done.wait(2):
            for container in podman("ps", "--quiet", "--filter=health=starting", status=None).split():
                podman("healthcheck", "run", container, status=None)

    checker = threading.Thread(target=check_health)
    with subprocess.Popen(["podman", "system", "service", "--time=0", f"unix://{folder}/podman.sock"], env=podman.environment) as api:
        checker.start()
        try:
            eventually((folder / "podman.sock").exists)
            yield Compose(podman, folder)
        finally:
            done.set()
            checker.join()
            api.terminate()
    podman.clear()
    podman("network", "prune", "--force")
    podman("volume", "prune", "--force")
    for image in set(podman("images", "--quiet").split()) - images:
        podman("rmi", image)


def search(port=3200, token=None):
    """The traces of send_trace that are stored."""
    now = int(time.time())
    query = urllib.parse.urlencode({"q": '{resource.service.name = "packaging"}', "limit": 1000, "start": now - 3600, "end": now + 60})
    return {trace["traceID"] for trace in json.loads(get(f"/api/search?{query}", port, token)).get("traces", [])}


def check_stored(traces, port=3200, token=None):
    eventually(lambda: search(port, token) >= set(traces))
    eventually(lambda: all(has_trace(trace, port, token) for trace in traces))


def check_sampling(writer=None, reader=None, admin=None):
    """Sets a policy that keeps only errors, and returns a trace that it has kept. The arguments are tokens."""
    get(f"{SAMPLING}/policies", 3200, admin, {"name": "errors", "type": "status_code", "body": {"status_codes": ["ERROR"]}})

    def decided(**fields):
        trace = send_trace(4318, writer, **fields)
        eventually(lambda: trace in search(3200, reader) or json.loads(get(f"{SAMPLING}/decisions/{trace}", 3200, admin))["decision"] == "drop")
        return trace

    # Everything is stored until the policy has reached the other processes.
    eventually(lambda: decided() not in search(3200, reader))
    kept = decided(status=ERROR)
    assert json.loads(get(f"{SAMPLING}/decisions/{kept}", 3200, admin))["policy"] == "errors"
    return kept


def refusal(attempt):
    with pytest.raises(urllib.error.HTTPError) as raised:
        attempt()
    return raised.value.code


@pytest.mark.usefixtures("image")
def test_three_replicas(compose):
    def promql(query):
        return json.loads(get(f"/api/v1/query?{urllib.parse.urlencode({'query': query})}", 9090))["data"]["result"]

    replicas = {3200: 4318, 3201: 4418, 3202: 4518}
    compose.up("compose", "compose.yaml", "compose.scalable.yaml")
    traces = []
    for port, receiver in replicas.items():
        wait_until_ready(port)
        assert drivers(port) == {"epoll"}
        traces.append(send_trace(receiver))
    for port in replicas:
        check_stored(traces, port)
    eventually(lambda: len(promql('up{job="vivace"} == 1')) == 3)
    eventually(lambda: promql('traces_spanmetrics_calls_total{service!="packaging"} > 0'))

    for command, service, port in [("stop", "vivace", 3200), ("kill", "vivace-1", 3201)]:
        traces.append(send_trace(replicas[port]))
        compose(command, service)
        traces.append(send_trace(replicas[3202]))
        check_stored(traces, 3202)
        compose("start", service)
        check_stored(traces, port)

    traces.append(send_trace())
    compose.down_and_up()
    for port in replicas:
        check_stored(traces, port)


def test_the_cluster(compose):
    compose.up("cluster", "compose.yaml")
    traces = [eventually(send_trace)]
    check_stored(traces)
    traces.append(check_sampling())
    # The distributor does not sample.
    traces.append(send_trace(4418))
    check_stored(traces)

    compose("stop", "live-store-zone-a-0", "live-store-zone-a-1")
    traces.append(send_trace(4418))
    check_stored(traces)
    compose("start", "live-store-zone-a-0", "live-store-zone-a-1")

    # It is undecided, so only Kafka has it.
    compose("stop", "sampler-0", "sampler-1")
    traces.append(send_trace(status=ERROR))
    compose.down_and_up()
    check_stored(traces)


def test_the_gateway(compose):
    def token(name, *scopes):
        command = ["exec", "gateway-0", "/vivace", "gateway"]
        compose(*command, "policy", "create", name, *(f"--scope={scope}" for scope in scopes), "--token-file=/var/tempo/admin.token")
        said = compose(*command, "token", "create", name, "--policy", name, "--token-file=/var/tempo/admin.token")
        (secret,) = (word for word in said.split() if word.startswith("tgw1_"))
        return secret

    compose.up("cluster", "compose.yaml", "compose.gateway.yaml")
    admin = compose("exec", "gateway-0", "cat", "/var/tempo/admin.token").strip()
    eventually(lambda: get("/whoami", 3200, admin))
    writer, reader = token("ingest", "traces:write"), token("read", "traces:read")
    sampling = token("sampling", "adaptive-traces:read", "adaptive-traces:admin")
    traces = [eventually(lambda: send_trace(4318, writer))]
    check_stored(traces, 3200, reader)
    assert refusal(send_trace) == refusal(search) == 401
    assert refusal(lambda: send_trace(4318, reader)) == refusal(lambda: search(3200, writer)) == 403
    with pytest.raises(urllib.error.URLError, match="refused"):
        send_trace(4418)
    traces.append(check_sampling(writer, reader, sampling))

    compose.down_and_up()
    assert compose("exec", "gateway-0", "cat", "/var/tempo/admin.token").strip() == admin
    traces.append(eventually(lambda: send_trace(4318, writer, status=ERROR)))
    check_stored(traces, 3200, reader)
