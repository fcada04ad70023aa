#!/usr/bin/env python3
"""Scores /api/causes on recorded, labelled latency faults; see README.md. Prints a table, and each fault that is not ranked first."""

import argparse
import json
import socket
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request
from pathlib import Path

# By day: the file, and a range without a fault in Unix seconds.
RECORDINGS = {
    "2023-01-30": ("trainticket-2023-01-30.pb.zst", 1675078730, 1675078795),
    "2023-01-29": ("trainticket-2023-01-29.pb.zst", 1674982090, 1674982270),
    "2022-08-23": ("boutique-2022-08-23.pb.zst", 1661273965, 1661274030),
}
# These leave no mark in spans without a status.
FAULTS_IN_CODE = ("return", "exception")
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


def score(binary: Path, data: Path, http: int, otlp: int) -> None:
    labels, misses = json.loads((data / "labels.json").read_text()), []
    print("| recording | latency faults | first | in the first three |\n|---|---|---|---|")
    for day, (file, baseline_start, baseline_end) in RECORDINGS.items():
        subprocess.run([binary, "import", "--quiet", "--server", f"http://127.0.0.1:{otlp}", data / file], check=True, stdout=subprocess.DEVNULL)
        faults = first = three = 0
        for fault in labels[day]:
            window = {"start": fault["start"], "end": fault["end"]}
            # Not all labelled faults have traces.
            if fault["type"] in FAULTS_IN_CODE or len(json.loads(get(http, "/api/search", q="{}", limit=10, **window)).get("traces", [])) < 10:
                continue
            report = json.loads(get(http, "/api/causes", baselineStart=baseline_start, baselineEnd=baseline_end, **window))
            services = [cause["service"] for cause in report["causes"][:3]]
            faults, first, three = faults + 1, first + (fault["service"] in services[:1]), three + (fault["service"] in services)
            if fault["service"] not in services[:1]:
                misses.append(f"{fault['start']} {fault['type']} in {fault['service']}: {report['status']} {services}")
        print(f"| {file.removesuffix('.pb.zst')} | {faults} | {first} | {three} |")
    print("", *misses, sep="\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the vivace binary")
    parser.add_argument("data", type=Path, help="the folder with labels.json and the recordings")
    arguments = parser.parse_args()
    binary, (http, grpc, otlp) = arguments.binary.resolve(), free_ports(3)
    with tempfile.TemporaryDirectory() as name:
        server = start(binary, Path(name), http, grpc, otlp)
        try:
            wait_until_ready(server, http, Path(name))
            score(binary, arguments.data, http, otlp)
        finally:
            server.kill()
            server.wait()


if __name__ == "__main__":
    main()
