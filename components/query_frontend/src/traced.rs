//! What queries add to Vivace's own traces.

use vivace_protocol::internal::{Caller, Cost};
use vivace_shards::trace::{Kind, Span};

use crate::run::Progress;
use crate::source::{TraceSourceError, tenant_label};

/// Tells the request's span what is asked. `query` is empty for a lookup by ID.
pub fn asked(callers: &[Caller], query: &str) {
    let span = Span::current();
    if span.is_recording() {
        span.text("tenant", &tenant_label(callers));
        if !query.is_empty() {
            span.text("db.query.text", query);
        }
    }
}

/// Tells the request's span how much work the query was.
pub fn finished(progress: &Progress) {
    let span = Span::current();
    span.int("query.blocks", progress.blocks);
    span.int("query.jobs", progress.total_jobs);
    span.int("query.completed_jobs", progress.completed_jobs);
    cost(&span, &progress.cost);
}

/// Runs a step of a query in a span of its own.
pub async fn step<T>(
    name: &'static str,
    work: impl Future<Output = Result<T, TraceSourceError>>,
) -> Result<T, TraceSourceError> {
    let span = Span::current().child(name, Kind::Internal);
    let result = span.scope(work).await;
    result.inspect_err(|error| span.fail(error))
}

/// Runs a job in a span of its own.
pub async fn job<T>(
    work: impl Future<Output = Result<(T, Cost), TraceSourceError>>,
) -> Result<(T, Cost), TraceSourceError> {
    let described = async {
        let result = work.await;
        result.inspect(|(_, own)| cost(&Span::current(), own))
    };
    step("query.job", described).await
}

fn cost(span: &Span, cost: &Cost) {
    span.int("query.inspected_bytes", cost.inspected_bytes);
    span.int("query.inspected_spans", cost.inspected_spans);
    span.int("query.storage_reads", cost.reads);
    span.int("query.storage_read_bytes", cost.read_bytes);
}
