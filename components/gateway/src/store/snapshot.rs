//! One revision of the document, ready for requests.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use vivace_access::{Directory, Document, Problem};
use vivace_protocol::otlp::WriteAttributes;

pub struct Snapshot {
    pub bytes: Bytes,
    pub document: Document,
    pub directory: Directory,
    /// By access policy.
    pub write_attributes: HashMap<String, WriteAttributes>,
}

impl Snapshot {
    pub fn parse(bytes: Bytes) -> Result<Arc<Self>, String> {
        Self::new(Document::parse(&bytes)?, bytes).map_err(|problem| problem.message)
    }

    pub fn new(document: Document, bytes: Bytes) -> Result<Arc<Self>, Problem> {
        let mut write_attributes = HashMap::new();
        for policy in document
            .access_policies
            .iter()
            .filter(|policy| !policy.write_attributes.is_empty())
        {
            let checked = WriteAttributes::new(policy.write_attributes.clone());
            let checked = checked.map_err(|error| {
                Problem::invalid(&format!("access policy {}", policy.name), error)
            })?;
            write_attributes.insert(policy.name.clone(), checked);
        }
        Ok(Arc::new(Self {
            directory: Directory::new(&document)?,
            bytes,
            document,
            write_attributes,
        }))
    }
}
