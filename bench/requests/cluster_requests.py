#!/usr/bin/env python3
"""Counts the requests of a cluster to its bucket, by type, and prints them for a day; see README.md."""

import argparse
import os
import re
import time
from collections import defaultdict
from functools import partial

from bucket import PRICES, Bucket, Request
from processes import FOLDER, Cluster, Vivace, free_port, start_kafka, wait_for

DAY, PERIOD = 86_400, 300
# As in values-distributed.yaml, without the replicas that make no requests.
REPLICAS = {"query-frontend": 2, "querier": 5, "backend-scheduler": 1, "backend-worker": 2, "compactor": 5, "sampler-gateway": 3, "sampler": 3, "distributor": 1}
COMMITS, TENANTS = "commits of the log", "tenants"
# What a request is for, by its key. True: its pace follows the poll period or the cycle.
SUBJECTS = [
    (r"$", TENANTS, True),
    (r"vivace=[0-9a-f]+=$", COMMITS, False),
    (r"vivace=", "commits of a partition", True),
    (r"vivace_blocklist", "shared listing", True),
    (r"[^/]+/([0-9a-f]{1,2})?$", "blocks of a tenant", True),
    (r"[^/]+/index\.", "tenant indexes", True),
    (r"[^/]+/[^/]+/meta\.", "metas", True),
    (r"[^/]+/", "other objects of blocks", True),
]


def subject(request: Request) -> tuple[str, bool]:
    for pattern, name, is_paced in SUBJECTS:
        if re.match(pattern, request.key):
            return name, is_paced
    # The scheduler writes its objects for each job.
    return re.sub(r"\d+", "N", request.key), request.kind == "PUT"


def report(title: str, requests: list[Request], seconds: float, speedup: int) -> None:
    a_day: defaultdict[tuple[str, str], float] = defaultdict(float)
    commit_readers = {one.client for one in requests if subject(one)[0] == COMMITS}
    for request in requests:
        name, is_paced = subject(request)
        a_day[request.kind, name] += DAY / seconds / (speedup if is_paced else 1)
        # A poll lists the tenants and the commits once each. The other listings of commits come by the clock.
        if name == TENANTS and request.client in commit_readers:
            a_day["LIST", COMMITS] -= DAY / seconds * (1 - 1 / speedup)

    def dollars(row: tuple[str, str]) -> float:
        return a_day[row] * PRICES[row[0]]

    print(f"{title}, from {len(requests):,} requests in {seconds:.0f} s\n\n| Type | Of | A day | Dollars |\n|---|---|---|---|")
    for row in sorted(a_day, key=dollars, reverse=True):
        print(f"| {row[0]} | {row[1]} | {a_day[row]:,.0f} | {dollars(row):.3f} |")
    for kind, price in PRICES.items():
        count = sum(count for row, count in a_day.items() if row[0] == kind)
        print(f"| {kind} | all | {count:,.0f} | {count * price:.3f} |")
    print(f"| all | all | {sum(a_day.values()):,.0f} | {sum(map(dollars, a_day)):.3f} |")


def is_listening(member: Vivace) -> bool:
    return member.call("/ready")[0] != 0


def start(arguments: argparse.Namespace, bucket: Bucket, partitions: int, period: int) -> Cluster:
    config = {
        "storage": {"trace": {"blocklist_poll": f"{period}s"}},
        "block_builder": {"consume_cycle_duration": f"{period}s"},
        "adaptive_traces": {"partitions": 3, "replicas": 3},
    }
    cluster = Cluster(arguments.binary, bucket, start_kafka(arguments.kafka_home), partitions, config)
    for target, replicas in {"live-store": partitions, "block-builder": partitions, **REPLICAS}.items():
        cluster.add(target, replicas)
    for member in cluster.members.values():
        member.wait_until_ready()
    # Gateways only poll their tokens here, so the other processes need not know of them.
    with open(f"{FOLDER}/cluster.key", "w") as key:
        key.write(os.urandom(32).hex())
    nowhere = {"grpc_address": f"127.0.0.1:{free_port()}", "http_address": f"127.0.0.1:{free_port()}"}
    upstreams = {"sampler_gateway": nowhere, "query_frontend": nowhere}
    cluster.add("gateway", 3, {"gateway": {"enabled": True, "cluster_key_file": key.name, "upstreams": upstreams}})
    for member in cluster.members.values():
        wait_for(member.name, partial(is_listening, member))
    return cluster


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("load", choices=["idle", "busy"], help="3 partitions without spans, or 10 with 50 tenants")
    parser.add_argument("--kafka-home", default=os.environ.get("VIVACE_TEST_KAFKA"), required="VIVACE_TEST_KAFKA" not in os.environ)
    parser.add_argument("--speedup", type=int, default=5, help="polls and sections come so many times as often")
    parser.add_argument("--periods", type=int, default=4, help="poll periods that are counted")
    parser.add_argument("--block-kib", type=int, default=16, help="about the size of a new block")
    arguments = parser.parse_args()
    is_busy, period, bucket = arguments.load == "busy", PERIOD // arguments.speedup, Bucket()
    partitions, tenants = (10, 50) if is_busy else (3, 0)
    cluster = start(arguments, bucket, partitions, period)
    distributor = cluster.members["distributor-0"]
    if is_busy:
        wait_for("active partitions", lambda: distributor.send("t0", 1)[0] == 200)
        time.sleep(15)

    def send(tenant: str, padding: int) -> None:
        # Retries as an OTLP client does: on a small machine a write to Kafka can time out.
        wait_for("the distributor", lambda: distributor.send(tenant, 8 * partitions, padding=padding)[0] == 200)

    def run(periods: int) -> None:
        # In each of four rounds a period, a tenant sends 8 traces for each partition.
        for _ in range(4 * periods):
            due = time.time() + period / 4
            for tenant in range(tenants):
                send(f"t{tenant}", padding=min(arguments.block_kib * 32, 1000))
                for _ in range(arguments.block_kib // 32):
                    send(f"t{tenant}", padding=1000)
            time.sleep(max(0, due - time.time()))

    # Until blocks are published and compacted, and polls have found their pace.
    run(max(2, 240 // period) if is_busy else 2)
    began, first = time.time(), len(bucket.requests)
    run(arguments.periods)
    report(f"{arguments.load}: {len(cluster.members)} processes", bucket.requests[first:], time.time() - began, arguments.speedup)


if __name__ == "__main__":
    main()
