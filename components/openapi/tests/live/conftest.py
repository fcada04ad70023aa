"""The servers: the demo, and a process with the gateway, both path prefixes and every optional route."""

import os
import re
import socket
import subprocess
import time
from contextlib import ExitStack, contextmanager

import httpx
import pytest
from description import SOURCE, Api

VIVACE = os.environ["VIVACE_BIN"]
SCOPES = SOURCE["components"]["schemas"]["Scope"]["enum"]
CONFIG = """
multitenancy_enabled: true
http_api_prefix: /tempo
server: {http_listen_address: 127.0.0.1, http_listen_port: %d, grpc_listen_address: 127.0.0.1, grpc_listen_port: %d, http_path_prefix: /outer}
distributor:
  receivers: {otlp: {protocols: {http: {endpoint: "127.0.0.1:%d"}}}}
  usage: {cost_attribution: {enabled: true}}
storage: {trace: {backend: local, wal: {path: wal}, local: {path: blocks}}}
gateway: {enabled: true, store: {cache_path: gateway}}
query_frontend: {query_end_cutoff: 0s, mcp_server: {enabled: true}, trace_by_id: {span_pruning_enabled: true}}
backend_worker: {ring: {kvstore: {store: inmemory}}}
overrides:
  defaults: {ingestion: {rate_strategy: global}}
  user_configurable_overrides: {enabled: true, client: {backend: local, local: {path: overrides}}}
"""


def eventually(attempt):
    """The first result that is true, within two minutes."""
    deadline = time.monotonic() + 120
    while not (result := attempt()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.1)
    return result


@contextmanager
def running(folder, arguments, is_ready):
    log = folder / "log.txt"
    with log.open("w") as file:
        process = subprocess.Popen([VIVACE, *arguments], cwd=folder, stdout=file, stderr=file)
    try:
        eventually(lambda: process.poll() is not None or is_ready(log.read_text()))
        assert process.poll() is None, log.read_text()
        yield log.read_text()
    finally:
        process.terminate()
        try:
            process.wait(30)
        finally:
            process.kill()


@pytest.fixture(scope="session")
def demo(tmp_path_factory):
    arguments = ["demo", "--free-ports", "--seed", "1"]
    with running(tmp_path_factory.mktemp("demo"), arguments, lambda log: "Ctrl-C" in log) as log:
        api = Api(*(re.search(rf"{label} +(http://\S+)", log)[1] for label in ("query API", "OTLP/HTTP")))
        api.load_description()
        yield api


@pytest.fixture(scope="session")
def guarded(tmp_path_factory):
    """Its token has every scope, in the tenant `shop`."""
    folder = tmp_path_factory.mktemp("guarded")
    with ExitStack() as stack:
        ports = [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(3)]
    (folder / "vivace.yaml").write_text(CONFIG % tuple(ports))
    file = "-config.file=vivace.yaml"
    admin = subprocess.check_output([VIVACE, "gateway", "init", file], cwd=folder, text=True).strip()
    api = Api(f"http://127.0.0.1:{ports[0]}", f"http://127.0.0.1:{ports[2]}", admin)

    def is_ready(_log):
        try:
            return api.http.get(f"{api.url}/outer/ready").is_success
        except httpx.TransportError:
            return False

    with running(folder, [file], is_ready):
        # The description needs the scope `operator`, so these two requests can't take their paths from it.
        def create(resource, body):
            response = api.http.post(f"{api.url}/outer/admin/api/v3/{resource}", json=body, headers=api.credential(admin))
            return response.raise_for_status().json()

        create("accesspolicies", {"name": "all", "scopes": SCOPES, "realms": [{"tenant": "shop"}]})
        api.token = create("tokens", {"name": "all", "access_policy": "all"})["token"]
        api.load_description("/outer")
        yield api
