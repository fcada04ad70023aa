//! `/recommendations`: list, apply and dismiss. An [`Advisor`] analyses the traffic when the list is read.

mod list;
mod store;

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use http::{Method, StatusCode};
use serde_json::Value;
use vivace_protocol::access::Grant;
use vivace_sampling::PolicySet;
use vivace_shards::http::{RequestContext, Response, Route, TemplateError, response};
use vivace_storage::Storage;

use self::list::List;
pub use self::list::{Advice, Item, Proposal};
pub use self::store::read;
use crate::api::{request, route, with_timeout};
use crate::edit::Edit;
use crate::effective::unix_seconds;
use crate::policies::PolicyStore;
use crate::refusal::PolicyApiError;

/// Knows the traffic of tenants.
pub trait Advisor {
    /// `set` is the tenant's current one, which may have no policies.
    fn advise<'a>(
        &'a self,
        tenant: &'a str,
        set: &'a PolicySet,
    ) -> LocalBoxFuture<'a, Result<Advice, PolicyApiError>>;
}

#[derive(Clone, Copy)]
enum Verb {
    List,
    Apply,
    Dismiss,
}

struct Api {
    policies: PolicyStore,
    storage: Storage,
    advisor: Rc<dyn Advisor>,
}

/// Like [`routes`](crate::routes).
pub fn recommendation_routes(
    policies: &PolicyStore,
    storage: &Storage,
    advisor: Rc<dyn Advisor>,
) -> Result<Vec<Route>, TemplateError> {
    let api = Rc::new(Api {
        policies: policies.clone(),
        storage: storage.clone(),
        advisor,
    });
    let to_route = |(method, path, verb): (Method, &str, Verb)| {
        let api = Rc::clone(&api);
        let handler = async move |request| api.serve(verb, request).await;
        route(policies, &[method], path, handler)
    };
    let routes = [
        (Method::GET, "/recommendations", Verb::List),
        (Method::POST, "/recommendations/{id}/apply", Verb::Apply),
        (Method::POST, "/recommendations/{id}/dismiss", Verb::Dismiss),
    ];
    routes.into_iter().map(to_route).collect()
}

pub fn stale() -> PolicyApiError {
    let message = "the recommendation is stale: the policies or the traffic have changed since it was made; list the recommendations again";
    PolicyApiError::new(StatusCode::CONFLICT, "stale", message)
}

fn find<'l>(list: &'l mut List, id: &str) -> Result<&'l mut Item, PolicyApiError> {
    let found = list.items.iter_mut().find(|item| item.id == id);
    found.ok_or_else(|| PolicyApiError::not_found("there is no recommendation with this ID"))
}

impl Api {
    async fn serve(&self, verb: Verb, request: RequestContext) -> Response {
        let body = with_timeout(async {
            let grant = request.grant::<Grant>()?;
            let tenant = grant.tenant();
            let id = request.params.get("id").unwrap_or_default();
            match verb {
                Verb::List => self.list(tenant, request::flag(&request, "refresh")?).await,
                _ if !request.query().is_empty() => Err(request::bad_request(
                    "this route takes no parameters; use /preview to try a recommendation",
                )),
                Verb::Apply => self.apply(tenant, id, &request).await,
                Verb::Dismiss => self.dismiss(tenant, id).await,
            }
        });
        match body.await {
            Ok(body) => response::private_json(StatusCode::OK, &body),
            Err(refusal) => refusal.into(),
        }
    }

    async fn list(&self, tenant: &str, is_forced: bool) -> Result<Value, PolicyApiError> {
        let current = self.policies.current(&self.storage, tenant).await?;
        let set = current.usable()?;
        let (mut list, version) = read(&self.storage, tenant).await?;
        let now = unix_seconds();
        if !list.is_disabled && (is_forced || !list.is_fresh(set, now)) {
            match self.advisor.advise(tenant, set).await {
                // Asking for tenants that don't exist must not fill the bucket. Applying finds the same IDs again.
                Ok(advice) if advice.traces == 0 && version.is_none() => {
                    list.follow_advice(&advice, set, now);
                }
                Ok(advice) => list = self.store(tenant, &advice, set).await?,
                Err(refusal) if is_forced || version.is_none() => return Err(refusal),
                Err(refusal) => {
                    tracing::warn!(
                        tenant,
                        error = refusal.message,
                        "failed to analyse the traffic; listing the earlier sampling recommendations"
                    );
                    list.follow_set(set, now);
                }
            }
        }
        Ok(list.items.iter().map(Item::to_json).collect())
    }

    async fn store(
        &self,
        tenant: &str,
        advice: &Advice,
        set: &PolicySet,
    ) -> Result<List, PolicyApiError> {
        // The analysis took a while. Its advice on a replaced set would bring back what has just been applied.
        let current = self.policies.current(&self.storage, tenant).await?;
        let (newest, now) = (current.usable()?, unix_seconds());
        self.change(tenant, |list| {
            match newest == set {
                true => list.follow_advice(advice, set, now),
                false => list.follow_set(newest, now),
            }
            Ok(())
        })
        .await
    }

    async fn change(
        &self,
        tenant: &str,
        change: impl Fn(&mut List) -> Result<(), PolicyApiError>,
    ) -> Result<List, PolicyApiError> {
        (self.policies)
            .change_recommendations(&self.storage, tenant, change)
            .await
    }

    /// An item, checked against the traffic again if the policies have changed since the last analysis.
    async fn item(&self, tenant: &str, id: &str) -> Result<Item, PolicyApiError> {
        let current = self.policies.current(&self.storage, tenant).await?;
        let set = current.usable()?;
        let (mut list, version) = read(&self.storage, tenant).await?;
        let is_done = version.is_some() && find(&mut list, id)?.applied_at.is_some();
        if !is_done && !list.is_disabled && !list.is_of(set) {
            match self.advisor.advise(tenant, set).await {
                Ok(advice) => {
                    list.follow_advice(&advice, set, unix_seconds());
                    find(&mut list, id)?;
                    list = self.store(tenant, &advice, set).await?;
                }
                Err(refusal) if version.is_none() => return Err(refusal),
                // The write of the set still checks that the item fits.
                Err(_) => {}
            }
        }
        find(&mut list, id).cloned()
    }

    /// The set is written first: its policies name the item, so a crash before the second write loses nothing.
    async fn apply(
        &self,
        tenant: &str,
        id: &str,
        request: &RequestContext,
    ) -> Result<Value, PolicyApiError> {
        let mut item = self.item(tenant, id).await?;
        if item.applied_at.is_some() {
            return Ok(item.to_json());
        }
        if item.is_stale {
            return Err(stale());
        }
        let change = request::change(request, Edit::Recommended(item.clone()), false)?;
        let edited = self.policies.change(&self.storage, change).await?;
        let (version, now) = (edited.after.version, unix_seconds());
        tracing::info!(
            tenant,
            version,
            recommendation = id,
            "changed the sampling policies"
        );
        self.change(tenant, |list| {
            find(list, id)
                .into_iter()
                .for_each(|item| item.set_applied(now));
            Ok(())
        })
        .await?;
        item.set_applied(now);
        Ok(item.to_json())
    }

    async fn dismiss(&self, tenant: &str, id: &str) -> Result<Value, PolicyApiError> {
        self.item(tenant, id).await?;
        let now = unix_seconds();
        let dismiss = |list: &mut List| {
            let item = find(list, id)?;
            if item.applied_at.is_some() {
                let message = "the recommendation has been applied; delete its policies, or roll the policy set back";
                return Err(PolicyApiError::new(
                    StatusCode::CONFLICT,
                    "applied",
                    message,
                ));
            }
            item.dismissed_at.get_or_insert(now);
            Ok(())
        };
        Ok(find(&mut self.change(tenant, dismiss).await?, id)?.to_json())
    }
}
