//! The HTTP client below a store.

use std::sync::Arc;

use async_trait::async_trait;
use http::Uri;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientOptions, Error as StoreError};
use tokio::sync::Semaphore;
use vivace_api_client::with_tls;
use vivace_config::blocks::tls::ClientTls;
use vivace_shards::client_keys;
use vivace_shards::watch::Watched;

use super::gcs_emulator::JsonOnly;
use super::service::{Patience, Service};
use crate::limits::REQUESTS_AT_ONCE;
use crate::metrics::Requests;

/// Makes the clients of a store and of those who give credentials for it (see [`Service`]).
#[derive(Clone, Debug)]
pub(super) struct Connector {
    service: Service,
    gcs_emulator: bool,
}

impl Connector {
    /// `store`: its address.
    pub(super) fn new(
        store: &str,
        tls: Option<&ClientTls>,
        patience: Patience,
    ) -> Result<Self, String> {
        let files = tls.map_or_else(Vec::new, |tls| client_keys!(tls).files());
        let (tls, own, url) = (tls.cloned(), patience.clone(), store.to_owned());
        let client = Watched::new(files, move || {
            vivace_api_client::build(&url, &|| configured(&own, tls.as_ref()), |why| why)
        })?;
        let service = Service {
            client: HttpClient::new(Reloaded(client)),
            patience,
            requests: Requests::new(),
            at_once: Arc::new(Semaphore::new(REQUESTS_AT_ONCE)),
            store: Uri::default(),
        };
        Self {
            service,
            gcs_emulator: false,
        }
        .at(store)
    }

    /// The same for a store at another address.
    pub(super) fn at(&self, store: &str) -> Result<Self, String> {
        let mut moved = self.clone();
        let uri = store.parse();
        moved.service.store = uri.map_err(|error| format!("endpoint {store}: {error}"))?;
        Ok(moved)
    }

    /// For a store that speaks Google's JSON interface only.
    pub(super) fn for_gcs_emulator(mut self) -> Self {
        self.gcs_emulator = true;
        self
    }

    /// For requests of our own.
    pub(super) fn service(&self) -> Service {
        self.service.clone()
    }

    /// The options that builders of stores get.
    pub(super) fn options(&self) -> ClientOptions {
        ClientOptions::new().with_allow_http(true)
    }
}

/// A client that is made again when the files of its certificates change.
#[derive(Debug)]
struct Reloaded(Arc<Watched<reqwest::Client>>);

#[async_trait]
impl HttpService for Reloaded {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        self.0.get().call(request).await
    }
}

fn configured(
    patience: &Patience,
    tls: Option<&ClientTls>,
) -> Result<reqwest::ClientBuilder, String> {
    let builder = vivace_api_client::builder()
        .connect_timeout(patience.connect)
        .read_timeout(patience.stall)
        // Many requests at once are quicker over many connections.
        .http1_only();
    match tls {
        Some(tls) => with_tls(builder, &client_keys!(tls)).map_err(|error| error.why),
        None => Ok(builder),
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> Result<HttpClient, StoreError> {
        let mut service = self.service.clone();
        if self.gcs_emulator {
            service.client = HttpClient::new(JsonOnly::new(service.client));
        }
        Ok(HttpClient::new(service))
    }
}
