//! Rules for what follows when a service stops answering, and its spans are missing from its callers' traces.

use super::change_each;
use crate::evidence::{Findings, TimeBasis};
use crate::strata::{rows_with, sum_of};
use crate::summary::{Group, Link, Role, SERVER};

/// Returns the groups of calls that fail without an answer, each with the service that has answered them in the baseline.
fn unanswered_calls<'s>(findings: &Findings<'_, 's>) -> Vec<(&'s Group, &'s str)> {
    let errors = findings.notable().filter(|one| one.is_errors());
    let calls = errors.filter_map(|one| Some((one.group?, one.peer)));
    Vec::from_iter(calls.filter(|(group, callee)| !callee.is_empty() && group.called() != *callee))
}

/// Without an answer, a call names only an address. That is the service which has answered it before, and no new peer.
pub fn blame_callee_for_its_address(findings: &mut Findings<'_, '_>) -> bool {
    let unanswered = unanswered_calls(findings);
    let waits = findings.all.iter_mut().filter_map(|one| {
        let (group, callee) = *unanswered.iter().find(|call| one.group == Some(call.0))?;
        let has_baseline = one.time()?.basis == TimeBasis::SameGroup;
        (group.role == Role::External && !has_baseline).then_some((one, callee))
    });
    change_each(waits, |(one, callee)| {
        (one.peer, one.blamed) = (callee, callee);
        one.change_time(|time| time.basis = TimeBasis::SameGroup);
    })
}

/// After its calls have failed, a health check or a circuit breaker makes a server fail without trying. These errors are the callee's
/// if at least half as many calls are missing.
pub fn blame_callee_that_is_given_up(findings: &mut Findings<'_, '_>) -> bool {
    let (compared, unanswered) = (findings.compared, unanswered_calls(findings));
    let errors = (findings.all.iter_mut()).filter(|one| one.is_errors() && one.is_notable());
    let refusals = errors
        .filter(|one| one.operation.kind == SERVER)
        .filter_map(|one| {
            let (_, callee) = *unanswered.iter().find(|(call, _)| {
                let (parent, child) = (Some(one.operation.clone()), call.operation.clone());
                let rows = rows_with(&compared.calls, &Link { parent, child });
                let calls = compared.per_request_of(sum_of(rows, |side| side.calls));
                -calls.growth() >= one.added_errors() / 2.0
            })?;
            Some((one, callee))
        });
    change_each(refusals, |(one, callee)| {
        (one.peer, one.blamed) = (callee, callee)
    })
}
