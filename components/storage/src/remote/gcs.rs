//! Google Cloud Storage.

use std::sync::Arc;
use std::time::Duration;

use object_store::Attribute;
use object_store::gcp::GoogleCloudStorageBuilder;
use vivace_config::blocks::object_stores::GcsStore;
use vivace_config::blocks::tls::ClientTls;

use super::connector::Connector;
use super::failure::chain;
use super::gcs_credentials::GoogleCredentials;
use super::resumable::Resumable;
use super::site::Site;
use super::{Hedge, Made, Patience, metadata, no_retries, patience};

const FIRST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// The store, or its name and what is wrong with its configuration.
pub(super) fn make(
    config: &GcsStore,
    change: impl Fn(&mut Patience),
) -> Result<Made, (String, String)> {
    let name = format!("gcs bucket {}", config.bucket_name);
    build(config, name.clone(), change).map_err(|cause| (name, cause))
}

fn build(config: &GcsStore, name: String, change: impl Fn(&mut Patience)) -> Result<Made, String> {
    let attempts = config.max_retries.saturating_add(1);
    let mut patience = patience(attempts, FIRST_PAUSE, LONGEST_PAUSE);
    change(&mut patience);
    let tls = ClientTls {
        tls_insecure_skip_verify: config.insecure,
        ..ClientTls::default()
    };
    let base = base_url(&config.endpoint, config.insecure);
    let mut connector = Connector::new(&base, Some(&tls), patience)?;
    // Google itself answers nothing without credentials, so this is an emulator.
    let emulator = config.insecure && !config.endpoint.is_empty();
    let service = connector.service();
    if emulator {
        connector = connector.for_gcs_emulator();
    }
    let mut builder = GoogleCloudStorageBuilder::new()
        .with_bucket_name(&config.bucket_name)
        .with_base_url(&base)
        // Objects are deleted one by one, and a batch would go to another API, which proxies and emulators may lack.
        .with_disable_bulk_delete(true)
        .with_client_options(connector.options())
        .with_retry(no_retries())
        .with_http_connector(connector);
    let credentials = match config.insecure {
        true => None,
        false => Some(Arc::new(GoogleCredentials::find(
            builder.clone(),
            service.clone(),
        )?)),
    };
    builder = match &credentials {
        Some(credentials) => builder.with_credentials(Arc::clone(credentials) as _),
        // A token that is not sent keeps it from looking for credentials.
        None => builder.with_bearer_token("").with_skip_signature(true),
    };
    let store = builder.build().map_err(|error| chain(&error))?;
    let resumable = Resumable {
        service,
        credentials: (!config.insecure).then(|| Arc::clone(store.credentials())),
        bucket: config.bucket_name.clone(),
    };
    let mut attributes = metadata(&config.object_metadata);
    if !config.object_cache_control.is_empty() {
        let control = config.object_cache_control.clone().into();
        attributes.insert(Attribute::CacheControl, control);
    }
    Ok(Made {
        name,
        site: Site::fixed(Arc::new(store)),
        credentials: credentials.map(|credentials| credentials as _),
        prefix: config.prefix.clone(),
        attributes,
        tags: Default::default(),
        part_bytes: config.chunk_buffer_size,
        // They are taken in order.
        parts_in_flight: 1,
        resumable: Some(Arc::new(resumable)),
        write_interval: Duration::from_secs(1),
        hedge: Hedge::new(config.hedge_requests_at, config.hedge_requests_up_to),
        // The emulator cannot begin in the middle.
        listings: match emulator {
            true => 1,
            false => config.list_blocks_concurrency,
        },
    })
}

/// Scheme and host of an endpoint, which may name the path of the JSON interface (`/storage/v1/`): paths are added to it here.
fn base_url(endpoint: &str, insecure: bool) -> String {
    if endpoint.is_empty() {
        return "https://storage.googleapis.com".to_owned();
    }
    let usual = if insecure { "http" } else { "https" };
    let (scheme, rest) = endpoint.split_once("://").unwrap_or((usual, endpoint));
    let host = rest.split('/').next().unwrap_or(rest);
    format!("{scheme}://{host}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_of_emulators() {
        let url = base_url;
        assert_eq!(url("", true), "https://storage.googleapis.com");
        assert_eq!(url("gcs:4443", true), "http://gcs:4443");
        assert_eq!(url("gcs:4443", false), "https://gcs:4443");
        assert_eq!(
            url("https://gcs:4443/storage/v1/", true),
            "https://gcs:4443"
        );
    }
}
