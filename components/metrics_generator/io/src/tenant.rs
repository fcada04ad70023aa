//! What a tenant adds to requests.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderName};
use vivace_config::types::Secret;

use crate::endpoint::{header, is_protocol};

const ORG_ID: HeaderName = HeaderName::from_static("x-scope-orgid");

/// The settings of one tenant. They may change at any time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TenantSettings {
    /// `metrics_generator.remote_write_headers` of the tenant's overrides. They win over those of an endpoint.
    pub headers: BTreeMap<String, Secret>,
    /// Sent as `X-Scope-OrgID`, unless a header of that name is configured.
    pub org_id: Option<String>,
    /// Whether native histograms are sent.
    pub native_histograms: bool,
}

/// The same, ready to use.
#[derive(Debug)]
pub struct Tenant {
    headers: HeaderMap,
    org_id: HeaderMap,
    pub native_histograms: bool,
}

impl Tenant {
    /// Headers that cannot be sent are left out, and logged.
    pub fn new(name: &str, settings: &TenantSettings) -> Self {
        let mut headers = HeaderMap::new();
        for (key, value) in &settings.headers {
            match header(key, value.reveal()) {
                Ok((key, _)) if is_protocol(&key) => tracing::warn!(
                    tenant = name, header = %key,
                    "a tenant's remote_write_headers cannot set this header; ignoring it"
                ),
                Ok((key, value)) => drop(headers.insert(key, value)),
                Err(error) => tracing::warn!(
                    tenant = name, %error,
                    "invalid header in a tenant's remote_write_headers; ignoring it"
                ),
            }
        }
        let mut org_id = HeaderMap::new();
        if let Some(id) = &settings.org_id {
            match id.parse() {
                Ok(id) => drop(org_id.insert(ORG_ID, id)),
                Err(_) => tracing::warn!(
                    tenant = name,
                    "the tenant ID is not a valid header value; sending without X-Scope-OrgID"
                ),
            }
        }
        Self {
            headers,
            org_id,
            native_histograms: settings.native_histograms,
        }
    }

    /// The headers of a request to an endpoint that has these.
    pub fn headers(&self, endpoint: &HeaderMap) -> HeaderMap {
        let mut all = self.org_id.clone();
        // A name that is there is replaced, with all of its values.
        all.extend(endpoint.clone());
        all.extend(self.headers.clone());
        all
    }
}
