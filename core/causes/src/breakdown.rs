//! Finds the version, zone or pod that has most of a change.

use std::collections::BTreeMap;

use crate::evidence::{Evidence, Measure};
use crate::record::{INSTANCE_ATTRIBUTE, PLACE_ATTRIBUTES};
use crate::report::{Concentration, FindingType};
use crate::sides::Sides;
use crate::summary::{Site, Summary};
use crate::thresholds::*;

/// The position of the version in `PLACE_ATTRIBUTES`.
const VERSION: usize = 0;

/// What has grown, such as time, and the calls that it is spread over.
#[derive(Clone, Copy, Default)]
struct Load {
    amount: f64,
    calls: f64,
}

impl Load {
    fn plus(self, (_, other): &(&Site, Self)) -> Self {
        let (amount, calls) = (self.amount + other.amount, self.calls + other.calls);
        Self { amount, calls }
    }
}

fn loads<'s>(summary: &'s Summary, one: &Evidence<'_>, is_callee: bool) -> Vec<(&'s Site, Load)> {
    let loads = summary.sites.iter().filter_map(|((group, site), totals)| {
        let is_own = group.operation == *one.operation;
        let (amount, calls) = match one.measure {
            _ if site.is_callee != is_callee || one.is_queue() => return None,
            Measure::Time(_) if one.group == Some(group) => (totals.time, totals.calls),
            _ if group.is_second_observation() => return None,
            Measure::Errors(_) if is_own => (totals.failed, totals.calls),
            Measure::Calls(..) | Measure::Silence(_) if is_own => (totals.calls, 0),
            _ if one.caller() == Some(&group.operation) => (0, totals.calls),
            _ => return None,
        };
        let (amount, calls) = (amount as f64, calls as f64);
        Some((site, Load { amount, calls }))
    });
    loads.collect()
}

/// Among the instances of `service`. A version that the baseline lacks is named even if it has all traffic.
pub(crate) fn concentration(
    summaries: Sides<&Summary>,
    evidence: &Evidence<'_>,
    service: &str,
) -> Option<Concentration> {
    let is_callee = *evidence.operation.service != *service;
    // A place whose row was dropped would be missed, or look new.
    let is_cut = summaries.iter().any(|summary| summary.sites.is_cut);
    if is_cut || is_callee && evidence.kind() != FindingType::CallGap {
        return None;
    }
    let sites = summaries.map(|summary| loads(summary, evidence, is_callee));
    let totals = (sites.as_ref()).map(|side| side.iter().fold(Load::default(), Load::plus));
    let Sides { baseline, observed } = totals;
    let added = |load: Load| load.amount - load.calls * baseline.amount / baseline.calls;
    let has_grown = added(observed) > CONCENTRATED_GROWTH * observed.amount;
    if baseline.calls.min(observed.calls) <= 0.0 || !has_grown {
        return None;
    }
    let (mut best, mut least_lead) = (None, CONCENTRATED_LEAD);
    for (at, attribute) in PLACE_ATTRIBUTES.into_iter().enumerate() {
        let mut values: BTreeMap<&str, Load> = BTreeMap::new();
        for site in &sites.observed {
            let sum = values.entry(&site.0.values[at]).or_default();
            *sum = sum.plus(site);
        }
        for (value, load) in values {
            let share = (added(load) / added(observed)).min(1.0);
            let mut lead = share - load.calls / observed.calls;
            if value.is_empty() || share < CONCENTRATED_SHARE {
                continue;
            }
            if at == VERSION && (sites.baseline.iter()).all(|one| *one.0.values[at] != *value) {
                lead = lead.max(CONCENTRATED_LEAD);
            }
            if lead >= least_lead {
                (best, least_lead) = (Some((attribute, value, share)), lead + FINER_LEAD);
            }
        }
    }
    let (attribute, value, share) = best?;
    let instance = (value.split_once('=')).filter(|(key, _)| *key == INSTANCE_ATTRIBUTE);
    let (attribute, value) = instance.unwrap_or((attribute, value));
    Some(Concentration {
        attribute: attribute.to_owned(),
        value: value.to_owned(),
        share,
    })
}
