//! The arguments of `vivace gateway`.

use clap::{Args, Parser, Subcommand};
use vivace_access::Digest;
use vivace_api_client::Credentials;

const STATUSES: [&str; 3] = ["active", "read_only", "inactive"];

/// Tokens, access policies, tenants and the audit log.
///
/// `init` and `restore` work on the store, `audit` on files. The other commands call a running server:
///
///   vivace gateway init -config.file=vivace.yaml > admin.token
///   vivace gateway policy create ingest --scope traces:write --token-file admin.token
///   vivace gateway token create collector --policy ingest --token-file admin.token
#[derive(Debug, Parser)]
#[command(
    name = "vivace gateway",
    disable_help_subcommand = true,
    verbatim_doc_comment
)]
pub struct Arguments {
    #[command(flatten)]
    pub(super) connection: Connection,
    #[command(subcommand)]
    pub(super) command: Command,
}

#[derive(Debug, Args)]
pub struct Connection {
    /// The HTTP address of the server.
    #[arg(
        long,
        global = true,
        default_value = "http://localhost:3200",
        value_name = "URL"
    )]
    pub server: String,
    #[command(flatten)]
    pub credentials: Credentials,
    /// Have the server check a change without making it.
    #[arg(long, global = true)]
    pub dry_run: bool,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Creates the first admin token in the store, and prints it, or creates --token-file with it. A server may be running.
    ///
    /// With a store on a local disk, run it as the user of the server.
    #[command(override_usage = "vivace gateway init -config.file=FILE [OPTIONS]")]
    Init {
        /// Create another admin token although one exists.
        #[arg(long)]
        additional: bool,
        /// Start over: all tokens, access policies and tenant entries are lost.
        #[arg(long, conflicts_with = "additional")]
        reset: bool,
    },
    /// Replaces all tokens, access policies and tenant entries, in a way that running servers accept.
    ///
    /// Tokens that were created after the copy stop working, and those that were revoked after it work again.
    #[command(override_usage = "vivace gateway restore -config.file=FILE [--file FILE]")]
    Restore {
        /// A backup of vivace_gateway.json, or a copy from gateway.store.cache_path (default: the object in the store).
        #[arg(long)]
        file: Option<String>,
    },
    /// Access policies: scopes, tenants and label policies.
    #[command(subcommand)]
    Policy(Policies),
    /// Tokens.
    #[command(subcommand)]
    Token(Tokens),
    /// Tenants. A tenant needs an entry only to be read-only or inactive.
    #[command(subcommand)]
    Tenant(Tenants),
    /// Shows the name, scopes and tenants of your credential.
    Whoami,
    /// Prints a header that opens the status and ring pages of the components behind a gateway for one minute.
    ///
    /// It is signed with gateway.cluster_key_file: curl -H "$(vivace gateway operator-header -config.file=FILE)" URL
    #[command(override_usage = "vivace gateway operator-header -config.file=FILE")]
    OperatorHeader,
    /// The audit log.
    #[command(subcommand)]
    Audit(Audit),
}

#[derive(Debug, Subcommand)]
pub enum Common {
    /// Lists entries as JSON.
    List {
        /// Include inactive, revoked and expired ones.
        #[arg(long)]
        all: bool,
    },
    /// Shows one entry as JSON.
    Get { name: String },
    /// Removes a policy, revokes a token, or makes a tenant inactive. No spans are deleted.
    #[command(alias = "revoke")]
    Delete {
        name: String,
        /// Remove a policy even if it has active tokens, and revoke them.
        #[arg(long)]
        revoke_tokens: bool,
    },
}

#[derive(Debug, Subcommand)]
pub enum Policies {
    /// Creates an access policy.
    Create(PolicyFields),
    /// Replaces the given fields of an access policy.
    Update(PolicyFields),
    #[command(flatten)]
    Common(Common),
}

#[derive(Debug, Args)]
pub struct PolicyFields {
    pub name: String,
    /// traces:read, traces:write, traces:delete, adaptive-traces:read, adaptive-traces:admin, overrides:read,
    /// overrides:write, operator or admin; can be repeated.
    #[arg(long = "scope", value_name = "SCOPE", value_delimiter = ',')]
    pub scopes: Vec<String>,
    /// A tenant, or * for all; can be repeated. A new policy has single-tenant by default.
    #[arg(long = "tenant", value_name = "TENANT")]
    pub tenants: Vec<String>,
    /// Limits reads to matching spans, such as '{ resource.service.name = "cart" }'; can be repeated.
    #[arg(long = "selector", value_name = "SELECTOR")]
    pub selectors: Vec<String>,
    /// A resource attribute that is set on all written spans; can be repeated.
    #[arg(long = "write-attribute", value_name = "KEY=VALUE")]
    pub write_attributes: Vec<String>,
    /// The whole policy as JSON.
    #[arg(long, conflicts_with_all = ["scopes", "tenants", "selectors", "write_attributes"])]
    pub file: Option<String>,
}

#[derive(Debug, Subcommand)]
pub enum Tokens {
    /// Creates a token and prints it. It can't be shown again.
    Create {
        name: String,
        /// Its access policy.
        #[arg(long)]
        policy: String,
        /// A time such as 2030-01-31T00:00:00Z, a duration such as 90d, or never (default: gateway.tokens.default_ttl).
        #[arg(long)]
        expiration: Option<String>,
    },
    /// Gives a token a new secret and prints it.
    Rotate {
        name: String,
        /// How long the old secret keeps working (default: 24h).
        #[arg(long, value_name = "DURATION")]
        grace: Option<String>,
        /// As for `create` (default: the lifetime of the old secret).
        #[arg(long)]
        expiration: Option<String>,
        /// During the grace period of an earlier rotation: which of the two secrets stops working at once.
        #[arg(long, value_parser = ["previous", "current"])]
        discard: Option<String>,
    },
    #[command(flatten)]
    Common(Common),
}

#[derive(Debug, Subcommand)]
pub enum Tenants {
    /// Creates the entry of a tenant.
    Create(TenantFields),
    /// Sets the status of a tenant.
    Update {
        name: String,
        #[arg(long, value_parser = STATUSES)]
        status: String,
    },
    #[command(flatten)]
    Common(Common),
}

#[derive(Debug, Args)]
pub struct TenantFields {
    pub name: String,
    #[arg(long, default_value = "active", value_parser = STATUSES)]
    pub status: String,
}

#[derive(Debug, Subcommand)]
pub enum Audit {
    /// Checks the hash chain of one process's audit log.
    Verify {
        /// Files, oldest first. A log and its rotated files (FILE.1, FILE.2) may come in any order.
        #[arg(required = true, value_name = "FILE")]
        files: Vec<String>,
        /// A head from an "audit log checkpoint" line of the process log; can be repeated. Without one, truncation and a
        /// recomputed chain go unnoticed.
        #[arg(long = "head", value_name = "HASH")]
        heads: Vec<Digest>,
    },
}
