#!/usr/bin/env python3
"""Defines the dashboards, and writes them to dashboards/, or to the folder given as argument."""

import json
import re
import sys
from pathlib import Path

from model import MARKER, Dashboard, Panel, Query

PROCESS = "job, instance"
REQUESTS = "tempo_request_duration_seconds"
WRITES = 'route=~"v1_traces|zipkin_spans|jaeger_thrift_http|.*TraceService/Export|.*CollectorService/PostSpans"'
READS = 'route=~".*api_(v[23]_)?(traces|search|metrics).*|/tempopb.StreamingQuerier/.*", route!~"querier_.*"'
# A forwarded request is counted by the gateway and by the component behind it. These tell the two apart.
SAME = "on (cluster, namespace, job, instance)"
AT_FRONTENDS = f" and {SAME} tempo_query_frontend_connected_clients{{}}"
AT_RECEIVERS = f" and {SAME} tempo_distributor_ingress_bytes_total{{}} > 0"
AT_GATEWAYS = f" and {SAME} gw_snapshot_age_seconds{{}}"


def selector(metric: str) -> str:
    return metric if "{" in metric else metric + "{}"


def legend(by: str, prefix: str = "") -> str:
    return " ".join([prefix, *(f"{{{{{label}}}}}" for label in by.split(", ") if label)]).strip()


def gauge(metric: str, by: str = "", name: str = "", how: str = "sum") -> Query:
    return Query(f"{how}{f' by ({by}) ' if by else ''}({selector(metric)})", legend(by, name))


def rate(metric: str, by: str = "", name: str = "", where: str = "") -> Query:
    return gauge(f"rate({selector(metric)}[]){where}", by, name)


def ratio(part: Query, whole: Query) -> Query:
    return Query(f"({part.expr}) / ({whole.expr} > 0)", part.legend)


def top(query: Query) -> Query:
    return Query(f"topk(10, {query.expr})", query.legend)


def or_zero(query: Query) -> Query:
    """For series that appear with their first event: 0 until then, but no data if nothing is scraped."""
    zero = f"0 * count({MARKER}{{}})"
    for label in re.findall(r"\{\{(\w+)", query.legend)[:1]:
        zero = f'label_replace({zero}, "{label}", "none", "", "")'
    return Query(f"{query.expr} or on () {zero}", query.legend)


def quantile(share: float, histogram: str, by: str = "", matchers: str = "", where: str = "") -> Query:
    buckets = rate(f"{histogram}_bucket{{{matchers}}}", f"{by}, le" if by else "le", where=where)
    return Query(f"histogram_quantile({share}, {buckets.expr})", legend(by, f"p{share * 100:g}"))


def latency(histogram: str, matchers: str = "", where: str = "") -> list[Query]:
    return [quantile(share, histogram, "", matchers, where) for share in (0.5, 0.99)]


def once(metric: str, by: str, name: str = "") -> Query:
    """For gauges of a tenant that several processes export alike."""
    return gauge(f"max by (cluster, namespace, tenant) ({selector(metric)})", by, name)


def lag(groups: str, by: str = "partition", match: str = "=~") -> Query:
    return gauge(f'tempo_ingest_group_partition_lag_seconds{{group{match}"{groups}"}}', by, how="max")


def requests(routes: str, by: str, where: str) -> Query:
    return rate(f"{REQUESTS}_count{{{routes}}}", by, where=where)


def alerts(severity: str) -> Query:
    return or_zero(gauge(f'ALERTS{{alertname=~"Vivace.*", alertstate="firing", severity="{severity}"}}'))


ACCEPTED = rate("tempo_receiver_accepted_spans", name="accepted")
REFUSED = rate("tempo_receiver_refused_spans", name="refused")
BUCKET_SIZE = 'tempodb_backend_bytes_total{status="live"}'
SPANS = Panel("Spans", "cps", "Refused spans were answered with an error or a partial success. Clients retry most of them.", [ACCEPTED, REFUSED])
WRITE_LATENCY = Panel("Write latency", "s", "From the request to the acknowledgement, when its spans are durable.", latency(REQUESTS, WRITES, AT_RECEIVERS))
QUERIES = Panel("Queries by status", "reqps", "At the query frontends. For streaming queries, error includes invalid queries.", [requests(READS, "status_code", AT_FRONTENDS)], stacked=True)
QUERY_LATENCY = Panel("Query latency", "s", "At the query frontends, for all kinds of queries.", latency(REQUESTS, READS, AT_FRONTENDS))
NOT_IN_BLOCKS = Panel(
    "Records not in blocks", "short", "By partition. A sawtooth is normal; a line that only rises is a stuck partition.",
    [Query(
        "clamp_min(max by (cluster, namespace, partition) (vivace_ingest_log_end_offset{})"
        ' - max by (cluster, namespace, partition) (vivace_ingest_log_committed_offset{group=~"live-store|block-builder"}), 0)',
        legend("cluster, namespace, partition"),
    )],
)
MEMORY = Panel(
    "Memory budget used", "percentunit", "The fullest processes. A process refuses queries from 75% of its budget, and writes from 80%.",
    [top(ratio(gauge("vivace_memory_used_bytes", PROCESS), gauge(MARKER, PROCESS)))], limit=0.75,
)

OVERVIEW = Dashboard("Overview", "Whether spans are accepted, stored and returned.", {
    "Now": [
        Panel("Critical alerts", "none", "Firing alerts of Vivace's rules. Always 0 if the rules are not loaded.", [alerts("critical")], stat=True, limit=1),
        Panel("Warnings", "none", "Firing alerts of Vivace's rules. Always 0 if the rules are not loaded.", [alerts("warning")], stat=True, limit=1),
        Panel("Processes down", "none", "Targets that cannot be scraped.", [gauge("1 - up{}")], stat=True, limit=1),
        Panel("Accepted spans", "cps", "Before tail sampling.", [ACCEPTED], stat=True),
        Panel("Queries", "reqps", "Completed and canceled queries.", [rate("tempo_query_frontend_queries_total")], stat=True),
        Panel("Stored", "bytes", "Size of the blocks that are not marked for deletion.", [or_zero(once(BUCKET_SIZE, ""))], stat=True),
    ],
    "Service": [SPANS, WRITE_LATENCY, NOT_IN_BLOCKS, QUERIES, QUERY_LATENCY, MEMORY],
    "Health": [
        Panel("Firing alerts", "none", "Each has a runbook in docs/operate/troubleshooting.md.", [or_zero(gauge('ALERTS{alertname=~"Vivace.*", alertstate="firing"}', "alertname"))], stacked=True),
        Panel("Lost records", "cps", "Records that were deleted from Kafka before they were stored, or are corrupt. Anything above 0 needs attention.", [
            or_zero(rate('vivace_kafka_records_lost_total{consumer=~"block-builder|sampler"}', name="deleted from Kafka")),
            rate("vivace_ingest_log_corrupt_records_total", name="corrupt on disk"),
            rate("vivace_block_builder_undecodable_records_total", name="undecodable"),
        ]),
        Panel("Processes by release", "none", "Two releases during a rolling upgrade.", [gauge("tempo_build_info", "branch, revision")], stacked=True),
    ],
})

WRITE_PATH = Dashboard("Writes", "From the receivers through the ingest log to blocks and generated metrics.", {
    "Receivers": [
        SPANS,
        Panel("Requests by status", "reqps", "429 is a rate limit or backpressure, and 503 an unavailable ingest log. gRPC has success and error.", [requests(WRITES, "status_code", AT_RECEIVERS)], stacked=True),
        WRITE_LATENCY,
        Panel("Spans by tenant", "cps", "The ten largest tenants, after the rate limit.", [top(rate("tempo_distributor_spans_received_total", "tenant"))]),
        Panel("Bytes by tenant", "Bps", "Before the rate limit. Compare with ingestion.rate_limit_bytes.", [top(rate("tempo_distributor_ingress_bytes_total", "tenant"))]),
        Panel("Discarded spans", "cps", "By tenant and limit. In a cluster, each zone of live stores counts its own.", [or_zero(top(Query(rate("tempo_discarded_spans_total", "tenant, reason").expr + " > 0", legend("tenant, reason"))))]),
    ],
    "Jaeger, Zipkin and Kafka receivers (if enabled)": [
        Panel("Spans by receiver", "cps", "Accepted spans, by receiver and transport.", [rate("tempo_receiver_accepted_spans", "receiver, transport")], stacked=True),
        Panel("Malformed requests", "reqps", "Jaeger and Zipkin requests that could not be decoded.", [or_zero(rate("vivace_receiver_malformed_requests_total", "receiver, transport"))]),
        Panel("UDP packets", "cps", "Jaeger's agent protocols. The spans of dropped packets are lost.", [
            or_zero(rate("vivace_receiver_udp_packets_total", name="received")), or_zero(rate("vivace_receiver_udp_packets_dropped_total", "reason", "dropped:")),
        ]),
        Panel("Kafka receiver records", "cps", "Retries are backpressure. The spans of skipped records are lost.", [
            or_zero(rate("vivace_kafka_receiver_records_total", name="stored")),
            or_zero(rate("vivace_kafka_receiver_retries_total", name="retried")),
            or_zero(rate("vivace_kafka_receiver_skipped_records_total", "reason", "skipped:")),
        ]),
        Panel("Kafka receiver lag", "short", "Consumer lag in records, by topic.", [or_zero(top(gauge("vivace_kafka_receiver_lag_records", "topic")))]),
        Panel("Oldest pending record", "s", "By topic. It rises while a partition is under backpressure, or has stopped at a record.", [
            or_zero(top(gauge("vivace_kafka_receiver_oldest_pending_seconds", "topic", how="max"))),
        ], limit=300),
    ],
    "Ingest log": [
        Panel("Bytes by partition", "Bps", "Written to Kafka, or to the log of a single process. Partitions should be even.", [rate("tempo_distributor_kafka_write_bytes_total", "partition")]),
        Panel("Append latency", "s", "Until Kafka or the disk has a record.", latency("tempo_distributor_kafka_write_latency_seconds")),
        Panel("Failed appends", "cps", "Clients get 429 for buffer-full, and 503 for timeout and other.", [rate("tempo_distributor_produce_failures_total", "reason")], stacked=True),
        Panel("Disk used", "bytes", "The log of a single process, and the copies of live stores and samplers.", [top(gauge("vivace_ingest_log_disk_bytes", PROCESS))]),
        Panel("Disk write and sync", "s", "One group commit of a local log.", latency("vivace_ingest_log_write_sync_duration_seconds")),
        Panel("Active traces", "short", "In the fullest process, by tenant. Compare with ingestion.max_traces_per_user.", [top(gauge("tempo_live_store_live_traces", "tenant", how="max"))]),
    ],
    "Blocks": [
        NOT_IN_BLOCKS,
        Panel("Backlog", "bytes", "Spans that a block builder has consumed, and that are not in blocks yet.", [top(gauge("vivace_block_builder_backlog_bytes", PROCESS))]),
        Panel("Block uploads", "ops", "Failed uploads are retried until they succeed.", [
            rate("tempo_live_store_local_blocks_flushed_total", name="uploaded"), rate("tempo_live_store_local_failed_flushes_total", name="failed"),
        ]),
    ],
    "Kafka (cluster only)": [
        Panel("Block builder lag", "s", "By partition. Up to consume_cycle_duration is normal, and more for the first record after an idle period.", [lag("block-builder")], limit=900),
        Panel("Live store lag", "s", "By zone, in the slowest partition. A few seconds are normal.", [lag("block-builder|metrics-generator|sampler.*", "group", "!~")], limit=120),
        Panel("Kafka errors", "cps", "Errors that clients retried. Lag is not updated while Kafka is unreachable.", [or_zero(rate("vivace_kafka_errors_total", "client, error"))]),
        Panel("Producer buffer used", "percentunit", "Peak in the last minute. Writes get 429 when it is full.", [
            top(ratio(gauge('tempo_distributor_buffered_produce_bytes{quantile=~"1|1.0"}', PROCESS), gauge("tempo_distributor_buffered_produce_bytes_limit", PROCESS))),
        ], limit=0.8),
        Panel("Partitions", "none", "Only active partitions receive spans.", [gauge("tempo_partition_ring_partitions", "state", how="max")]),
        Panel("Block builders", "none", "Partitions by process. Of three equal processes, one builds all blocks.", [top(gauge("tempo_block_builder_owned_partitions", PROCESS))], stacked=True),
        Panel("Live stores in the ring", "none", "Unhealthy members send no heartbeats.", [gauge('tempo_ring_members{name="live-store"}', "state", how="max")]),
    ],
    "Metrics generator (if enabled)": [
        Panel("Generator lag", "s", "By partition.", [lag(".*metrics-generator")], limit=120),
        Panel("Active series", "short", "By tenant. Beyond max_active_series, new series are merged into one.", [top(gauge("tempo_metrics_generator_registry_active_series", "tenant"))]),
        Panel("Remote write", "cps", "Samples. Failed ones were rejected by the endpoint.", [
            rate(f"prometheus_remote_storage_samples{part}_total", name=name) for part, name in [("", "sent"), ("_retried", "retried"), ("_failed", "failed")]
        ]),
    ],
})

READ_PATH = Dashboard("Reads", "Queries, from the query frontend to live stores, queriers and caches.", {
    "Queries": [
        QUERIES,
        QUERY_LATENCY,
        Panel("Latency by route", "s", "At the query frontends.", [quantile(0.99, REQUESTS, "route", READS, AT_FRONTENDS)]),
        Panel("Queries by kind", "reqps", "Canceled queries failed, or their client went away.", [rate("tempo_query_frontend_queries_total", "op, result")], stacked=True),
        Panel("Bytes inspected by tenant", "Bps", "The ten tenants whose queries read the most.", [top(rate("tempo_query_frontend_bytes_inspected_total", "tenant"))]),
        Panel("Partial results", "reqps", "Responses with status 200 that lack a block or live data.", [or_zero(rate("vivace_query_frontend_partial_results_total", "missing"))]),
    ],
    "Jobs": [
        Panel("Queued jobs", "short", "By tenant, in the fullest query frontend. A query that has not begun counts as one job.", [top(gauge("tempo_query_frontend_queue_length", "user", how="max"))]),
        Panel("Time in the queue", "s", "If it rises, add queriers.", latency("tempo_query_frontend_queue_duration_seconds")),
        Panel("Jobs per query", "short", "Long time ranges and many small blocks make many jobs.", [quantile(0.9, "tempo_query_frontend_jobs_per_query", "op")]),
        Panel("Queriers and live stores", "none", "The fewest that any query frontend or querier sees.", [
            gauge("tempo_query_frontend_connected_clients", name="connected queriers", how="min"), gauge("tempo_querier_livestore_clients", name="healthy live stores", how="min"),
        ]),
        Panel("Job latency on blocks", "s", "In the queriers, by operation.", [quantile(0.99, "tempo_querier_backend_processing_duration_seconds", "operation")]),
        Panel("Retried and rejected", "ops", "Jobs that were retried, queries that met a full queue, and requests to a lagging live store.", [
            rate("tempo_query_frontend_retries_sum", name="retries"),
            rate("tempo_query_frontend_discarded_requests_total", name="queue full"),
            rate("tempo_live_store_lagged_requests_total", name="live store lagging"),
        ]),
    ],
    "Query load": [
        Panel("Query CPU by tenant", "short", "Busy shards, for the ten busiest tenants. /status/queries lists and cancels their queries.", [top(rate("vivace_query_cpu_seconds_total", "tenant"))]),
        Panel("Restarts for memory", "ops", "Queries that gave their memory to older ones. If this lasts, limit series or raise memory.limit.", [
            or_zero(rate("vivace_query_restarts_total", name="restarts")),
        ]),
        Panel("Query memory", "bytes", "In the fullest process, without the block cache.", [gauge('vivace_memory_used_bytes{kind="query"}', name="queries", how="max")]),
    ],
    "Bucket and caches": [
        Panel("Read from blocks", "Bps", "By queriers, beyond their in-memory cache.", [rate("vivace_querier_backend_read_bytes_total", name="read")]),
        Panel("In-memory cache hit ratio", "percentunit", "The size is memory.block_cache.", [
            ratio(rate('vivace_querier_cache_requests_total{outcome="hit"}', "role"), rate("vivace_querier_cache_requests_total", "role")),
        ]),
        Panel("Memcached or Redis requests", "reqps", "Only with a cache. Skipped requests met an open circuit breaker.", [rate("tempodb_cache_requests_total", "outcome")], stacked=True),
    ],
})

JOBS = "tempo_backend_scheduler_jobs"
STORE = "tempodb_backend_request_duration_seconds"
BACKEND = Dashboard("Backend work", "Compaction, retention, redaction, the blocklist and the object store.", {
    "Now": [
        Panel("Active schedulers", "none", "One for each installation.", [gauge("vivace_backend_scheduler_active")], stat=True),
        Panel("Blocks to compact", "short", "Of all tenants.", [gauge("tempodb_compaction_outstanding_blocks")], stat=True),
        Panel("Dead jobs", "none", "Compactions that failed eight times.", [gauge("vivace_backend_scheduler_dead_jobs")], stat=True, limit=1),
        Panel("Unreadable blocks", "none", "Blocks with a damaged meta.json.", [or_zero(once("vivace_blocklist_unreadable_blocks", ""))], stat=True, limit=1),
    ],
    "Jobs": [
        Panel("Finished jobs", "ops", "Failed jobs are retried, except for retention.", [
            rate(f"{JOBS}_completed_total", "job_type", "completed"), or_zero(rate(f"{JOBS}_failed_total", "job_type", "failed")),
        ]),
        Panel("Running and waiting jobs", "none", "If jobs keep waiting, add workers or compactors.", [
            or_zero(gauge(f"{JOBS}_active", "job_type", "running")), or_zero(gauge(f"{JOBS}_pending", "job_type", "waiting")),
        ]),
        Panel("Job duration", "s", "From assignment to completion.", [quantile(0.9, "tempo_backend_scheduler_job_duration_seconds", "job_type")]),
    ],
    "Compaction and retention": [
        Panel("Blocks waiting for compaction", "short", "By tenant. It should come back down.", [top(gauge("tempodb_compaction_outstanding_blocks", "tenant"))]),
        Panel("Oldest waiting block", "s", "Time since its last span, by tenant.", [top(gauge("vivace_backend_scheduler_outstanding_oldest_seconds", "tenant", how="max"))], limit=4 * 3600),
        Panel("Compaction output", "Bps", "By compaction level of the input.", [rate("tempodb_compaction_bytes_written_total", "level", "level")], stacked=True),
        Panel("Retention", "ops", "Blocks are marked first, and deleted after compacted_block_retention.", [
            rate(f"tempodb_retention_{part}_total", name=part.replace("_", " ")) for part in ["marked_for_deletion", "deleted", "errors"]
        ]),
    ],
    "Blocklist": [
        Panel("Blocks by tenant", "short", "The ten tenants with the most blocks.", [top(once("tempodb_blocklist_length", "tenant"))]),
        Panel("Size by tenant", "bytes", "Without blocks that are marked for deletion.", [top(once(BUCKET_SIZE, "tenant"))]),
        Panel("Poll duration", "s", "Successful polls of the last 15 minutes. It must stay well below blocklist_poll.", [
            Query("histogram_quantile(0.9, sum by (le) (rate(tempodb_blocklist_poll_duration_seconds_bucket{}[15m])))", "p90"),
        ]),
        Panel("Poll errors", "ops", "Queries use the previous blocklist meanwhile.", [or_zero(rate("tempodb_blocklist_poll_errors_total", name="errors"))]),
    ],
    "Object store (S3, GCS or Azure)": [
        Panel("Requests by operation", "reqps", "Each attempt counts.", [rate(f"{STORE}_count", "operation")], stacked=True),
        Panel("Requests by status", "reqps", "304, 404 and 412 are normal. error means that there was no response.", [rate(f"{STORE}_count", "status_code")], stacked=True),
        Panel("Request latency", "s", "By operation.", [quantile(0.99, STORE, "operation")]),
    ],
})

SAMPLING = Dashboard("Sampling", "Tail sampling: what is kept and why, and whether the samplers keep up. Empty without policies.", {
    "Decisions": [
        Panel("Spans", "cps", "Spans that were decided, and those that were kept.", [rate("at_input_spans_total", name="decided"), rate("at_kept_spans_total", name="kept")]),
        Panel("Share kept by tenant", "percentunit", "Of spans.", [top(ratio(rate("at_kept_spans_total", "tenant"), rate("at_input_spans_total", "tenant")))]),
        Panel("Traces by first decision", "cps", "A late span can still bring a dropped trace back.", [rate("at_traces_total", "result")], stacked=True),
    ],
    "Policies": [
        Panel("Kept spans by policy", "cps", "The policy that kept the trace.", [top(rate("at_kept_spans_total", "tenant, policy"))]),
        Panel("Matches by policy", "cps", "Traces that a policy matched, before limits. Includes shadow policies.", [top(rate('at_votes_total{outcome="match"}', "tenant, policy, mode"))]),
        Panel("Policy errors", "cps", "Votes in which a policy abstained because a condition failed.", [top(rate("at_policy_errors_total", "tenant, policy"))]),
        Panel("Weight ratio", "none", "Estimated by eligible spans over an hour. Far from 1 if trace IDs are not random.", [
            top(ratio(gauge("rate(at_estimated_spans_total{}[1h])", "tenant"), gauge("rate(at_eligible_spans_total{}[1h])", "tenant"))),
        ]),
        Panel("Late spans", "cps", "If there are many, raise decision.wait.", [rate("at_late_spans_total", "result"), rate("at_revisions_total", name="traces brought back")]),
        Panel("Age of the policies", "s", "Time since they were last read from the bucket, in the stalest process.", [gauge("at_policy_store_age_seconds", name="age", how="max")], limit=600),
    ],
    "Samplers": [
        Panel("Lag", "s", "By partition. Up to 5 s is normal.", [gauge("at_partition_lag_seconds", "partition", how="max")], limit=120),
        Panel("Undecided traces", "short", "Traces within their decision wait, by partition.", [gauge("at_undecided_traces", "partition")], stacked=True),
        Panel("Memory", "bytes", "Summaries of traces, and the indexes of decisions and recent spans.", [top(gauge("at_state_bytes", PROCESS))]),
        Panel("How far back", "s", "In the shortest partition. Both shrink when memory or disk is short.", [
            gauge("at_recent_seconds", name="recent spans", how="min"), gauge("at_decision_retention_seconds", name="decisions", how="min"),
        ]),
        Panel("Decided early or dropped", "cps", "Spans decided early for lack of memory, and kept spans that could not be delivered.", [
            rate("at_early_spans_total", name="early"), rate("at_oversized_spans_total", name="too large"), or_zero(rate("at_forward_dropped_spans_total", name="refused by the endpoint")),
        ]),
        Panel("Records by partition (cluster only)", "cps", "Written by sampler gateways to the adaptive topic.", [rate("at_gateway_records_total", "partition")]),
    ],
})

GATEWAY = Dashboard("Gateway", "Authentication, authorization and forwarding. Empty without gateway.enabled.", {
    "Requests": [
        Panel("Writes by status", "reqps", "As clients see them. Exporters drop spans on 401 and 403.", [requests(WRITES, "status_code", AT_GATEWAYS)], stacked=True),
        Panel("Queries by status", "reqps", "As clients see them.", [requests(READS, "status_code", AT_GATEWAYS)], stacked=True),
        Panel("Write latency", "s", "Including the component behind the gateway.", latency(REQUESTS, WRITES, AT_GATEWAYS)),
        Panel("Query latency", "s", "Including the query frontend.", latency(REQUESTS, READS, AT_GATEWAYS)),
    ],
    "Access": [
        Panel("Authentication", "reqps", "By mode. error means that a credential could not be checked, and the client got 503.", [rate("gw_auth_total", "mode, result")], stacked=True),
        Panel("Refused requests", "reqps", "By reason. The audit log has the principals and addresses.", [or_zero(rate("gw_authz_denied_total", "reason"))], stacked=True),
        Panel("Age of tokens and policies", "s", "Time since the store was last read. Queries fail after gateway.auth.stale_ttl.", [gauge("gw_snapshot_age_seconds", PROCESS, how="max")], limit=900),
        Panel("Store and audit failures", "cps", "Failed reads and writes of the store, and events missing from the audit log.", [
            or_zero(rate("gw_store_failures_total", "operation", "store")), rate("gw_audit_dropped_total", name="audit events dropped"),
        ]),
    ],
    "Forwarding (cluster only)": [
        Panel("Attempts by upstream", "reqps", "An attempt that is not answered is repeated once where that is safe.", [rate("vivace_gateway_upstream_requests_total", "upstream, result")], stacked=True),
        Panel("Assertions at components", "reqps", "Unsigned requests bypass the gateway. Invalid assertions mean that keys or clocks differ.", [
            or_zero(rate("vivace_gateway_unsigned_requests_total", "need", "unsigned")), or_zero(rate("vivace_gateway_invalid_assertions_total", "need", "invalid")),
        ]),
        Panel("Client connections", "none", "They even out within gateway.max_connection_age.", [gauge("tempo_tcp_connections{}" + AT_GATEWAYS, PROCESS)]),
    ],
})

SLICES = "vivace_shard_slice_duration_seconds"
SHARDS = Dashboard("Shards", "CPU, memory and I/O of processes and their shards.", by_instance=True, rows={
    "CPU": [
        Panel("Busiest shards", "percentunit", "Time spent on ingestion and queries. Background work takes what is left.", [top(rate(f'{SLICES}_sum{{class!="background"}}', f"{PROCESS}, shard"))], limit=0.85),
        Panel("Busiest partitions", "percentunit", "The serial stages of each partition. At 100% its consumer lag grows.", [
            top(rate("vivace_partition_busy_seconds_total", f"{PROCESS}, stage, partition")),
        ], limit=0.75),
        Panel("Shard time by class", "none", "In CPUs.", [rate(f"{SLICES}_sum", "class")], stacked=True),
        Panel("Shard time by stage", "none", "In CPUs, for the stages of ingestion and compaction.", [rate("vivace_stage_busy_seconds_total", "stage")], stacked=True),
        Panel("Process CPU", "none", "In CPUs, including threads that are not shards.", [top(rate("process_cpu_seconds_total", PROCESS))]),
        Panel("CPU throttling", "percentunit", "Share of the quota's periods in which the kernel paused the process. 0 without a quota.", [
            top(Query(
                f'{rate("vivace_cpu_throttled_periods_total", PROCESS).expr} / clamp_min({rate("vivace_cpu_periods_total", PROCESS).expr}, 0.001)', legend(PROCESS),
            )),
        ], limit=0.25),
        Panel("Shards by I/O driver", "none", "Shards fall back to epoll where io_uring is not allowed, and are pinned only on exclusive CPUs.", [
            gauge("vivace_shard_driver", "driver"), gauge(f"vivace_shard_driver{{}} and {SAME} vivace_shards_pinned{{}} == 1 or 0 * vivace_shard_driver{{}}", name="pinned"),
        ]),
    ],
    "Latency": [
        Panel("Time slices", "s", "How long the tasks of a class hold a shard. Below 0.5 ms is normal.", [quantile(0.99, SLICES, "class")]),
        Panel("Stalls", "cps", "Tasks that held a shard for more than 2 ms. CPU throttling and shared CPUs also cause them.", [
            or_zero(rate("vivace_shard_stalls_total", "class")), or_zero(rate("vivace_shard_stuck_total", name="over a second")),
        ]),
        Panel("Mailboxes", "percentunit", "Queues between shards, in the fullest process.", [gauge("vivace_mailbox_depth{} / vivace_mailbox_capacity{}", "mailbox", how="max")], limit=0.8),
        Panel("Disk operations", "s", "By operation.", [quantile(0.99, "vivace_disk_operation_duration_seconds", "operation")]),
    ],
    "Memory and files": [
        MEMORY,
        Panel("Memory by use", "bytes", "What is charged to the memory budget.", [gauge("vivace_memory_used_bytes", "kind")], stacked=True),
        Panel("Resident memory", "bytes", "Compare with the container's limit.", [top(gauge("process_resident_memory_bytes", PROCESS))]),
        Panel("File descriptors used", "percentunit", "Of the process's limit.", [top(ratio(gauge("process_open_fds", PROCESS), gauge("process_max_fds", PROCESS)))], limit=0.8),
    ],
})

if __name__ == "__main__":
    folder = Path(sys.argv[1]) if len(sys.argv) > 1 else Path(__file__).parent / "dashboards"
    for dashboard in [OVERVIEW, WRITE_PATH, READ_PATH, BACKEND, SAMPLING, GATEWAY, SHARDS]:
        (folder / f"{dashboard.uid}.json").write_text(json.dumps(dashboard.json(), indent=2) + "\n")
