# Alerts on what Tempo's own rules don't cover. Load the file with `rule_files` in Prometheus.
# A consumer often finds a loss before its first scrape, when increase() sees none: hence the second halves.
groups:
  - name: vivace-durability
    rules:
      - alert: VivaceKafkaRecordsLost
        expr: >
          increase(vivace_kafka_records_lost_total{consumer=~"block-builder|sampler"}[15m]) > 0
          or (vivace_kafka_records_lost_total{consumer=~"block-builder|sampler"} > 0 and on (job, instance) time() - process_start_time_seconds < 900)
        labels: {severity: critical}
        annotations:
          summary: Records of partition {{ $labels.partition }} were deleted or skipped before they were in blocks.
          description: Acknowledged spans are lost; the consumer's log has the offsets and the cause.
          runbook: docs/troubleshooting.md#vivacekafkarecordslost
      - alert: VivaceKafkaLogTruncated
        expr: >
          increase(vivace_kafka_log_resets_total[15m]) > 0
          or (vivace_kafka_log_resets_total > 0 and on (job, instance) time() - process_start_time_seconds < 900)
        labels: {severity: critical}
        annotations:
          summary: Kafka partition {{ $labels.partition }} was truncated, or its topic was recreated.
          description: Spans that were not in blocks may be lost. Check replication and unclean leader election.
          runbook: docs/troubleshooting.md#vivacekafkalogtruncated
      - alert: VivaceBlockBuilderMissing
        expr: max by (cluster, namespace, partition) (vivace_live_store_block_builder_missing) == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: No block builder commits partition {{ $labels.partition }}.
          description: Its spans are lost when Kafka's retention deletes them. Start the block builder, or check its log.
          runbook: docs/troubleshooting.md#vivaceblockbuildermissing
      - alert: VivaceBlockBuilderDuplicate
        expr: increase(vivace_block_builder_conflicts_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Two block builders consume partition {{ $labels.partition }}.
          description: Their logs name each other. Stop one of them.
          runbook: docs/troubleshooting.md#vivaceblockbuilderduplicate
  - name: vivace-sampling
    rules:
      - alert: VivaceSamplerLagging
        expr: max by (cluster, namespace, partition) (at_partition_lag_seconds) > 120
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The sampler of partition {{ $labels.partition }} is {{ $value | humanizeDuration }} behind.
          description: Its traces are not found by search until they are decided. The sampler's log says what it is retrying.
          runbook: docs/troubleshooting.md#vivacesamplerlagging
      - alert: VivaceSamplerMissing
        expr: >
          sum by (cluster, namespace, partition) (rate(at_gateway_records_total[10m])) > 0
          unless on (cluster, namespace, partition) at_partition_lag_seconds
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: No sampler reads partition {{ $labels.partition }} of the adaptive topic.
          description: Its spans are lost when Kafka's retention deletes them. Start the sampler, or check its log.
          runbook: docs/troubleshooting.md#vivacesamplermissing
      - alert: VivaceSampledSpansDropped
        expr: increase(at_forward_dropped_spans_total[15m]) > 0 or increase(at_oversized_spans_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Kept spans could not be delivered and were dropped.
          description: The backend refused them for good, or they are too large. The sampler's log has the cause.
          runbook: docs/troubleshooting.md#vivacesampledspansdropped
      - alert: VivaceSamplingWeightsSkewed
        expr: >
          abs(sum by (cluster, namespace, tenant) (increase(at_estimated_spans_total[1h]))
          / sum by (cluster, namespace, tenant) (increase(at_eligible_spans_total[1h])) - 1) > 0.5
          and sum by (cluster, namespace, tenant) (increase(at_traces_total[1h])) > 100000
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The sampling weights of tenant {{ $labels.tenant }} do not add up to its traffic.
          description: Its trace IDs are probably not random. Set randomness to hash in its policy set.
          runbook: docs/troubleshooting.md#vivacesamplingweightsskewed
