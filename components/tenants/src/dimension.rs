//! An entry of `cost_attribution.dimensions`, for the API that checks it and the usage tracker that applies it.

/// Of a label name.
const LABEL_BYTES_MAX: usize = 128;

/// An attribute whose value becomes a label of usage series.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dimension {
    /// Without `resource.` or `span.`.
    pub attribute: String,
    pub is_of_resource: bool,
    pub is_of_span: bool,
    /// A valid Prometheus label name.
    pub label: String,
}

impl Dimension {
    /// An empty label means the attribute's name. Characters that a label name can't have become `_`.
    pub fn new(attribute: &str, label: &str) -> Result<Self, String> {
        let (of_resource, of_span) = (
            attribute.strip_prefix("resource."),
            attribute.strip_prefix("span."),
        );
        let attribute = of_resource.or(of_span).unwrap_or(attribute);
        let name = if label.is_empty() { attribute } else { label };
        let mut label = name.replace(|one: char| !one.is_ascii_alphanumeric(), "_");
        if label.starts_with(|first: char| first.is_ascii_digit()) {
            label.insert(0, '_');
        }
        if attribute.is_empty() {
            return Err("the attribute's name is empty".to_owned());
        }
        if label.len() > LABEL_BYTES_MAX {
            return Err(format!("the label is longer than {LABEL_BYTES_MAX} bytes"));
        }
        if label.starts_with("__") || label == "tenant" || label == "tracker" {
            return Err(format!("the label {label} is reserved"));
        }
        Ok(Self {
            attribute: attribute.to_owned(),
            is_of_resource: of_span.is_none(),
            is_of_span: of_resource.is_none(),
            label,
        })
    }
}
