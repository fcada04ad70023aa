#!/usr/bin/env python3
"""Counts the requests, bytes and memory of polls, lookups and searches in a bucket of very many blocks; see README.md."""

from __future__ import annotations

import argparse
import json
import os
import random
import time
import uuid
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from urllib.parse import urlencode

from bucket import Bucket, Object, Request, content_of
from processes import Cluster, Config, Vivace, merged, start_kafka, wait_for

DAY, MIB, LARGE = 86_400, 1 << 20, "large"
LEASE = "vivace_scheduler_lease.json"
# The blocks stay as they are.
CONFIG = {
    "memory": {"limit": "2GiB"},
    "overrides": {"defaults": {"compaction": {"compaction_disabled": True}}},
    # This bucket is too slow to serve 10,000 bloom filters within the default.
    "querier": {"trace_by_id": {"query_timeout": "5m"}},
}


def polling(seconds: int) -> Config:
    return merged(CONFIG, {"storage": {"trace": {"blocklist_poll": f"{seconds}s"}}})


def real_blocks(binary: str, traces: int) -> tuple[list[dict[str, Object]], str]:
    """Has the binary write two blocks. Returns the objects of each by name, and a trace that only the second has."""
    bucket = Bucket()
    cuts = {key: "1s" for key in ("flush_check_period", "max_trace_idle", "max_block_duration")}
    server = Vivace(binary, "writer", bucket, merged(CONFIG, {"live_store": cuts, "ingest_log": {"embedded": {"partitions": 1}}}))
    server.wait_until_ready()
    sent = [server.send(tenant, traces, tenant) for tenant in ("hay", "needle")]
    assert [status for status, _ in sent] == [200, 200], sent
    wait_for("two blocks", lambda: sum(key.endswith("/meta.json") for key in list(bucket.keys)) == 2)
    server.stop()
    # A sidecar is bound to its block's ID, so copies have none.
    objects = [(key.split("/"), one) for key, one in bucket.objects.items() if key.count("/") == 2]
    kept = [(path, one) for path, one in objects if not path[2].startswith(("sidecar", "meta.fresh"))]
    return [{path[2]: one for path, one in kept if path[0] == tenant} for tenant in ("hay", "needle")], sent[1][1]


def copies(block: dict[str, Object], tenants: Iterable[str], ages: Iterable[float]) -> Iterator[tuple[str, Object]]:
    """The objects of one copy of a block for each tenant and age in seconds."""
    meta, now = json.loads(content_of(block["meta.json"])), time.time()
    del meta["vivace"]

    def text(at: float) -> str:
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(at))

    for tenant, age in zip(tenants, ages):
        own = {"blockID": str(uuid.uuid4()), "tenantID": tenant, "startTime": text(now - age - 60), "endTime": text(now - age)}
        folder = f"{tenant}/{own['blockID']}"
        yield from ((f"{folder}/{name}", one) for name, one in block.items() if name != "meta.json")

        def content(own: dict[str, str] = own) -> bytes:
            return json.dumps({**meta, **own}).encode()

        yield f"{folder}/meta.json", Object(content, block["meta.json"].size, '"meta"', now - age)


def row(name: str, server: Vivace, requests: list[Request], seconds: float) -> None:
    # The documents that every process polls are not part of it.
    def is_polled(key: str) -> bool:
        return key.startswith("vivace_") and not key.startswith("vivace_blocklist")

    requests = [one for one in requests if one.client == server.name and not is_polled(one.key)]
    kinds, size = Counter(one.kind for one in requests), sum(one.size for one in requests)
    counts = " | ".join(f"{kinds[kind]:,}" for kind in ("LIST", "GET", "PUT"))
    print(f"| {name} | {counts} | {size / MIB:,.2f} | {seconds:.2f} | {server.rss() / MIB:,.0f} |", flush=True)


def hold_lease(bucket: Bucket) -> None:
    """For a minute, a server that starts now does no backend work."""
    with bucket.lock:
        bucket.put(LEASE, json.dumps({"holder": "benchmark", "run": uuid.uuid4().hex, "until": ""}).encode())


def poll_ends(server: Vivace) -> Iterator[float]:
    """Yields when each poll has ended. The log is cheaper to ask than the metrics of thousands of tenants."""
    with open(server.log) as log:
        while True:
            line = log.readline()
            if "blocklist poll complete" in line:
                yield float(line.partition("seconds=")[2].split()[0])
            elif not line:
                assert server.process.poll() is None, f"{server.name} has ended"
                time.sleep(0.05)


def queries(binary: str, bucket: Bucket, name: str, wanted: list[tuple[str, str, str]]) -> None:
    """Measures each query on a server that has just started."""
    for number, (title, path, expected) in enumerate(wanted):
        hold_lease(bucket)
        server = Vivace(binary, f"{name}-{number}", bucket, polling(3600))
        next(poll_ends(server))
        server.wait_until_ready()
        began, first = time.time(), len(bucket.requests)
        status, text = server.call(path, LARGE)
        assert status == 200 and expected in text, (status, text[:500])
        row(title, server, bucket.requests[first:], time.time() - began)
        server.stop()


def build_trace_indexes(binary: str, bucket: Bucket, blocks: int) -> int | None:
    """Returns their bytes, or None if the binary builds none."""
    with bucket.lock:
        bucket.delete(LEASE)
    server = Vivace(binary, "indexer", bucket, polling(3600))
    next(poll_ends(server))
    began = time.time()

    def indexes() -> list[str]:
        return [key for key in list(bucket.keys) if key.endswith(".traceindex")]

    def covered() -> int:
        return sum(int(key.removesuffix(".traceindex").rpartition("_")[2]) for key in indexes())

    def last_read() -> float:
        return next((one.time for one in reversed(bucket.requests) if one.key.startswith(LARGE + "/")), began)

    wait_for("trace indexes", lambda: covered() >= blocks or time.time() - last_read() > 70, 1800)
    server.stop()
    return sum(bucket.objects[key].size for key in indexes()) or None


def polls(bucket: Bucket, server: Vivace, titles: list[str | None], add_blocks: Callable[[], None], first: int = 0) -> None:
    """Measures one poll for each title that is not None. New blocks come between any two."""
    for title, seconds in zip(titles, poll_ends(server)):
        last = len(bucket.requests)
        if title:
            row(title, server, bucket.requests[first:last], seconds)
        first = last
        add_blocks()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--blocks", type=int, default=100_000)
    parser.add_argument("--tenants", type=int, default=5_000)
    parser.add_argument("--large", type=int, default=10_000, help="blocks of the largest tenant")
    parser.add_argument("--traces", type=int, default=1_000, help="in a block")
    parser.add_argument("--new", type=int, default=1_000, help="blocks between two polls")
    parser.add_argument("--period", type=int, default=60, help="of polls in the cluster, in seconds")
    parser.add_argument("--only", choices=["queries", "polls", "cluster"], help="one of the three parts")
    parser.add_argument("--kafka-home", default=os.environ.get("VIVACE_TEST_KAFKA"), help="without it the cluster is left out")
    arguments = parser.parse_args()
    binary, bucket = arguments.binary, Bucket()
    (hay, needle), trace = real_blocks(binary, arguments.traces)

    def ages(count: int) -> Iterator[float]:
        return (1800 + 13 * DAY * number / count for number in range(count))

    bucket.load(copies(hay, [LARGE] * (arguments.large - 1), ages(arguments.large)))
    bucket.load(copies(needle, [LARGE], [DAY / 2]))
    print("| What | LIST | GET | PUT | MiB | Seconds | RSS, MiB |\n|---|---|---|---|---|---|---|")

    if arguments.only in (None, "queries"):
        now = int(time.time())
        search = urlencode({"q": '{ name = "needle" }', "start": now - DAY, "end": now, "limit": 20})
        lookup = f"/api/traces/{trace}", "needle"
        queries(binary, bucket, "plain", [("cold lookup, bloom filters", *lookup), ("cold search of a day", f"/api/search?{search}", "traceID")])
        if size := build_trace_indexes(binary, bucket, arguments.large):
            each = size / arguments.large / arguments.traces
            queries(binary, bucket, "indexed", [(f"cold lookup, trace indexes of {each:.2f} bytes a trace", *lookup)])

    others = [f"t{number % (arguments.tenants - 1)}" for number in range(arguments.blocks - arguments.large)]
    bucket.load(copies(hay, others, ages(len(others))))

    def add_blocks() -> None:
        bucket.load(copies(hay, random.choices(others, k=arguments.new), [0] * arguments.new))

    if arguments.only in (None, "polls"):
        hold_lease(bucket)
        server = Vivace(binary, "single", bucket, polling(5))
        polls(bucket, server, ["one process, first poll", "one process, later poll"], add_blocks)
        server.stop()

    if arguments.only in (None, "cluster") and arguments.kafka_home:
        cluster = Cluster(binary, bucket, start_kafka(arguments.kafka_home), 1, polling(arguments.period))
        # The distributor creates the topic.
        cluster.add("distributor")
        cluster.members["distributor-0"].wait_until_ready()
        cluster.add("backend-scheduler")
        scheduler = poll_ends(cluster.members["backend-scheduler-0"])
        # It has two lists.
        next(scheduler), next(scheduler)
        cluster.add("querier")
        polls(bucket, cluster.members["querier-0"], ["querier, first poll", None, "querier, later poll"], add_blocks)


if __name__ == "__main__":
    main()
