//! The attributes in which OpenTelemetry's GenAI conventions, OpenLLMetry and OpenInference report a call of a model.
//!
//! Of each list, the first attribute that a span has counts.

use vivace_columns::{CellKind, Cells};

pub(crate) const MODEL: &[&str] = &[
    "gen_ai.response.model",
    "gen_ai.request.model",
    "llm.model_name",
    "embedding.model_name",
];

pub(crate) const INPUT_TOKENS: &[&str] = &[
    "gen_ai.usage.input_tokens",
    "gen_ai.usage.prompt_tokens",
    "llm.token_count.prompt",
];

pub(crate) const OUTPUT_TOKENS: &[&str] = &[
    "gen_ai.usage.output_tokens",
    "gen_ai.usage.completion_tokens",
    "llm.token_count.completion",
];

/// A count of tokens. JavaScript may send it as a double, and Zipkin has only strings.
pub(crate) fn tokens(cells: &Cells, span: u32) -> Option<u64> {
    match cells.get(span) {
        (CellKind::Int, bits) => (bits.cast_signed() >= 0).then_some(bits),
        (CellKind::Float, bits) => {
            let count = f64::from_bits(bits);
            (count >= 0.0).then_some(count as u64)
        }
        (CellKind::String, bits) => str::from_utf8(cells.strings.get(bits)).ok()?.parse().ok(),
        _ => None,
    }
}
