//! The TraceQL queries of a finding.

use vivace_traceql::Static;

use crate::evidence::{Evidence, Measure};
use crate::report::FindingType;
use crate::summary::{FOREGROUND, Operation, THROTTLED};

impl Operation {
    pub fn kind_name(&self) -> &'static str {
        let names = &vivace_semconv::kind::NAMES;
        names.get(usize::from(self.kind)).unwrap_or(&names[0])
    }

    /// Conditions that select its spans, or the children of its spans.
    pub fn conditions(&self, of_parent: bool) -> String {
        let (attribute, intrinsic) = if of_parent {
            ("parent.", "parent:")
        } else {
            ("", "")
        };
        format!(
            "{}{} && {intrinsic}kind = {}",
            of_service(attribute, &self.service),
            condition(&format!("{intrinsic}name"), &self.name),
            self.kind_name()
        )
    }
}

/// A condition and `&&`, or nothing for spans without a service.
fn of_service(scope: &str, service: &str) -> String {
    match service {
        "" => String::new(),
        _ => condition(&format!("{scope}resource.service.name"), service) + " && ",
    }
}

/// `*` matches any text.
fn condition(field: &str, name: &str) -> String {
    if !name.contains('*') {
        return format!("{field} = {}", Static::String(name.into()));
    }
    let mut pattern = String::new();
    for character in name.chars() {
        if character == '*' {
            pattern.push('.');
        } else if r"\.+?()|[]{}^$".contains(character) {
            pattern.push('\\');
        }
        pattern.push(character);
    }
    format!("{field} =~ {}", Static::String(pattern.into()))
}

/// A round duration: the first from `limit` on, or the last up to `most` if that is less. Both are in nanoseconds.
fn threshold(limit: Option<u64>, most: u64) -> String {
    let grain = |micros: u64| (10_u64.pow(micros.max(1).ilog10()) / 2).max(1);
    // A duration literal is signed.
    let most = most.min(i64::MAX.cast_unsigned()) / 1000;
    let above = limit.map(|nanos| nanos.div_ceil(1000));
    let above = above.map_or(u64::MAX, |micros| micros.next_multiple_of(grain(micros)));
    match above.min(most - most % grain(most)) {
        micros @ 1.. if micros.is_multiple_of(1_000_000) => format!("{}s", micros / 1_000_000),
        micros @ 1.. if micros.is_multiple_of(1000) => format!("{}ms", micros / 1000),
        micros => format!("{micros}us"),
    }
}

/// Returns a query that all examples match.
pub(crate) fn affected(evidence: &Evidence<'_>) -> String {
    let spans = conditions(evidence);
    let least = |mean: f64| evidence.examples.least().min(mean.ceil() as u64);
    match evidence.measure {
        Measure::Silence(answers) => format!("{{ {} }}", answers.caller.conditions(false)),
        Measure::Calls(_, calls) => format!("{{ {spans} }} | count() >= {}", least(calls.observed)),
        Measure::Errors(_) if evidence.is(THROTTLED) => {
            format!(
                "{{ {spans} && ({}) }}",
                vivace_semconv::overload_condition()
            )
        }
        Measure::Errors(_) => format!("{{ {spans} && status = error }}"),
        Measure::Time(time) => {
            let field = match evidence.kind() {
                FindingType::QueueTime => "span:queueTime",
                FindingType::CallGap => "parent:duration - duration",
                _ if evidence.is(FOREGROUND) => "duration",
                _ => "span:selfTime",
            };
            let from = threshold(time.usual_limit, least(time.nanos.observed));
            format!("{{ {spans} && {field} >= {from} }}")
        }
    }
}

/// Returns a query for the spans among which [`affected`] chooses.
pub(crate) fn candidates(evidence: &Evidence<'_>) -> String {
    format!("{{ {} }}", conditions(evidence))
}

fn conditions(evidence: &Evidence<'_>) -> String {
    let own = |of_parent: bool| evidence.operation.conditions(of_parent);
    match (evidence.kind(), evidence.caller()) {
        (FindingType::CallGap, _) => of_service("", evidence.peer) + &own(true),
        (_, Some(caller)) => format!("{} && {}", own(false), caller.conditions(true)),
        _ => own(false),
    }
}

#[cfg(test)]
mod tests {
    use super::threshold;

    #[test]
    fn a_threshold_is_round_and_below_the_examples() {
        assert_eq!(threshold(Some(67_108_864), 1_623_974_000), "70ms");
        assert_eq!(threshold(Some(805_306_368), 790_000_000), "750ms");
        assert_eq!(threshold(None, 2_100_000_000), "2s");
        assert_eq!(threshold(Some(24_576), 1_000_000), "25us");
        assert_eq!(threshold(None, 999), "0us");
    }
}
