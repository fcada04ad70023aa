//! From what a request presents to a principal and its access policies.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::rc::Rc;
use std::slice;
use std::sync::Arc;

use vivace_access::{Digest, Mapped, Problem, Rights, Time, token};
use vivace_config::blocks::gateway::AuthMode;
use vivace_shards::http::Asking;

use super::Authenticator;
use super::presented::Presented;
use crate::limits::{CACHED_CREDENTIALS, LISTED_NAMES};
use crate::oidc::User;
use crate::store::Snapshot;

pub struct Identity<'a> {
    pub mode: AuthMode,
    pub name: Arc<str>,
    pub policies: Cow<'a, [Arc<Rights>]>,
    pub expires: Option<Time>,
    /// The token of the client that forwards this user. The request gets only what both allow.
    pub client: Option<Box<Identity<'a>>>,
}

/// An identity may still have a problem, such as a revoked token.
type Identified<'a> = (Option<Identity<'a>>, Result<(), Problem>);

/// What one shard has learned about credentials.
#[derive(Default)]
pub struct Learned {
    /// Tokens that a read of the store did not bring. Their retries don't wait again.
    unknown: HashSet<Digest>,
    /// With the generation of the keys that verified them.
    users: HashMap<Digest, (u64, Rc<User>)>,
}

/// What a request has waited for.
pub enum Waited {
    Nothing,
    Store,
    User(Rc<User>),
}

fn invalid_token() -> Problem {
    Problem::new(401, "invalid_token", "the token is not valid")
}

fn no_policy(mode: AuthMode, name: &str, named: &Mapped, misses: &BTreeSet<String>) -> Problem {
    let mut message = format!(
        "no rule in gateway.{}.rules maps {name:?} to an active access policy",
        mode.as_str()
    );
    let tried = named.names().take(LISTED_NAMES);
    let tried: Vec<_> = tried.map(|name| format!("{name:.64}")).collect();
    if !tried.is_empty() {
        message += &format!("; the rules name {tried:?}");
    }
    for miss in misses {
        message += &format!("; {miss}");
    }
    Problem::new(403, "no_policy_for_identity", message)
}

impl Authenticator {
    /// None: it can't be told before [`Self::wait`].
    pub(super) fn identify<'s>(
        &self,
        snapshot: &'s Snapshot,
        presented: &Presented<'_>,
        request: &Asking<'_>,
        waited: &Waited,
        now: Time,
    ) -> Option<Identified<'s>> {
        let (mode, directory, settings) = (
            presented.mode,
            &snapshot.directory,
            &self.gateway.config.gateway,
        );
        let mapped =
            |name: Arc<str>, named: &Mapped, misses: &BTreeSet<String>, expires, client| {
                let policies = named.rights(directory);
                let verdict = match policies.is_empty() {
                    true => Err(no_policy(mode, &name, named, misses)),
                    false => Ok(()),
                };
                (
                    Some(Identity {
                        mode,
                        name,
                        policies: policies.into(),
                        expires,
                        client,
                    }),
                    verdict,
                )
            };
        let configured = |name: &str| match directory.policy(name) {
            Some(policy) => Some((
                Some(Identity {
                    mode,
                    name: Arc::clone(&policy.name),
                    policies: slice::from_ref(policy).into(),
                    expires: None,
                    client: None,
                }),
                Ok(()),
            )),
            None if matches!(waited, Waited::Nothing) => None,
            None => Some((
                None,
                Err(Problem::unavailable(format!(
                    "the access policy in gateway.{}.policy does not exist",
                    mode.as_str()
                ))),
            )),
        };
        match mode {
            AuthMode::Token => self.holder(snapshot, presented.secret(), waited, now),
            AuthMode::Oidc => {
                let client = match presented.client_token() {
                    Some(secret) => match self.holder(snapshot, secret, waited, now)? {
                        (client, Ok(())) => client.map(Box::new),
                        refused => return Some(refused),
                    },
                    None => None,
                };
                let user = match waited {
                    Waited::User(user) => Rc::clone(user),
                    _ => self.cached_user(presented.secret(), now)?,
                };
                Some(mapped(
                    Arc::clone(&user.name),
                    &user.policies,
                    &user.misses,
                    Some(user.expires),
                    client,
                ))
            }
            AuthMode::Mtls => {
                let (mut principal, mut policies) = (None, Mapped::default());
                for name in request.certificate_names {
                    for rule in &self.gateway.certificate_rules {
                        if policies.add(rule, name) {
                            principal = principal.or(Some(name));
                        }
                    }
                }
                let name = principal.or(request.certificate_names.first());
                Some(mapped(
                    name.map_or("", String::as_str).into(),
                    &policies,
                    &BTreeSet::new(),
                    None,
                    None,
                ))
            }
            AuthMode::Trust => configured(&settings.trust.policy),
            AuthMode::Anonymous => configured(&settings.anonymous.policy),
        }
    }

    fn holder<'s>(
        &self,
        snapshot: &'s Snapshot,
        secret: &str,
        waited: &Waited,
        now: Time,
    ) -> Option<Identified<'s>> {
        let hash = Digest::of(secret);
        let Some(holder) = snapshot.directory.holder(&hash) else {
            return self
                .is_unknown(secret, hash, waited)
                .then(|| (None, Err(invalid_token())));
        };
        let identity = Identity {
            mode: AuthMode::Token,
            name: Arc::clone(&holder.name),
            policies: slice::from_ref(&holder.policy).into(),
            expires: holder.expiration,
            client: None,
        };
        Some((Some(identity), holder.check(now)))
    }

    /// Whether a token that the snapshot lacks is certainly wrong.
    fn is_unknown(&self, secret: &str, hash: Digest, waited: &Waited) -> bool {
        let unknown = &mut self.learned.borrow_mut().unknown;
        if matches!(waited, Waited::Nothing) {
            return !token::is_well_formed(secret)
                || (unknown.contains(&hash) && self.gateway.store.is_reachable());
        }
        if unknown.len() >= CACHED_CREDENTIALS {
            unknown.clear();
        }
        unknown.insert(hash);
        true
    }

    fn cached_user(&self, jwt: &str, now: Time) -> Option<Rc<User>> {
        let learned = self.learned.borrow();
        let (generation, user) = learned.users.get(&Digest::of(jwt))?;
        (*generation == self.gateway.provider.as_ref()?.generation() && now < user.expires)
            .then(|| Rc::clone(user))
    }

    /// Waits for what a request lacks: the verification of its JWT, a read of the store, or both.
    pub(super) async fn wait(&self, presented: &Presented<'_>) -> Result<Waited, Problem> {
        let (store, provider) = (&self.gateway.store, self.gateway.provider.as_ref());
        let provider = provider.filter(|_| presented.mode == AuthMode::Oidc);
        let is_missing = |secret: &str| {
            let known = store.current();
            known.is_none_or(|known| known.directory.holder(&Digest::of(secret)).is_none())
        };
        if provider.is_none()
            || store.generation() == 0
            || presented.client_token().is_some_and(is_missing)
        {
            store.reread().await?;
        }
        let Some(provider) = provider else {
            return Ok(Waited::Store);
        };
        let (hash, generation) = (Digest::of(presented.secret()), provider.generation());
        let user = Rc::new(provider.user(presented.secret(), hash).await?);
        let users = &mut self.learned.borrow_mut().users;
        if users.len() >= CACHED_CREDENTIALS {
            users.clear();
        }
        users.insert(hash, (generation, Rc::clone(&user)));
        Ok(Waited::User(user))
    }
}
