"""Starts Vivace and Kafka on loopback, and stops them when the script ends."""

from __future__ import annotations

import atexit
import functools
import itertools
import json
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Mapping
from typing import cast

from bucket import Bucket

Config = Mapping[str, object]

FOLDER = tempfile.mkdtemp(prefix="vivace-requests-")
STARTED: list[subprocess.Popen[bytes]] = []
# Below the ephemeral ports, which any client may take meanwhile.
PORTS = itertools.count(random.randrange(10_000, 30_000))
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))
signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))


@atexit.register
def stop_all() -> None:
    for process in STARTED:
        process.kill()
        process.wait()
    shutil.rmtree(FOLDER)


def launch(name: str, command: list[str]) -> subprocess.Popen[bytes]:
    environment = {key: value for key, value in os.environ.items() if not re.search("^AWS_|^OTEL_|_PROXY$", key.upper())}
    with open(f"{FOLDER}/{name}.log", "a") as log:
        STARTED.append(subprocess.Popen(command, stdout=log, stderr=log, cwd=FOLDER, env=environment))
    return STARTED[-1]


def is_open(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def free_port() -> int:
    while True:
        port = next(PORTS)
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
                return port
            except OSError:
                pass


def wait_for(what: str, is_done: Callable[[], object], seconds: float = 600) -> None:
    deadline = time.time() + seconds
    while not is_done():
        if time.time() > deadline:
            sys.exit(f"timed out waiting for {what}")
        time.sleep(0.2)


def merged(base: Config, more: Config) -> Config:
    both = {key: merged(cast(Config, base[key]), cast(Config, value)) for key, value in more.items() if isinstance(base.get(key), dict)}
    return {**base, **more, **both}


def start_kafka(home: str) -> str:
    """Returns the address of one broker."""
    port, controller = free_port(), free_port()
    settings = {
        "process.roles": "broker,controller",
        "node.id": 1,
        "controller.quorum.voters": f"1@127.0.0.1:{controller}",
        "listeners": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}",
        "controller.listener.names": "CONTROLLER",
        "log.dirs": f"{FOLDER}/kafka",
        "offsets.topic.replication.factor": 1,
        "offsets.topic.num.partitions": 1,
    }
    with open(f"{FOLDER}/kafka.properties", "w") as file:
        file.writelines(f"{key}={value}\n" for key, value in settings.items())
    java = ["java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", f"{os.path.abspath(home)}/libs/*"]
    launch("kafka", java + ["kafka.tools.StorageTool", "format", "-t", "cmVxdWVzdHMtYmVuY2gtMQ", "-c", "kafka.properties"]).wait()
    launch("kafka", java + ["kafka.Kafka", "kafka.properties"])
    wait_for("Kafka", lambda: is_open(port), 120)
    return f"127.0.0.1:{port}"


@functools.cache
def without_result_cache(binary: str) -> Config:
    """Settings with which a repeated query does its work again. Empty for a binary that does not know the key."""
    settings: Config = {"query_frontend": {"result_cache": False}}
    with open(f"{FOLDER}/no-result-cache.yaml", "w") as file:
        json.dump(settings, file)
    verify = [os.path.abspath(binary), f"-config.overlay={file.name}", "-config.verify=true"]
    return settings if subprocess.run(verify, cwd=FOLDER, capture_output=True, check=False).returncode == 0 else {}


class Vivace:
    """One process with one shard. Its name is its access key."""

    def __init__(self, binary: str, name: str, bucket: Bucket, config: Config, grpc_port: int | None = None) -> None:
        self.name, self.port, self.otlp_port, data = name, free_port(), free_port(), f"{FOLDER}/{name}"
        self.log = f"{data}.log"
        listeners = {"http_listen_port": self.port, "grpc_listen_port": grpc_port or free_port()}
        own = {
            "shards": 1,
            "multitenancy_enabled": True,
            "server": {"http_listen_address": "127.0.0.1", "grpc_listen_address": "127.0.0.1", **listeners},
            "distributor": {"receivers": {"otlp": {"protocols": {"http": {"endpoint": f"127.0.0.1:{self.otlp_port}"}}}}},
            "storage": {"trace": {**bucket.config(name), "wal": {"path": f"{data}/wal"}}},
            "live_store": {"wal": {"path": f"{data}/live"}, "shutdown_marker_dir": f"{data}/marker"},
            "block_builder": {"wal": {"path": f"{data}/builder"}},
            "backend_scheduler": {"local_work_path": f"{data}/work"},
            "metrics_generator": {"storage": {"path": f"{data}/generator"}},
        }
        with open(f"{data}.yaml", "w") as file:
            json.dump(merged(merged(own, without_result_cache(binary)), config), file)
        self.process = launch(name, [os.path.abspath(binary), f"-config.file={data}.yaml"])

    def call(self, path: str, tenant: str = "none", body: bytes | None = None, port: int | None = None) -> tuple[int, str]:
        """Returns status and text. The status is 0 if nothing listens."""
        if self.process.poll() is not None:
            with open(self.log) as log:
                sys.exit(f"{self.name} has ended:\n{log.read()[-2000:]}")
        headers = {"X-Scope-OrgID": tenant, "Content-Type": "application/json"}
        request = urllib.request.Request(f"http://127.0.0.1:{port or self.port}{path}", body, headers)
        try:
            with DIRECT.open(request, timeout=300) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as refusal:
            return refusal.code, refusal.read().decode()
        except OSError as failure:
            return 0, str(failure)

    def wait_until_ready(self) -> None:
        wait_for(self.name, lambda: self.call("/ready")[0] == 200)

    def rss(self) -> int:
        with open(f"/proc/{self.process.pid}/status") as status:
            found = re.search(r"VmRSS:\s+(\d+)", status.read())
        assert found, f"{self.name} has ended"
        return int(found[1]) << 10

    def send(self, tenant: str, traces: int, name: str = "GET /cart", padding: int = 0) -> tuple[int, str]:
        """Sends traces of one span, each with `padding` random bytes. Returns the status and one of the IDs."""
        now = time.time_ns()

        def span() -> dict[str, object]:
            return {
                "traceId": os.urandom(16).hex(),
                "spanId": os.urandom(8).hex(),
                "name": name,
                "startTimeUnixNano": str(now - random.randrange(10**8)),
                "endTimeUnixNano": str(now),
                "attributes": [{"key": "padding", "value": {"stringValue": os.urandom(padding).hex()}}],
            }

        spans = [span() for _ in range(traces)]
        resource = {"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]}
        body = json.dumps({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]})
        return self.call("/v1/traces", tenant, body.encode(), self.otlp_port)[0], str(spans[0]["traceId"])

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()


class Cluster:
    """Processes around one Kafka topic. The first one that is added is the seed of the ring."""

    def __init__(self, binary: str, bucket: Bucket, kafka: str, partitions: int, config: Config) -> None:
        self.binary, self.bucket = binary, bucket
        self.members: dict[str, Vivace] = {}
        self.seed, self.grpc_ports = free_port(), {"query-frontend-0": free_port(), "backend-scheduler-0": free_port()}
        frontend, scheduler = (f"127.0.0.1:{port}" for port in self.grpc_ports.values())
        shared = {
            "ingest": {"kafka": {"address": kafka, "topic": "traces", "auto_create_topic_default_partitions": partitions}},
            "querier": {"frontend_worker": {"frontend_address": frontend}},
            "backend_worker": {"backend_scheduler_addr": scheduler},
        }
        self.config = merged(shared, config)

    def add(self, target: str, replicas: int = 1, config: Config | None = None) -> None:
        for name in (f"{target}-{number}" for number in range(replicas)):
            port = free_port() if self.members else self.seed
            address = {"bind_addr": ["127.0.0.1"], "bind_port": port, "advertise_addr": "127.0.0.1", "advertise_port": port}
            own: Config = {
                "target": target,
                "memberlist": {**address, "node_name": name, "join_members": [f"127.0.0.1:{self.seed}"]},
                "live_store": {"ring": {"instance_id": name, "instance_addr": "127.0.0.1"}},
                **{block: {"instance_id": name} for block in ("block_builder", "metrics_generator", "adaptive_traces")},
            }
            own = merged(merged(self.config, own), config or {})
            self.members[name] = Vivace(self.binary, name, self.bucket, own, self.grpc_ports.get(name))
