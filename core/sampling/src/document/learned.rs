//! The bodies of `diversity`, `volumetric` and `anomaly`, and the policies that `keep` stands for.

use std::time::Duration;

use serde_json::{Value, json};

use super::reader::Node;
use crate::learned::{Diversity, Learned, Level, Sensitivity};
use crate::limits::{
    MAX_DIVERSITY_ATTRIBUTES, MAX_DIVERSITY_KEYS, MAX_DIVERSITY_WINDOW, MAX_PER_KEY,
    MAX_TEXT_BYTES, MIN_DIVERSITY_WINDOW,
};
use crate::policy::number;
use crate::problem::Code;

const DEFAULT_WINDOW: Duration = Duration::from_secs(15 * 60);
const DEFAULT_KEYS: u64 = 50_000;

/// The parts of `keep` that errors and diversity may take at most.
const ERRORS_SHARE: f64 = 0.5;
const DIVERSITY_SHARE: f64 = 0.5;

/// The policies of `keep`, for a percentage above 0 and at most 100.
pub fn default_policies(percentage: f64) -> Vec<Value> {
    let share = |share: f64| number(percentage * share);
    vec![
        json!({
            "name": "errors",
            "type": "status_code",
            "body": {"status_codes": ["ERROR"]},
            "limit": {"percentage": share(ERRORS_SHARE)},
        }),
        json!({"name": "anomalies", "type": "anomaly", "body": {}}),
        json!({"name": "diversity", "type": "diversity", "body": {"max_percentage": share(DIVERSITY_SHARE)}}),
        json!({"name": "volumetric", "type": "volumetric", "body": {"sampling_percentage": share(1.0)}}),
    ]
}

/// The policies that a value of `keep` stands for. A number below 1 needs `%`: it may be meant as a fraction.
pub(super) fn keep(node: &Node<'_>) -> Vec<Value> {
    let Some(text) = node.text(MAX_TEXT_BYTES) else {
        return Vec::new();
    };
    let (digits, least) = match text.trim().strip_suffix('%') {
        Some(digits) => (digits.trim_end(), 1e-6),
        None => (text.trim(), 1.0),
    };
    match digits.parse::<f64>() {
        Ok(percentage) if (least..=100.0).contains(&percentage) => default_policies(percentage),
        parsed => {
            let code = parsed.map_or(Code::InvalidValue, |_| Code::OutOfRange);
            let found = super::quoted(&text);
            let expected = "a percentage above 0 and at most 100, such as 5% or 0.5%";
            node.error(code, format!("expected {expected}, found {found}"));
            Vec::new()
        }
    }
}

pub(super) fn volumetric(body: &Node<'_>) -> Option<Learned> {
    let percentage = body.object(&["sampling_percentage"])?;
    let percentage = percentage.get("sampling_percentage").positive(100.0)?;
    Some(Learned::Volumetric(percentage / 100.0))
}

pub(super) fn diversity(body: &Node<'_>) -> Option<Learned> {
    body.object(&[
        "level",
        "window",
        "per_key",
        "max_keys",
        "max_percentage",
        "attributes",
    ])?;
    let levels = [
        ("entry", Level::Entry),
        ("type", Level::Type),
        ("shape", Level::Shape),
    ];
    let count = |key, most: usize| {
        let node = body.get(key);
        node.number(1.0..=most as f64).and_then(|_| node.count())
    };
    let window = body.get("window");
    let window = window.duration(MIN_DIVERSITY_WINDOW..=MAX_DIVERSITY_WINDOW);
    let most = Some(body.get("max_percentage")).filter(Node::is_set);
    let attributes = body.get("attributes").list(MAX_DIVERSITY_ATTRIBUTES);
    let attributes = attributes.iter().map(|key| key.filled_text(MAX_TEXT_BYTES));
    Some(Learned::Diversity(Diversity {
        level: body.get("level").word(&levels).unwrap_or_default(),
        window: window.unwrap_or(DEFAULT_WINDOW),
        per_key: count("per_key", MAX_PER_KEY.into()).unwrap_or(1) as u8,
        max_keys: count("max_keys", MAX_DIVERSITY_KEYS).unwrap_or(DEFAULT_KEYS) as usize,
        max_fraction: most.and_then(|most| most.positive(100.0)).unwrap_or(100.0) / 100.0,
        attributes: attributes.flatten().collect(),
    }))
}

pub(super) fn anomaly(body: &Node<'_>) -> Option<Sensitivity> {
    let words = [
        ("low", Sensitivity::Low),
        ("medium", Sensitivity::Medium),
        ("high", Sensitivity::High),
    ];
    let sensitivity = body.object(&["sensitivity"])?.get("sensitivity");
    Some(sensitivity.word(&words).unwrap_or_default())
}
