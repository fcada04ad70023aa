//! A tenant's dimensions, ready to be looked up and printed.

use std::sync::Arc;

use vivace_config::TenantLimits;
use vivace_sort::ColdSort;
use vivace_tenants::Dimension;

pub const MISSING: &str = "__missing__";
pub const OVERFLOW: &str = "__overflow__";

pub struct Plan {
    /// What it was made of.
    pub limits: Arc<TenantLimits>,
    /// Each with the index of its label's value. Several attributes may share a label.
    pub dimensions: Vec<(Dimension, usize)>,
    /// All labels in order, with the values of those that are constant.
    labels: Vec<(String, Option<String>)>,
    /// The number of labels that are not constant.
    pub values: usize,
    /// Why a dimension is ignored.
    pub problem: Option<String>,
}

impl Plan {
    pub fn new(tenant: &str, limits: Arc<TenantLimits>) -> Self {
        let (mut usable, mut problem) = (Vec::new(), None);
        for (attribute, label) in &limits.limits.cost_attribution.dimensions {
            match Dimension::new(attribute, label) {
                Ok(dimension) => usable.push(dimension),
                Err(why) => problem = Some(format!("{attribute:?}: {why}")),
            }
        }
        let mut names: Vec<String> = usable.iter().map(|one| one.label.clone()).collect();
        names.cold_sort();
        names.dedup();
        let dimensions = usable.into_iter().map(|dimension| {
            let index = names.partition_point(|name| *name < dimension.label);
            (dimension, index)
        });
        let (dimensions, values) = (dimensions.collect(), names.len());
        let constants = [("tenant", tenant), ("tracker", "cost-attribution")];
        let constants = constants.map(|(name, value)| (name.to_owned(), Some(value.to_owned())));
        let variables = names.into_iter().map(|name| (name, None));
        let mut labels: Vec<_> = variables.chain(constants).collect();
        labels.cold_sort();
        Self {
            limits,
            dimensions,
            labels,
            values,
            problem,
        }
    }

    /// Sets `out` to the labels of a series in Prometheus's text format. `next` gives the values in order.
    pub fn print<'v>(&self, mut next: impl FnMut() -> &'v [u8], out: &mut String) {
        out.clear();
        for (name, constant) in &self.labels {
            out.push_str(name);
            out.push_str("=\"");
            match constant {
                Some(value) => escape(value.as_bytes(), out),
                None => escape(next(), out),
            }
            out.push_str("\",");
        }
        out.pop();
    }
}

fn escape(value: &[u8], out: &mut String) {
    if value.is_empty() {
        out.push_str(MISSING);
    }
    for chunk in value.utf8_chunks() {
        for one in chunk.valid().chars() {
            match one {
                '\\' => out.push_str("\\\\"),
                '"' => out.push_str("\\\""),
                '\n' => out.push_str("\\n"),
                _ => out.push(one),
            }
        }
        if !chunk.invalid().is_empty() {
            out.push(char::REPLACEMENT_CHARACTER);
        }
    }
}
