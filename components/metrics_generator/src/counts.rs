//! What became of the spans.

/// Spans of one shard since the last time they were taken.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpanCounts {
    pub received: u64,
    /// Came before, within the slack. They count nowhere else.
    pub copies: u64,
    /// Ended too long before or after their arrival.
    pub outside_slack: u64,
    pub span_metrics_filtered: u64,
    /// Counted under the pattern of their name.
    pub renamed: u64,
    pub service_graphs: GraphCounts,
}

/// What became of calls between services; the names of the metrics begin with
/// `tempo_metrics_generator_processor_service_graphs_`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GraphCounts {
    /// Spans that a filter took out.
    pub filtered: u64,
    /// `edges`: calls of which a span was seen.
    pub edges: u64,
    /// `dropped_spans`: too many calls wait.
    pub dropped_spans: u64,
    /// `expired_edges`: spans that nobody met, by kind.
    pub expired_clients: u64,
    pub expired_servers: u64,
    pub expired_producers: u64,
    pub expired_consumers: u64,
    /// `dropped_edges_total`: a filter took out the other side.
    pub dropped_edges: u64,
    /// `dropped_span_side_cache_overflow_total`: too many filtered sides to remember this one.
    pub filtered_overflow: u64,
    /// Producers, consumers and links without room to wait for a match by link, or for further consumers.
    pub message_overflow: u64,
}

impl SpanCounts {
    /// Spans that were not counted: processor, reason and number, under the names of
    /// `tempo_metrics_generator_spans_discarded_total`.
    pub fn discarded(&self) -> [(&'static str, &'static str, u64); 3] {
        [
            ("all", "outside_metrics_ingestion_slack", self.outside_slack),
            (
                "span-metrics",
                "span_metrics_filtered",
                self.span_metrics_filtered,
            ),
            (
                "service-graphs",
                "service_graphs_filtered",
                self.service_graphs.filtered,
            ),
        ]
    }
}
