"""Runs a Vivace process that keeps old traces."""

import contextlib
import json
import socket
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request
from collections.abc import Iterator
from pathlib import Path

HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def free_ports(count: int) -> list[int]:
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [one.getsockname()[1] for one in sockets]
    for one in sockets:
        one.close()
    return ports


def get(port: int, path: str, **parameters: object) -> bytes:
    with HTTP.open(f"http://127.0.0.1:{port}{path}?{urllib.parse.urlencode(parameters)}", timeout=60) as response:
        return bytes(response.read())


def start(binary: Path, folder: Path, http: int, grpc: int, otlp: int) -> subprocess.Popen[bytes]:
    config = {
        "server": {"http_listen_address": "127.0.0.1", "http_listen_port": http, "grpc_listen_address": "127.0.0.1", "grpc_listen_port": grpc},
        "distributor": {"receivers": {"otlp": {"protocols": {"http": {"endpoint": f"127.0.0.1:{otlp}"}}}}},
        "storage": {"trace": {"backend": "local", "local": {"path": f"{folder}/blocks"}, "wal": {"path": f"{folder}/wal"}}},
        "live_store": {"wal": {"path": f"{folder}/live"}, "shutdown_marker_dir": f"{folder}/marker"},
        "backend_scheduler": {"local_work_path": f"{folder}/scheduler"},
        "overrides": {"defaults": {"compaction": {"block_retention": "876000h"}, "ingestion": {"max_traces_per_user": 0}}},
    }
    (folder / "config.yaml").write_text(json.dumps(config))
    with open(folder / "log", "w") as log:
        return subprocess.Popen([binary, f"-config.file={folder}/config.yaml"], cwd=folder, stdout=log, stderr=log)


def wait_until_ready(server: subprocess.Popen[bytes], http: int, folder: Path) -> bytes:
    deadline = time.monotonic() + 60
    while server.poll() is None and time.monotonic() < deadline:
        try:
            return get(http, "/ready")
        except OSError:
            time.sleep(0.2)
    raise SystemExit(f"the server did not become ready:\n{(folder / 'log').read_text()[-2000:]}")


@contextlib.contextmanager
def running(binary: Path) -> Iterator[tuple[int, int]]:
    """Yields the ports of the query API and of OTLP over HTTP."""
    http, grpc, otlp = free_ports(3)
    with tempfile.TemporaryDirectory() as name:
        server = start(binary.resolve(), Path(name), http, grpc, otlp)
        try:
            wait_until_ready(server, http, Path(name))
            yield http, otlp
        finally:
            server.kill()
            server.wait()
