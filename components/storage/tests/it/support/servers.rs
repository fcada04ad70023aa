//! Object stores started for a test, each on a free port of its own and gone with it.
//!
//! They stand in the folder that `VIVACE_TEST_STORES` names (`core/testkit/install.sh stores` makes it).

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use vivace_config::blocks::object_stores::StoreKind;
use vivace_config::blocks::storage::TraceStorage;
use vivace_config::types::Secret;
use vivace_testkit::{Process, Tool, free_address, installed, servers};

use super::{Result, scratch};

pub const BUCKET: &str = "traces";
const AZURE_ACCOUNT: &str = "devstoreaccount1";
/// The key that every Azurite has.
const AZURE_KEY: &str =
    "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw==";

/// A running store.
pub struct Server {
    pub kind: StoreKind,
    pub address: SocketAddr,
    _process: Process,
    /// Removed after the process has ended.
    data: Vec<tempfile::TempDir>,
}

fn script(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/servers")
        .join(name)
}

impl Server {
    /// S3 by moto. The tenant `many` has `blocks` blocks, here and below. None if the stores are not installed.
    pub fn s3(blocks: usize) -> Result<Option<Self>> {
        let Some(folder) = installed(Tool::Stores) else {
            return Ok(None);
        };
        let address = free_address()?;
        let command = servers::s3(&folder, address, blocks);
        Self::start(StoreKind::S3, address, command).map(Some)
    }

    /// S3 over TLS; `pem` holds a certificate and its key.
    pub fn s3_over_tls(pem: [&Path; 2]) -> Result<Option<Self>> {
        let Some(folder) = installed(Tool::Stores) else {
            return Ok(None);
        };
        let address = free_address()?;
        let mut command = servers::s3(&folder, address, 0);
        command.args(pem);
        Self::start(StoreKind::S3, address, command).map(Some)
    }

    /// Google's by fake-gcs-server.
    pub fn gcs(blocks: usize) -> Result<Option<Self>> {
        let Some(folder) = installed(Tool::Stores) else {
            return Ok(None);
        };
        let address = free_address()?;
        let data = vec![scratch()?, tempfile::tempdir()?];
        let mut command = Command::new(folder.join("python/bin/python"));
        command
            .arg(script("gcs.py"))
            .args([address.port().to_string(), blocks.to_string()])
            .args(data.iter().map(tempfile::TempDir::path));
        let mut server = Self::start(StoreKind::Gcs, address, command)?;
        server.data = data;
        Ok(Some(server))
    }

    /// Azure's by Azurite.
    pub fn azure(blocks: usize) -> Result<Option<Self>> {
        let Some(folder) = installed(Tool::Stores) else {
            return Ok(None);
        };
        let address = free_address()?;
        let mut command = Command::new("node");
        command
            .arg(script("azure.mjs"))
            .arg(folder.join("node/node_modules/azurite"))
            .args([address.port().to_string(), blocks.to_string()]);
        Self::start(StoreKind::Azure, address, command).map(Some)
    }

    fn start(kind: StoreKind, address: SocketAddr, mut command: Command) -> Result<Self> {
        command
            .stdout(Stdio::null())
            .stderr(match std::env::var_os("VIVACE_TEST_STORES_LOG") {
                Some(_) => Stdio::inherit(),
                None => Stdio::null(),
            });
        Ok(Self {
            kind,
            address,
            _process: Process::serve(&mut command, address)?,
            data: Vec::new(),
        })
    }

    /// The configuration of this store, at another address if a proxy stands before it.
    pub fn config(&self, address: SocketAddr) -> TraceStorage {
        configure(self.kind, address)
    }
}

/// A configuration of a store at an address.
pub fn configure(kind: StoreKind, address: SocketAddr) -> TraceStorage {
    let mut config = TraceStorage {
        backend: kind,
        ..TraceStorage::default()
    };
    config.s3.bucket = BUCKET.into();
    config.s3.endpoint = address.to_string();
    config.s3.insecure = true;
    config.s3.access_key = "access".into();
    config.s3.secret_key = Secret::new("secret");
    config.gcs.bucket_name = BUCKET.into();
    config.gcs.endpoint = format!("http://{address}/storage/v1/");
    config.gcs.insecure = true;
    config.azure.container_name = BUCKET.into();
    config.azure.storage_account_name = AZURE_ACCOUNT.into();
    config.azure.storage_account_key = Secret::new(AZURE_KEY);
    config.azure.endpoint_suffix = address.to_string();
    config
}

/// Puts the blocks under a folder of the bucket.
pub fn set_prefix(config: &mut TraceStorage, prefix: &str) {
    for place in [
        &mut config.s3.prefix,
        &mut config.gcs.prefix,
        &mut config.azure.prefix,
    ] {
        *place = prefix.to_owned();
    }
}

/// Sends a read again when there is no answer after this time.
pub fn set_hedging(config: &mut TraceStorage, after: vivace_config::types::Duration) {
    for place in [
        &mut config.s3.hedge_requests_at,
        &mut config.gcs.hedge_requests_at,
        &mut config.azure.hedge_requests_at,
    ] {
        *place = after;
    }
}
