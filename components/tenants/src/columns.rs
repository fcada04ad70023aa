//! The layout of a tenant's blocks: format and dedicated columns.

use std::time::Duration;

use uuid::Uuid;
use vivace_block::dedicated::{self, ColumnOption, DedicatedColumn};
use vivace_block::{Format, WellKnown};
use vivace_block_writer::Options;
use vivace_columns::Level;
use vivace_config::Config;
use vivace_config::blocks::storage::{self, BlockVersion, ColumnScope, ColumnType};
use vivace_engine::Dedicated;

use crate::ShardLimits;

impl ShardLimits {
    /// How a tenant's blocks are written. `build` is the revision that they name as their writer.
    pub fn block_options(&self, tenant: &str, build: &'static str) -> Options {
        let columns = &self.of(tenant).limits.storage.parquet_dedicated_columns;
        block_options(self.config(), columns, build)
    }

    /// Blocks that end in the same window of this length are merged. None: the tenant's blocks are not compacted.
    pub fn compaction_window(&self, tenant: &str) -> Option<Duration> {
        let own = &self.of(tenant).limits.compaction;
        let all = &self.config().backend_scheduler.provider.compaction;
        (!own.compaction_disabled).then(|| match own.compaction_window.as_std() {
            Duration::ZERO => all.compaction.compaction_window.as_std(),
            window => window,
        })
    }

    /// The attributes that queries of a tenant treat as dedicated columns.
    pub fn dedicated(&self, tenant: &str) -> Dedicated {
        let columns = &self.of(tenant).limits.storage.parquet_dedicated_columns;
        dedicated(self.config(), columns)
    }
}

/// How blocks are written for a tenant with these columns of its own; none: those of all tenants. Whoever writes one names it.
fn block_options(
    config: &Config,
    own_columns: &[storage::DedicatedColumn],
    build: &'static str,
) -> Options {
    let block = &config.storage.trace.block;
    let columns = columns_of(config, own_columns);
    Options {
        format: match block.version {
            BlockVersion::Unset | BlockVersion::VParquet5 => Format::VParquet5,
            BlockVersion::VParquet3 | BlockVersion::VParquet4 => Format::VParquet4,
        },
        dedicated: dedicated_columns(columns),
        row_group_bytes: block.parquet_row_group_size_bytes,
        // Checked when the configuration was read.
        zstd_level: i32::try_from(block.zstd_level).unwrap_or(i32::MAX),
        bloom_false_positive: block.bloom_filter_false_positive,
        bloom_shard_bytes: block.bloom_filter_shard_size_bytes,
        sidecar: block.write_sidecars,
        build,
        ..Options::new(Format::VParquet5, "", Uuid::nil())
    }
}

fn columns_of<'c>(
    config: &'c Config,
    own: &'c [storage::DedicatedColumn],
) -> &'c [storage::DedicatedColumn] {
    match own {
        [] => &config.storage.trace.block.parquet_dedicated_columns,
        own => own,
    }
}

/// What queries take for attributes with columns of their own: those configured, and those that blocks have always had. Only columns of
/// texts read as one where they have no value, and not all formats have others.
fn dedicated(config: &Config, own_columns: &[storage::DedicatedColumn]) -> Dedicated {
    let configured = dedicated_columns(columns_of(config, own_columns));
    let of_texts = configured
        .into_iter()
        .filter(|column| column.kind == dedicated::Kind::String);
    let configured = of_texts.map(|column| {
        let level = match column.scope {
            dedicated::Scope::Resource => Level::Resource,
            dedicated::Scope::Span => Level::Span,
            dedicated::Scope::Event => Level::Event,
        };
        (level, column.name.into())
    });
    let known = |level, all: &'static [WellKnown]| {
        let of_texts = all
            .iter()
            .filter(|known| known.kind() == dedicated::Kind::String);
        let attributes = of_texts.map(|known| known.attribute());
        // A missing service name reads as empty.
        let optional = attributes.filter(|name| *name != WellKnown::ServiceName.attribute());
        optional.map(move |name| (level, name.into()))
    };
    configured
        .chain(known(Level::Resource, &WellKnown::OF_RESOURCE))
        .chain(known(Level::Span, &WellKnown::OF_SPAN))
        .collect()
}

/// The columns that make sense; the configuration has been warned of the others.
fn dedicated_columns(columns: &[storage::DedicatedColumn]) -> Vec<DedicatedColumn> {
    let mut out: Vec<DedicatedColumn> = Vec::with_capacity(columns.len());
    for column in columns {
        let scope = match column.scope {
            ColumnScope::Resource => dedicated::Scope::Resource,
            ColumnScope::Span => dedicated::Scope::Span,
            ColumnScope::Event => dedicated::Scope::Event,
            ColumnScope::Unset => continue,
        };
        let kind = match column.kind {
            ColumnType::Text => dedicated::Kind::String,
            ColumnType::Int => dedicated::Kind::Int,
        };
        let twice = |one: &DedicatedColumn| one.scope == scope && one.name == column.name;
        if column.name.is_empty() || out.iter().any(twice) {
            continue;
        }
        let options = column
            .options
            .iter()
            .filter_map(|option| match (option.as_str(), kind) {
                ("array", _) => Some(ColumnOption::Array),
                ("blob", dedicated::Kind::String) => Some(ColumnOption::Blob),
                _ => None,
            });
        out.push(DedicatedColumn {
            scope,
            name: column.name.clone(),
            kind,
            options: options.collect(),
        });
    }
    out
}
