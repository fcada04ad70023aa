//! The live spans of some traces travel between processes as one message. If they do not fit into it, or into memory, the
//! traces are split in halves.

use vivace_protocol::internal::wire;
use vivace_query_frontend::TraceSourceError;

/// Part of the text of `OverBudget`, which is the same in all releases.
const OVER_BUDGET: &str = "memory budget exceeded";

/// With so few traces, a lack of memory has other causes, and the job is retried as it is.
const FEW_TRACES: usize = 4096;

/// Whether work on so many traces may succeed in halves. A response that is too large is `Busy`, and such a request is `Failed`.
pub(super) fn needs_split(error: &TraceSourceError, traces: usize) -> bool {
    use TraceSourceError::{Busy, Failed};
    match error {
        Busy(text) | Failed(text) if wire::says_too_large(text) => traces > 1,
        Busy(text) if text.contains(OVER_BUDGET) => traces > FEW_TRACES,
        _ => false,
    }
}

/// Runs `work` on all traces at once, or else on parts of them, in their order.
pub(super) async fn in_parts<T>(
    traces: &[T],
    mut work: impl AsyncFnMut(&[T]) -> Result<(), TraceSourceError>,
) -> Result<(), TraceSourceError> {
    let mut parts = vec![traces];
    while let Some(part) = parts.pop() {
        match work(part).await {
            Err(error) if needs_split(&error, part.len()) => {
                let (first, second) = part.split_at(part.len() / 2);
                parts.extend([second, first]);
            }
            outcome => outcome?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    /// The parts that succeed, if a message takes 10 bytes.
    fn parts_of(sizes: &[usize]) -> Result<Vec<Vec<usize>>, String> {
        let mut done = Vec::new();
        let outcome = in_parts(sizes, async |part| match part.iter().sum() {
            0 => Err(TraceSourceError::Busy("the queue is full".into())),
            1..=10 => {
                done.push(part.to_vec());
                Ok(())
            }
            bytes => {
                let error = wire::WireError::TooLarge { bytes };
                Err(TraceSourceError::Busy(error.to_string()))
            }
        });
        let outcome = outcome.now_or_never().unwrap();
        outcome.map(|()| done).map_err(|error| error.to_string())
    }

    #[test]
    fn only_parts_that_are_too_large_are_split() {
        assert_eq!(parts_of(&[1, 2, 3]).unwrap(), [[1, 2, 3]]);
        let parts = parts_of(&[1, 2, 9, 8]).unwrap();
        assert_eq!(parts, [&[1, 2][..], &[9], &[8]]);
        assert!(parts_of(&[1, 11]).unwrap_err().contains("11 bytes"));
        assert!(parts_of(&[0, 0]).unwrap_err().contains("queue is full"));
    }

    #[test]
    fn a_lack_of_memory_splits_only_many_traces() {
        let refusal = vivace_shards::memory::OverBudget { used: 2, limit: 1 };
        let error = TraceSourceError::Busy(format!("live-store: {refusal}"));
        assert!(needs_split(&error, FEW_TRACES + 1));
        assert!(!needs_split(&error, FEW_TRACES));
    }
}
