//! A query over whole traces whose view is mostly live data. There the spans of a trace lie in many batches, so no part matches on its
//! own, and finding all split traces costs more than anything else. It evaluates the traces that have a needle instead.

use std::collections::BTreeSet;
use std::rc::Rc;

use vivace_query_frontend::TraceSourceError;

use super::jobs::Cut;
use super::stages::ANY_TIME;
use super::whole::count;

/// Candidates that a search tries first, for each trace of its limit.
const CANDIDATES_PER_RESULT: usize = 3;

/// It tries at most so many times the traces that a rare value may be in.
const MOST_CANDIDATES_FACTOR: usize = 16;

impl Cut {
    /// For a search that ends after `limit` traces. False: it has not found as many, and further traces may match.
    pub async fn by_candidates(self: &Rc<Self>, limit: usize) -> Result<bool, TraceSourceError> {
        let most = self.limits.needle_traces as usize * MOST_CANDIDATES_FACTOR;
        let mut tried = BTreeSet::new();
        for needle in self.plan.common_needles(&self.job.question) {
            let mut wanted = limit.saturating_mul(CANDIDATES_PER_RESULT);
            while wanted <= most {
                let Some((mut ids, is_all)) = self.candidates(&needle, wanted as u32).await? else {
                    break;
                };
                count("candidates");
                ids.retain(|id| !tried.contains(id));
                if is_all {
                    self.join_candidates(&ids, None).await?;
                    return Ok(true);
                }
                ids.truncate(wanted);
                let before = self.joined_results.get();
                // The search ends here if that is enough.
                self.join_candidates(&ids, ANY_TIME).await?;
                let found = self.joined_results.get() - before;
                if found == 0 {
                    break;
                }
                // Twice as many as the rate of matches promises to be enough.
                wanted = 2 * wanted.max(limit * ids.len() / found);
                tried.extend(ids);
            }
        }
        if self.joined_results.get() > 0 {
            // Later jobs find them again.
            self.held.has_parts.set(true);
        }
        Ok(false)
    }
}
