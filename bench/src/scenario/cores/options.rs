//! Command line of the `cores` scenario.

use std::path::PathBuf;

use clap::{Args, value_parser};

/// Options of the `cores` scenario.
#[derive(Debug, Clone, Args)]
pub struct CoresOptions {
    /// Numbers of shards of the cores scenario (comma-separated).
    #[arg(long, value_delimiter = ',', default_value = "2,16,64", value_parser = value_parser!(u16).range(1..))]
    pub cores_shards: Vec<u16>,
    /// Those of its baseline.
    #[arg(long, value_delimiter = ',', default_value = "2", value_parser = value_parser!(u16).range(1..))]
    pub cores_baseline_shards: Vec<u16>,
    /// Its variants (comma-separated): plain, or some of tenants, sampling, minio and gzip, joined by +.
    #[arg(long, value_delimiter = ',', default_value = "plain", value_parser = variant)]
    pub cores_variants: Vec<Variant>,
    /// Its spans per second.
    #[arg(long, default_value_t = 20_000, value_parser = value_parser!(u64).range(1_000..=1_000_000))]
    pub cores_rate: u64,
    /// Seconds of its traffic.
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u64).range(1..))]
    pub cores_seconds: u64,
    /// Seconds after its last span in which merges may begin.
    #[arg(long, default_value_t = 100)]
    pub cores_wait: u64,
    /// `memory.limit` of its servers, such as 4GiB [default: the server's].
    #[arg(long)]
    pub cores_memory: Option<String>,
    /// Partitions of their ingest log [default: the server's].
    #[arg(long)]
    pub cores_partitions: Option<u32>,
    /// Milliseconds that are added to each request to MinIO.
    #[arg(long, default_value_t = 50)]
    pub cores_latency: u64,
    /// A MinIO binary, for the variant minio.
    #[arg(long)]
    pub minio: Option<PathBuf>,
}

/// How a run differs from the plain one.
#[derive(Debug, Clone, Default)]
pub struct Variant {
    pub(super) name: String,
    pub(super) tenants: bool,
    pub(super) sampling: bool,
    pub(super) minio: bool,
    pub(super) gzip: bool,
}

fn variant(name: &str) -> Result<Variant, String> {
    let mut variant = Variant {
        name: name.to_owned(),
        ..Variant::default()
    };
    for word in name.split('+') {
        match word {
            "plain" => {}
            "tenants" => variant.tenants = true,
            "sampling" => variant.sampling = true,
            "minio" => variant.minio = true,
            "gzip" => variant.gzip = true,
            _ => return Err("expected plain, tenants, sampling, minio or gzip".into()),
        }
    }
    Ok(variant)
}
