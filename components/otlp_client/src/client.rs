//! A bare OTLP client for forwarders and own traces, which have queues and metrics of their own.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use vivace_boxed::boxed;
use vivace_shards::time::Instant;

use crate::outcome::{ExportError, Exported};
use crate::settings::{ExporterSettings, TENANT};
use crate::transport::{TIMED_OUT, Transport};

/// The connections of one shard to one endpoint.
pub struct OtlpClient(Transport);

impl OtlpClient {
    /// Has to be called on a shard. Connects with the first request.
    pub fn new(settings: ExporterSettings) -> Self {
        Self(Transport::new(settings))
    }

    /// One try with an OTLP protobuf request, with only the headers of the settings.
    #[boxed]
    pub async fn try_send(&self, request: Bytes) -> Result<Exported, ExportError> {
        self.send(self.0.settings.headers.clone(), request).await
    }

    /// The same with a tenant in `X-Scope-OrgID`. Rejected spans are an error too.
    #[boxed]
    pub async fn send_for(&self, tenant: &str, request: Bytes) -> Result<(), String> {
        let mut headers = self.0.settings.headers.clone();
        let tenant = HeaderValue::try_from(tenant).map_err(|error| error.to_string())?;
        headers.insert(TENANT, tenant);
        let sent = self.send(headers, request).await;
        let exported = sent.map_err(|error| error.message)?;
        match exported.rejected_spans {
            0 => Ok(()),
            spans => Err(format!(
                "{spans} spans were rejected by {}",
                exported.message
            )),
        }
    }

    async fn send(&self, headers: HeaderMap, request: Bytes) -> Result<Exported, ExportError> {
        let settings = &self.0.settings;
        let deadline = Instant::now().saturating_add(settings.timeout);
        let describe = |text: &str| {
            let own = format!("no response within {:?}", settings.timeout);
            let text = settings.sanitize(&text.replace(TIMED_OUT, &own));
            format!("{}: {text}", settings.address)
        };
        let mut outcome = self.0.send(headers, request, deadline).await;
        match &mut outcome {
            Ok(exported) => exported.message = describe(&exported.message),
            Err(failure) => failure.message = describe(&failure.message),
        }
        Ok(outcome?)
    }
}
