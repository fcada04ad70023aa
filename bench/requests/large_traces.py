#!/usr/bin/env python3
"""Measures a trace of a million spans, a long conversation, and a trace of 400 MB among ordinary ones; see README.md."""

from __future__ import annotations

import argparse
import base64
import importlib
import importlib.util
import itertools
import json
import os
import random
import re
import signal
import struct
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
import zlib
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from bucket import Bucket, content_of
from processes import (
    DIRECT,
    FOLDER,
    Cluster,
    Config,
    Vivace,
    merged,
    start_kafka,
    wait_for,
)

MIB, BLOCKS = 1 << 20, Path(FOLDER, "blocks")
# Spans start after this, in Unix nanoseconds.
EPOCH = time.time_ns() - 120 * 10**9
SETTINGS: Config = {
    "overrides": {"defaults": {"global": {"max_bytes_per_trace": 0}, "ingestion": {"max_attribute_bytes": 16 * MIB}}},
    "live_store": {"max_block_duration": "2s", "max_trace_idle": "1s", "flush_check_period": "1s"},
    "block_builder": {"consume_cycle_duration": "10s"},
    "storage": {"trace": {"blocklist_poll": "5s"}},
}


def check(is_true: object, what: str) -> None:
    if not is_true:
        sys.exit(f"FAILED: {what}")


def field(number: int, content: bytes) -> bytes:
    """A length-delimited field of protobuf."""
    head, size = [number << 3 | 2], len(content)
    while size > 127:
        head.append(size & 127 | 128)
        size >>= 7
    return bytes([*head, size]) + content


def attribute(key: str, text: str, number: int = 9) -> bytes:
    return field(number, field(1, key.encode()) + field(2, field(1, text.encode())))


def named(name: str) -> bytes:
    return field(5, name.encode())


def span(trace: bytes, number: int, parent: int, start: int, duration: int, rest: bytes) -> bytes:
    """Times are microseconds. `rest` has the further fields, encoded."""
    ids = b"\x0a\x10" + trace + b"\x12\x08" + span_id(number) + (b"\x22\x08" + span_id(parent) if parent else b"")
    return field(2, ids + struct.pack("<BQBQ", 0x39, EPOCH + start * 1000, 0x41, EPOCH + (start + duration) * 1000) + rest)


def span_id(number: int) -> bytes:
    """Distinct, and as incompressible as a random one."""
    return (number * 0x9E3779B97F4A7C15 % 2**64).to_bytes(8, "big")


def export(service: str, spans: Iterable[bytes]) -> bytes:
    return field(1, field(1, attribute("service.name", service, 1)) + field(2, b"".join(spans)))


class Client:
    def __init__(self, otlp: str, query: str, tenant: str) -> None:
        self.otlp, self.query, self.tenant = otlp, query, tenant
        self.sent = 0

    def call(self, url: str, body: bytes | None = None) -> bytes:
        """Retries after 429 and 503, for up to two minutes."""
        headers = {"X-Scope-OrgID": self.tenant, **({"Content-Type": "application/x-protobuf"} if body else {})}
        deadline = time.time() + 120
        while True:
            try:
                with DIRECT.open(urllib.request.Request(url, body, headers), timeout=600) as response:
                    return bytes(response.read())
            except urllib.error.HTTPError as refusal:
                why = f"{url[:100]}: {refusal.code} {refusal.read()[:300].decode(errors='replace')}"
                check(refusal.code in (429, 503) and time.time() < deadline, why)
                if not body:
                    print(f"retrying {why}", file=sys.stderr)
                time.sleep(1)

    def send(self, body: bytes) -> None:
        answer = self.call(f"{self.otlp}/v1/traces", body)
        check(len(answer) <= 2, f"spans were rejected: {answer!r}")
        self.sent += 1

    def get(self, trace: bytes, route: str, **parameters: object) -> Any:
        answer = json.loads(self.call(f"{self.query}/api/v2/traces/{trace.hex()}{route}?{urllib.parse.urlencode(parameters)}"))
        check(answer.get("status") != "PARTIAL", f"a partial answer: {answer.get('message')}")
        return answer

    def timed(self, trace: bytes, route: str, **parameters: object) -> tuple[Any, str]:
        began = time.perf_counter()
        return self.get(trace, route, **parameters), f"{(time.perf_counter() - began) * 1000:,.0f} ms"

    def lookup(self, trace: bytes, **parameters: object) -> list[Any]:
        resources = self.get(trace, "", **parameters).get("trace", {}).get("resourceSpans", [])
        return [one for resource in resources for scope in resource["scopeSpans"] for one in scope["spans"]]

    def pages(self, trace: bytes, **parameters: object) -> Iterator[Any]:
        while True:
            page = self.get(trace, "/spans", **parameters)
            yield from page["spans"]
            if "nextCursor" not in page:
                return
            parameters["cursor"] = page["nextCursor"]


def start(arguments: argparse.Namespace, tenant: str, config: Config) -> tuple[Vivace, Client]:
    """A single process, whose bucket is a folder. Started again, it has the same data."""
    local = {"shards": arguments.shards, "storage": {"trace": {"backend": "local", "local": {"path": str(BLOCKS)}}}}
    limit = {"memory": {"limit": arguments.memory}} if arguments.memory else {}
    server = Vivace(arguments.binary, tenant, Bucket(), merged(merged(SETTINGS, {**local, **limit}), config))
    server.wait_until_ready()
    return server, Client(f"http://127.0.0.1:{server.otlp_port}", f"http://127.0.0.1:{server.port}", tenant)


def wait_for_blocks(server: Vivace, client: Client) -> None:
    def is_flushed() -> bool:
        metrics = server.call("/metrics")[1]
        samples = (r"end_offset{.*}", r'committed_offset{.*group="live-store".*}')
        ends, commits = (sum(map(float, re.findall(rf"vivace_ingest_log_{sample} (\S+)", metrics))) for sample in samples)
        # Each request is at least one record. The gauges lag.
        return commits == ends >= client.sent and not any(BLOCKS.glob("*/*/meta.fresh.json"))

    wait_for("blocks", is_flushed)


def blocks_of(tenant: str) -> list[Path]:
    return [meta.parent for meta in BLOCKS.glob(f"{tenant}/*/meta.json")]


def peak(server: Vivace) -> int:
    return int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{server.process.pid}/status").read_text())[0]) << 10


def row(what: str, result: str) -> None:
    print(f"| {what} | {result} |", flush=True)


def job_spans(trace: bytes, count: int) -> Iterator[bytes]:
    """Batches of 999 calls. The last call fails, and the root comes last."""
    calls = [named(name) + attribute("db.system", "postgresql") for name in ("SELECT item", "UPDATE item", "INSERT audit")]
    for number in range(2, count + 1):
        batch = number - (number - 2) % 1000
        if number == batch:
            yield span(trace, number, 1, number * 50, 50_000, named("batch"))
        else:
            status = field(15, b"\x18\x02") if number == count else b""
            yield span(trace, number, batch, number * 50, 10 + number * 7919 % 39, calls[number % 3] + status)
    yield span(trace, 1, 0, 0, count * 50 + 50_100, named("nightly import"))


def job(arguments: argparse.Namespace) -> None:
    config = {"multitenancy_enabled": False, "overrides": {"defaults": {"compaction": {"compaction_disabled": True}}}}
    (server, client), trace = start(arguments, "job", config), os.urandom(16)
    spans = job_spans(trace, arguments.spans)
    for _ in range(arguments.blocks):
        client.send(export("importer", itertools.islice(spans, -(-arguments.spans // arguments.blocks))))
        wait_for_blocks(server, client)
    server.stop()
    server, client = start(arguments, "job", config)
    before = server.rss()
    summary, took = client.timed(trace, "/summary")
    check((summary["spanCount"], summary["errorCount"]) == (arguments.spans, 1), f"the summary: {str(summary)[:300]}")
    what = f"{arguments.spans:,} spans in {len(blocks_of('single-tenant'))} blocks"
    row(f"{what}: summary, after a restart", f"{took}; peak RSS {(peak(server) - before) / MIB:.0f} MiB above the idle {before / MIB:.0f}")
    row("summary again", client.timed(trace, "/summary")[1])
    first, took = client.timed(trace, "/children", parent=span_id(2).hex(), fold=0)
    row("a first page of children", took)
    row("a further page", client.timed(trace, "/children", parent=span_id(2).hex(), fold=0, cursor=first["nextCursor"])[1])
    row("details of the failed span", client.timed(trace, "/spans", span=summary["errorSpans"][0]["ref"])[1])
    server.stop()
    if arguments.keep:
        server, client = start(arguments, "job", config)
        print(f"Restarted at {client.query} with the trace {trace.hex()}, until this script is stopped", flush=True)
        signal.pause()


def prose(size: int, count: int) -> list[str]:
    """Texts of sentences from 20,000 invented words, whose frequencies follow Zipf's law."""
    chance = random.Random(1)
    syllables = [start + vowel + end for start in ["", "th", "st", "pr", *"bcdfghlmnprstvw"] for vowel in "aeiou" for end in ["", "", *"nrstl"]]
    words = ["".join(chance.choices(syllables, k=1 + (rank > 100) + (rank > 2000))) for rank in range(20_000)]
    weights = list(itertools.accumulate(1 / rank for rank in range(1, len(words) + 1)))

    def sentence() -> str:
        return " ".join(chance.choices(words, cum_weights=weights, k=chance.randint(8, 24))).capitalize() + ". "

    return ["".join(sentence() for _ in range(size // 30))[:size] for _ in range(count)]


def conversation(arguments: argparse.Namespace) -> None:
    (server, client), trace = start(arguments, "conversation", {}), os.urandom(16)
    roles = itertools.cycle(["user", "assistant"])
    messages = [json.dumps({"role": next(roles), "parts": [{"type": "text", "content": text}]}) for text in prose(4000, arguments.turns)]
    prompts = {span_id(turn + 2): f"[{','.join(messages[: turn + 1])}]" for turn in range(arguments.turns)}
    for turn, prompt in enumerate(prompts.values()):
        rest = named("chat large") + attribute("gen_ai.request.model", "large") + attribute("gen_ai.input.messages", prompt)
        client.send(export("agent", [span(trace, turn + 2, 1, turn * 1000, 900, rest)]))
    client.send(export("agent", [span(trace, 1, 0, 0, arguments.turns * 1000, named("conversation"))]))
    wait_for_blocks(server, client)
    sent, blocks = sum(map(len, prompts.values())), blocks_of("conversation")
    stored = sum(file.stat().st_size for block in blocks for file in block.iterdir())
    row(f"{arguments.turns} turns, {sent / 1e6:.1f} MB: all objects of its {len(blocks)} blocks", f"{stored / 1e6:.2f} MB, 1/{sent / stored:.1f}")
    began = time.perf_counter()
    found = {
        base64.b64decode(one["spanId"]): pair["value"]["stringValue"]
        for one in client.lookup(trace)
        for pair in one.get("attributes", [])
        if pair["key"] == "gen_ai.input.messages"
    }
    check(found == prompts, "the prompts of the lookup differ")
    row("lookup by ID", f"byte for byte, {time.perf_counter() - began:.1f} s with the client's parsing; peak RSS {peak(server) / MIB:.0f} MiB")
    row("summary", client.timed(trace, "/summary")[1])
    last = span_id(arguments.turns + 1)
    value, took = client.timed(trace, "/spans", span=last.hex(), attribute="gen_ai.input.messages", length=2 * MIB)
    check(value["value"] == prompts[last][: 2 * MIB], "the last prompt differs")
    row("the last prompt as a byte range", f"byte for byte, {took}")
    server.stop()


def start_cluster(arguments: argparse.Namespace, bucket: Bucket) -> tuple[list[Vivace], Client]:
    limit = {"memory": {"limit": arguments.memory}} if arguments.memory else {}
    cluster = Cluster(arguments.binary, bucket, start_kafka(arguments.kafka_home), 1, merged(SETTINGS, limit))
    for target in ("live-store", "block-builder", "query-frontend", "querier", "backend-scheduler", "backend-worker", "distributor"):
        cluster.add(target)
    for member in cluster.members.values():
        member.wait_until_ready()
    otlp, query = cluster.members["distributor-0"].otlp_port, cluster.members["query-frontend-0"].port
    return list(cluster.members.values()), Client(f"http://127.0.0.1:{otlp}", f"http://127.0.0.1:{query}", "huge")


def read_with_pyarrow(files: list[bytes], traces: list[bytes]) -> str:
    if not files or not importlib.util.find_spec("pyarrow"):
        return "not tried"
    arrow, parquet = map(importlib.import_module, ["pyarrow", "pyarrow.parquet"])
    found = set()
    for content in files:
        file = parquet.ParquetFile(arrow.BufferReader(content))
        for group in range(file.num_row_groups):
            found.update(file.read_row_group(group)["TraceID"].to_pylist())
    check(found.issuperset(traces), "pyarrow misses traces")
    return f"all columns of {len(files)} blocks; each trace is there"


def huge(arguments: argparse.Namespace) -> None:
    bucket, trace = Bucket(), os.urandom(16)
    servers: list[Vivace] = []
    if arguments.otlp:
        client = Client(arguments.otlp, arguments.query, arguments.tenant)
    elif arguments.kafka_home:
        servers, client = start_cluster(arguments, bucket)
    else:
        server, client = start(arguments, "huge", {})
        servers = [server]
    sums: dict[str, int] = {}
    neighbors: list[bytes] = []

    def send_neighbors(count: int) -> None:
        neighbors.extend(os.urandom(16) for _ in range(count))
        spans = (span(one, number, number - 1, number, 100, named("GET /cart")) for one in neighbors[-count:] for number in (1, 2, 3))
        client.send(export("shop", spans))

    def part(number: int) -> bytes:
        text = os.urandom(arguments.span_bytes // 2).hex()
        sums[span_id(number).hex()] = zlib.crc32(text.encode())
        return span(trace, number, int(number > 1), number, 100, named("step") + attribute("payload", text))

    parts = map(part, range(arguments.megabytes * 10**6 // arguments.span_bytes, 0, -1))
    while batch := list(itertools.islice(parts, max(1, 2 * MIB // arguments.span_bytes))):
        client.send(export("agent", batch))
        send_neighbors(2)
    send_neighbors(50)
    wait_for("the last traces to be in blocks", lambda: all(client.lookup(one, mode="blocks") for one in neighbors[-50:]), 900)
    time.sleep(arguments.settle)

    began = time.perf_counter()
    spans = client.pages(trace, limit=1000, maxValueBytes=0, maxBytes=32 * MIB)
    found = [(one["spanId"], zlib.crc32(one["attributes"][0]["value"]["stringValue"].encode())) for one in spans]
    check(sorted(found) == sorted(sums.items()), f"{len(found)} spans came back of {len(sums)}, or they differ")
    row(f"a trace of {arguments.megabytes} MB in pages", f"each of {len(sums):,} spans once and unchanged, {time.perf_counter() - began:.1f} s")
    began = time.perf_counter()
    check(all(len(client.lookup(one, mode="blocks")) == 3 for one in neighbors), "a neighbor is not whole")
    row(f"its {len(neighbors)} neighbors, from blocks", f"whole, {(time.perf_counter() - began) * 1000 / len(neighbors):.0f} ms each")
    for server in servers:
        row(f"peak RSS of {server.name}", f"{peak(server) / MIB:.0f} MiB")
        server.stop()
    files = [(block / "data.parquet").read_bytes() for block in blocks_of("huge")]
    blocks = {key.rpartition("/")[0] for key in bucket.keys if key.endswith(("/meta.json", "/meta.fresh.json"))}
    files += [content_of(bucket.objects[f"{block}/data.parquet"]) for block in blocks]
    row("pyarrow", read_with_pyarrow(files, [trace, *neighbors]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("binary")
    parser.add_argument("--only", choices=["job", "conversation", "huge"])
    parser.add_argument("--shards", type=int, default=2, help="of a single process")
    parser.add_argument("--memory", help="memory.limit of each process, such as 2GiB")
    parser.add_argument("--spans", type=int, default=1_000_000, help="job: its spans")
    parser.add_argument("--blocks", type=int, default=20, help="job: its blocks")
    parser.add_argument("--keep", action="store_true", help="job: leave a server running")
    parser.add_argument("--turns", type=int, default=200, help="conversation: its messages of 4 KB")
    parser.add_argument("--megabytes", type=int, default=400, help="huge: its size")
    parser.add_argument("--span-bytes", type=int, default=100_000, help="huge: the size of a span's value")
    parser.add_argument("--settle", type=int, default=90, help="huge: seconds for compaction before it is read")
    parser.add_argument("--kafka-home", help="huge: start a cluster with this Kafka")
    parser.add_argument("--otlp", help="huge: send to this running OTLP/HTTP receiver, such as http://127.0.0.1:4318")
    parser.add_argument("--query", default="http://127.0.0.1:3200", help="huge: the query API that belongs to --otlp")
    parser.add_argument("--tenant", default="huge", help="huge: the tenant for --otlp")
    arguments = parser.parse_args()
    print("| Measurement | Result |\n|---|---|")
    for measure in (conversation, huge, job):
        if arguments.only in (None, measure.__name__):
            measure(arguments)


if __name__ == "__main__":
    main()
