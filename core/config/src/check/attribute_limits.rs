//! Attribute limits by key pattern: how many there may be, and that each can match.

use crate::blocks::tenant_limits::Limits;
use crate::error::Problem;
use crate::limits::MAX_ATTRIBUTE_PATTERNS;
use crate::yaml::Mark;

/// What is wrong with the attribute limits of some limits, which stand at `path`.
pub(crate) fn attribute_limits(path: &str, limits: &Limits) -> Vec<Problem> {
    let path = format!("{path}.ingestion.attribute_limits");
    let problem = |path: String, message: String| Problem {
        mark: Mark::default(),
        path,
        message,
    };
    let rules = &limits.ingestion.attribute_limits;
    let patterns: usize = rules.iter().map(|rule| rule.keys.len()).sum();
    if patterns > MAX_ATTRIBUTE_PATTERNS {
        let message = format!(
            "{patterns} key patterns exceed the limit of {MAX_ATTRIBUTE_PATTERNS} per tenant"
        );
        return vec![problem(path, message)];
    }
    let rules = rules.iter().enumerate();
    rules
        .filter(|(_, rule)| rule.keys.is_empty() || rule.keys.iter().any(String::is_empty))
        .map(|(number, _)| {
            let why =
                "must be a list of attribute keys or patterns, such as [app.body, 'gen_ai.*']";
            problem(format!("{path}[{number}].keys"), why.to_owned())
        })
        .collect()
}
