//! AWS credentials, found in the order of the AWS SDKs: keys, web identity, container, EC2 instance. `role_arn` is assumed
//! with them.

mod sts;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use object_store::RetryConfig;
use object_store::aws::{
    AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider,
};
use vivace_api_client::{chain, install_tls_provider};
use vivace_config::blocks::remote_write::SigV4;

use self::sts::Role;
use super::refused::{Refused, refused};
use super::secrets::Secret;

/// Looks up an environment variable. None: it is unset or empty.
pub type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

pub fn process_environment(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

pub struct Credentials {
    source: Source,
    role: Option<Role>,
}

enum Source {
    Keys(Arc<AwsCredential>),
    /// As with IAM roles for service accounts in EKS. The token is read again for each session: it is rotated.
    WebIdentity {
        role: Box<Role>,
        token: Secret,
    },
    /// The role of an ECS task, an EKS pod identity or an EC2 instance.
    Host(AwsCredentialProvider),
}

impl Credentials {
    /// Makes no request.
    pub fn new(
        written: &SigV4,
        region: &str,
        environment: Environment<'_>,
    ) -> Result<Self, Refused> {
        if written.role_arn.is_empty() && !written.external_id.is_empty() {
            return Err(refused("external_id", "has no effect without role_arn"));
        }
        let role = |arn: &str| Role::new(arn, region, written.use_fips_sts_endpoint, environment);
        let source = if let Some(keys) = keys(written, environment)? {
            Source::Keys(Arc::new(keys))
        } else if let Some(file) = environment("AWS_WEB_IDENTITY_TOKEN_FILE") {
            let why = "AWS_WEB_IDENTITY_TOKEN_FILE is set without AWS_ROLE_ARN";
            let arn = environment("AWS_ROLE_ARN").ok_or_else(|| refused("access_key", why))?;
            Source::WebIdentity {
                role: Box::new(role(&arn)?),
                token: Secret::File(file.into()),
            }
        } else {
            Source::Host(host(environment)?)
        };
        let role = match written.role_arn.as_str() {
            "" => None,
            arn => Some(role(arn)?.with_external_id(&written.external_id)),
        };
        Ok(Self { source, role })
    }

    /// Credentials that are valid now. Errors have no secrets.
    pub async fn get(&self) -> Result<Arc<AwsCredential>, String> {
        match &self.role {
            Some(role) => role.assume(self.source.get()).await,
            None => self.source.get().await,
        }
    }
}

impl Source {
    async fn get(&self) -> Result<Arc<AwsCredential>, String> {
        match self {
            Self::Keys(keys) => Ok(Arc::clone(keys)),
            Self::WebIdentity { role, token } => role.assume_with_web_identity(token).await,
            Self::Host(provider) => provider.get_credential().await.map_err(|error| {
                let error = chain(&error);
                format!("failed to get AWS credentials from the container or instance: {error}")
            }),
        }
    }
}

/// The keys of the configuration, else those of the environment.
fn keys(written: &SigV4, environment: Environment<'_>) -> Result<Option<AwsCredential>, Refused> {
    let set = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
    let found = match (set(&written.access_key), set(written.secret_key.reveal())) {
        (None, None) => (
            environment("AWS_ACCESS_KEY_ID"),
            environment("AWS_SECRET_ACCESS_KEY"),
            environment("AWS_SESSION_TOKEN"),
        ),
        (key_id, secret_key) => (key_id, secret_key, None),
    };
    match found {
        (None, None, _) => Ok(None),
        (Some(key_id), Some(secret_key), token) => Ok(Some(AwsCredential {
            key_id,
            secret_key,
            token,
        })),
        _ => {
            let why = "access_key and secret_key must be set together, here or in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
            Err(refused("access_key", why))
        }
    }
}

/// `object_store` has providers for containers and instances, but hands them out only as a part of an S3 client.
fn host(environment: Environment<'_>) -> Result<AwsCredentialProvider, Refused> {
    let relative = environment("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    let full = environment("AWS_CONTAINER_CREDENTIALS_FULL_URI");
    let token_file = environment("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    let is_disabled = environment("AWS_EC2_METADATA_DISABLED")
        .is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let problem = match (&relative, &full, &token_file) {
        (None, Some(_), None) => Some(
            "AWS_CONTAINER_CREDENTIALS_FULL_URI is set without AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
        ),
        (None, None, _) if is_disabled => Some(
            "no AWS credentials: there are no keys, no web identity and no container role, and AWS_EC2_METADATA_DISABLED is true",
        ),
        _ => None,
    };
    if let Some(why) = problem {
        return Err(refused("access_key", why));
    }
    // The sender retries, with its own backoff.
    let no_retries = RetryConfig {
        max_retries: 0,
        ..RetryConfig::default()
    };
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name("unused")
        .with_retry(no_retries);
    let metadata = environment("AWS_EC2_METADATA_SERVICE_ENDPOINT");
    for (key, value) in [
        (Key::ContainerCredentialsRelativeUri, relative),
        (Key::ContainerCredentialsFullUri, full),
        (Key::ContainerAuthorizationTokenFile, token_file),
        (Key::MetadataEndpoint, metadata),
    ] {
        if let Some(value) = value {
            builder = builder.with_config(key, value.trim_end_matches('/'));
        }
    }
    install_tls_provider();
    let store = builder.build();
    let store = store.map_err(|error| refused("access_key", chain(&error)))?;
    Ok(Arc::clone(store.credentials()))
}
