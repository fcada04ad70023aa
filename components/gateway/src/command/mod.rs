//! `vivace gateway`: the command line of the admin API, the first token, and the check of the audit log.

mod arguments;
mod init;
mod owner;
mod remote;
mod restore;
mod verify;

use serde_json::{Map, Value, json};
use vivace_config::Config;
use vivace_gateway_proxy::{ClusterKeys, assertion};
use vivace_shards::BoxError;

pub use self::arguments::Arguments;
use self::arguments::{Audit, Command, Common, Policies, PolicyFields, Tenants, Tokens};
pub use self::init::init;
pub use self::owner::check_owner;
use self::remote::Server;
pub use self::restore::{reset, restore};

const POLICIES: &str = "accesspolicies";

impl Arguments {
    /// Whether the command works on the store or the cluster key, and so takes the flags of the server.
    pub fn takes_config(&self) -> bool {
        matches!(
            self.command,
            Command::Init { .. } | Command::Restore { .. } | Command::OperatorHeader
        )
    }

    /// Returns what is to be printed. `config` is called only if the command takes it.
    pub fn run(
        self,
        config: impl FnOnce() -> Result<Config, BoxError>,
    ) -> Result<String, BoxError> {
        let server = || Server::new(&self.connection);
        let value = match &self.command {
            Command::Init { .. } | Command::Restore { .. } if self.connection.dry_run => {
                return Err("init and restore have no --dry-run".into());
            }
            Command::Restore { file } => return restore::run(config()?, file.as_deref()),
            Command::Init { additional, reset } => {
                return init::run(
                    config()?,
                    *additional,
                    *reset,
                    self.connection.credentials.token_file.as_deref(),
                );
            }
            Command::Audit(Audit::Verify { files, heads }) => return verify::run(files, heads),
            Command::OperatorHeader => return operator_header(&config()?),
            Command::Whoami => server()?.whoami()?,
            Command::Policy(Policies::Common(command)) => common(&server()?, POLICIES, command)?,
            Command::Token(Tokens::Common(command)) => common(&server()?, "tokens", command)?,
            Command::Tenant(Tenants::Common(command)) => common(&server()?, "tenants", command)?,
            Command::Policy(Policies::Create(fields)) => {
                let realms = json!({"realms": [{"tenant": vivace_config::tenant::SINGLE_TENANT}]});
                server()?.post(&[POLICIES], &policy(fields, realms)?)?
            }
            Command::Policy(Policies::Update(fields)) => {
                server()?.update(POLICIES, &fields.name, |old| policy(fields, old))?
            }
            Command::Token(Tokens::Create {
                name,
                policy,
                expiration,
            }) => {
                return Ok(secret(&server()?.post(
                    &["tokens"],
                    &json!({"name": name, "access_policy": policy, "expiration": expiration}),
                )?));
            }
            Command::Token(Tokens::Rotate {
                name,
                grace,
                expiration,
                discard,
            }) => {
                let mut body = json!({"grace": grace, "expiration": expiration});
                // Earlier releases reject the field.
                if let Some(discard) = discard {
                    body["discard"] = json!(discard);
                }
                return Ok(secret(&server()?.post(&["tokens", name, "rotate"], &body)?));
            }
            Command::Tenant(Tenants::Create(tenant)) => server()?.post(
                &["tenants"],
                &json!({"name": tenant.name, "status": tenant.status}),
            )?,
            Command::Tenant(Tenants::Update { name, status }) => {
                server()?.update("tenants", name, |mut old| {
                    old["status"] = json!(status);
                    Ok(old)
                })?
            }
        };
        Ok(if value.is_null() {
            String::new()
        } else {
            format!("{value:#}\n")
        })
    }
}

fn operator_header(config: &Config) -> Result<String, BoxError> {
    if config.gateway.cluster_key_file.is_empty() {
        return Err("gateway.cluster_key_file is not set; a single process takes a token with the scope operator".into());
    }
    let keys = ClusterKeys::open(&config.gateway.cluster_key_file)?;
    let value = assertion::of_operator(&keys, std::time::UNIX_EPOCH.elapsed()?.as_secs())?;
    Ok(format!("{}: {}\n", assertion::HEADER, value.to_str()?))
}

fn common(server: &Server, resource: &str, command: &Common) -> Result<Value, BoxError> {
    match command {
        Common::List { all } => server.list(resource, *all),
        Common::Get { name } => server.get(resource, name),
        Common::Delete {
            name,
            revoke_tokens,
        } => server.delete(resource, name, *revoke_tokens),
    }
}

/// The token alone, so that it can be redirected to a file. A dry run has none, and shows the entry.
fn secret(entry: &Value) -> String {
    entry["token"]
        .as_str()
        .map_or_else(|| format!("{entry:#}\n"), |token| format!("{token}\n"))
}

/// The file, or `base` with what the flags set. What no flag names stays as it is.
fn policy(fields: &PolicyFields, mut base: Value) -> Result<Value, BoxError> {
    if let Some(path) = &fields.file {
        let read =
            std::fs::read(path).map_err(|error| format!("failed to read {path}: {error}"))?;
        let object: Map<_, _> =
            serde_json::from_slice(&read).map_err(|error| format!("{path}: {error}"))?;
        base = object.into();
    } else if !fields.tenants.is_empty() {
        let old = base["realms"].as_array().cloned().unwrap_or_default();
        let is_restricted = old
            .iter()
            .any(|realm| realm.get("label_policies").is_some());
        let realm = |tenant: &String| match old.iter().find(|realm| realm["tenant"] == *tenant) {
            Some(realm) => Ok(realm.clone()),
            None if is_restricted && fields.selectors.is_empty() => Err(format!(
                "tenant {tenant} would be unrestricted: add --selector, or use --file"
            )),
            None => Ok(json!({"tenant": tenant})),
        };
        base["realms"] = fields.tenants.iter().map(realm).collect::<Result<_, _>>()?;
    }
    if !fields.selectors.is_empty() {
        for realm in base["realms"].as_array_mut().into_iter().flatten() {
            realm["label_policies"] = fields
                .selectors
                .iter()
                .map(|text| json!({"selector": text}))
                .collect();
        }
    }
    if !fields.scopes.is_empty() {
        base["scopes"] = json!(fields.scopes);
    }
    if !fields.write_attributes.is_empty() {
        let pair = |text: &String| {
            text.split_once('=')
                .map(|(key, value)| (key.to_owned(), json!(value)))
        };
        let pairs = fields
            .write_attributes
            .iter()
            .map(pair)
            .collect::<Option<Map<_, _>>>();
        base["write_attributes"] = pairs.ok_or("--write-attribute must be KEY=VALUE")?.into();
    }
    base["name"] = json!(fields.name);
    Ok(base)
}
