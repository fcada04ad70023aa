//! The HTTP API of policies; docs/reference/sampling-api.md describes it.

pub(crate) mod request;
mod response;

use std::rc::Rc;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use vivace_protocol::access::Grant;
use vivace_sampling::Code;
use vivace_shards::http::{Methods, RequestContext, Response, Route, TemplateError};
use vivace_shards::time::timeout;
use vivace_storage::Storage;

use self::response::Reply;
use crate::anomaly::{TEMPORARY_PREFIX, TemporaryPolicies};
use crate::edit::Edit;
use crate::history;
use crate::limits::{REQUEST_TIMEOUT, TEMPORARY_TIMEOUT, VERSIONS};
use crate::object::Revision;
use crate::policies::PolicyStore;
use crate::recommendations;
use crate::refusal::PolicyApiError;

/// Of all routes, below `http_api_prefix`.
pub const PREFIX: &str = "/adaptive-traces/api/v1";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Resource {
    Policies,
    Policy,
    Set,
    Versions,
    Rollback,
    Settings,
}

const ROUTES: [(&str, Resource, &[Method]); 6] = [
    (
        "/policies",
        Resource::Policies,
        &[Method::GET, Method::POST],
    ),
    (
        "/policies/{id}",
        Resource::Policy,
        &[Method::GET, Method::PUT, Method::DELETE],
    ),
    (
        "/policy-set",
        Resource::Set,
        &[Method::GET, Method::PUT, Method::DELETE],
    ),
    ("/policy-set/versions", Resource::Versions, &[Method::GET]),
    ("/policy-set/rollback", Resource::Rollback, &[Method::POST]),
    ("/config", Resource::Settings, &[Method::GET, Method::PUT]),
];

/// The routes of one shard, below `http_api_prefix`. They change state: add them after `Router::same_origin`.
pub fn routes(
    policies: &PolicyStore,
    storage: &Storage,
    temporary: Rc<dyn TemporaryPolicies>,
) -> Result<Vec<Route>, TemplateError> {
    let api = Rc::new(Api {
        policies: policies.clone(),
        storage: storage.clone(),
        temporary,
    });
    let to_route = |(path, resource, methods): (&str, Resource, &[Method])| {
        let api = Rc::clone(&api);
        let handler = async move |request| api.serve(resource, request).await;
        route(policies, methods, path, handler)
    };
    ROUTES.into_iter().map(to_route).collect()
}

/// A route below [`PREFIX`]. Requests that the gate rejects get the API's error format, too.
pub(crate) fn route(
    policies: &PolicyStore,
    methods: &[Method],
    path: &str,
    handler: impl AsyncFn(RequestContext) -> Response + 'static,
) -> Result<Route, TemplateError> {
    let prefix = policies.config().http_api_prefix.trim_end_matches('/');
    let path = format!("{prefix}{PREFIX}{path}");
    let route = Route::new(Methods::only(methods), &path, handler)?;
    Ok(route.refuse(|refusal, _| PolicyApiError::from(refusal.clone()).into()))
}

/// Fails with 503 after [`REQUEST_TIMEOUT`].
pub(crate) async fn with_timeout<T>(
    serve: impl Future<Output = Result<T, PolicyApiError>>,
) -> Result<T, PolicyApiError> {
    timeout(REQUEST_TIMEOUT, serve).await.unwrap_or_else(|_| {
        Err(PolicyApiError::unavailable(format!(
            "the request took longer than {REQUEST_TIMEOUT:?}; a change may still have been made"
        )))
    })
}

struct Api {
    policies: PolicyStore,
    storage: Storage,
    temporary: Rc<dyn TemporaryPolicies>,
}

impl Api {
    async fn serve(&self, resource: Resource, mut request: RequestContext) -> Response {
        let reply = with_timeout(async {
            let tenant = request.grant::<Grant>()?.tenant().to_owned();
            if let Some(reply) = self.temporary_policy(&tenant, &request).await? {
                return Ok(reply);
            }
            match request.method.is_safe() {
                true => self.read(resource, tenant, &request).await,
                false => self.write(resource, tenant, &mut request).await,
            }
        });
        reply.await.map_or_else(Response::from, Response::from)
    }

    /// None: the request is not for one. To delete one closes its episode.
    async fn temporary_policy(
        &self,
        tenant: &str,
        request: &RequestContext,
    ) -> Result<Option<Reply>, PolicyApiError> {
        let id = policy_id(request);
        let Some(episode) = id.strip_prefix(TEMPORARY_PREFIX) else {
            return Ok(None);
        };
        let current = self.policies.current(&self.storage, tenant).await?;
        if current.policy(id).is_ok() {
            return Ok(None);
        }
        let mut all = self.temporary.list(tenant).await?.into_iter();
        let Some(policy) = all.find(|policy| policy["id"] == id) else {
            return Ok(None);
        };
        if request.method == Method::PUT {
            let message = "the policy of an anomaly episode cannot be changed, only deleted";
            return Err(PolicyApiError::new(
                StatusCode::CONFLICT,
                "read_only",
                message,
            ));
        }
        if request.method == Method::DELETE && !request::flag(request, "dry_run")? {
            self.temporary.remove(tenant, episode).await?;
            return Ok(Some(Reply::no_content(&current)));
        }
        Ok(Some(Reply::of(current.version, policy)))
    }

    /// Reads go to the bucket, so a client sees its own writes through any query frontend.
    async fn read(
        &self,
        resource: Resource,
        tenant: String,
        request: &RequestContext,
    ) -> Result<Reply, PolicyApiError> {
        if resource == Resource::Versions {
            let versions = self.versions(&tenant).await?;
            let newest = versions.first().map_or(0, |revision| revision.version);
            let show = |Revision {
                            version,
                            created_at,
                            set,
                        }| json!({"version": version, "created_at": created_at, "policy_set": set});
            return Ok(Reply::of(newest, versions.into_iter().map(show).collect()));
        }
        let current = self.policies.current(&self.storage, &tenant).await?;
        match resource {
            Resource::Policies => {
                // Stored policies can be edited while the samplers are away.
                let temporary = timeout(TEMPORARY_TIMEOUT, self.temporary.list(&tenant)).await;
                let temporary = temporary.ok().and_then(Result::ok);
                Reply::policies(&current, temporary.unwrap_or_default())
            }
            Resource::Policy => Ok(Reply::policy(current.policy(policy_id(request))?.1)),
            Resource::Settings => Reply::settings(&current, self.recommends(&tenant).await?),
            Resource::Set | Resource::Versions | Resource::Rollback => {
                Ok(Reply::policy_set(&current))
            }
        }
    }

    async fn write(
        &self,
        resource: Resource,
        tenant: String,
        request: &mut RequestContext,
    ) -> Result<Reply, PolicyApiError> {
        let is_dry_run = request::flag(request, "dry_run")?;
        let if_match = request::if_match(request);
        let mut edit = self.edit(resource, &tenant, request).await?;
        let recommends = match &mut edit {
            Edit::Configure(settings) => request::take_recommendations(settings)?,
            _ => None,
        };
        if matches!(edit, Edit::Replace(_)) && if_match.is_none() && !is_dry_run {
            let message =
                "set If-Match to the ETag of GET /policy-set, or to * to replace whatever is there";
            return Err(PolicyApiError::new(
                StatusCode::PRECONDITION_REQUIRED,
                "precondition_required",
                message,
            ));
        }
        let change = request::change(request, edit, is_dry_run)?;
        let edited = self.policies.change(&self.storage, change).await?;
        if !is_dry_run {
            let (method, path, version) = (
                request.method.as_str(),
                request.path(),
                edited.after.version,
            );
            tracing::info!(
                tenant,
                version,
                method,
                path,
                "changed the sampling policies"
            );
        }
        let mut reply = match (&edited.policy, resource) {
            (Some(policy), _) => Reply::policy(policy),
            _ if request.method == Method::DELETE && !is_dry_run => {
                Reply::no_content(&edited.after)
            }
            (None, Resource::Settings) => {
                let recommends = match recommends {
                    Some(wanted) if is_dry_run => wanted,
                    Some(wanted) => self.switch_recommendations(&tenant, wanted).await?,
                    None => self.recommends(&tenant).await?,
                };
                Reply::settings(&edited.after, recommends)?
            }
            (None, _) => Reply::policy_set(&edited.after),
        };
        if resource == Resource::Policies && !is_dry_run {
            reply.status = StatusCode::CREATED;
        }
        Ok(reply.with_warnings(edited.warnings))
    }

    async fn recommends(&self, tenant: &str) -> Result<bool, PolicyApiError> {
        let (list, _) = recommendations::read(&self.storage, tenant).await?;
        Ok(!list.is_disabled)
    }

    async fn switch_recommendations(
        &self,
        tenant: &str,
        is_on: bool,
    ) -> Result<bool, PolicyApiError> {
        let switched = (self.policies).change_recommendations(&self.storage, tenant, |list| {
            list.is_disabled = !is_on;
            Ok(())
        });
        Ok(!switched.await?.is_disabled)
    }

    async fn edit(
        &self,
        resource: Resource,
        tenant: &str,
        request: &mut RequestContext,
    ) -> Result<Edit, PolicyApiError> {
        let id = policy_id(request).to_owned();
        if request.method == Method::DELETE {
            return Ok(if resource == Resource::Policy {
                Edit::Delete { id }
            } else {
                Edit::Reset
            });
        }
        let body = request::body(request).await?;
        Ok(match resource {
            Resource::Policies => Edit::Create(request::policy(body)),
            Resource::Policy => Edit::Update {
                id,
                policy: request::policy(body),
            },
            Resource::Set => Edit::Replace(request::policy_set(body)),
            Resource::Settings => Edit::Configure(request::settings(body)?),
            Resource::Rollback | Resource::Versions => self.rollback(tenant, &body).await?,
        })
    }

    /// Version 0 is the tenant before its first write.
    async fn rollback(&self, tenant: &str, body: &Value) -> Result<Edit, PolicyApiError> {
        let version = body["version"].as_u64();
        let version = version.ok_or_else(|| {
            PolicyApiError::at(
                "version",
                Code::Required,
                "expected the number of a version",
            )
        })?;
        if version == 0 {
            return Ok(Edit::Reset);
        }
        let mut versions = self.versions(tenant).await?.into_iter();
        match versions.find(|revision| revision.version == version) {
            Some(revision) => Ok(revision.set.map_or(Edit::Reset, Edit::Restore)),
            None => Err(PolicyApiError::not_found(format!(
                "there is no version {version}; the last {VERSIONS} are kept"
            ))),
        }
    }

    async fn versions(&self, tenant: &str) -> Result<Vec<Revision>, PolicyApiError> {
        let object = self.policies.read(&self.storage).await?.usable()?;
        match object.entry(tenant) {
            Some(entry) => Ok(history::list(&self.storage, tenant, entry).await?),
            None => Ok(Vec::new()),
        }
    }
}

fn policy_id(request: &RequestContext) -> &str {
    request.params.get("id").unwrap_or_default()
}
