//! Query frontends that share a store.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use http::HeaderMap;
use serde_json::{Value, json};
use vivace_config::{Config, Invocation, Source, load};
use vivace_policy_store::{
    Advice, Advisor, PolicyApiError, PolicyStore, check_overrides, recommendation_routes, routes,
};
use vivace_sampling::PolicySet;
use vivace_shards::http::test_server::TestServer;
use vivace_shards::http::{Gate, Router};
use vivace_shards::sim::{self, Ended, Sim};
use vivace_shards::{Class, Task, shutdown, spawn};
use vivace_storage::Storage;
use vivace_storage::sim::{Effect, Fault, Operation, SimStore};
use vivace_tenants::SharedLimits;

use crate::anomaly::Episode;

pub const KEY: &str = "vivace_policies.json";
pub const SECOND: Duration = Duration::from_secs(1);
/// Longer than `poll_interval`.
pub const POLL: Duration = Duration::from_secs(6);

pub fn simulate(seed: u64, test: impl AsyncFn(Rc<SimStore>) + Copy + 'static) {
    let ended = Sim::new(seed)
        .time_budget(Duration::from_secs(25 * 3600))
        .run(move || async move {
            test(sim::durable(SimStore::new).ok_or("not simulated")?).await;
            Ok(())
        });
    assert_eq!(ended.unwrap(), Ended::Finished, "seed {seed}");
}

pub fn inject(store: &SimStore, operation: Operation, key: &str, effect: Effect, times: u64) {
    store.inject(Fault::new(operation, key, effect, times));
}

/// A multi-tenant configuration that starts with these lines.
pub fn config(lines: &str) -> Config {
    let text = format!(
        "{lines}\nmultitenancy_enabled: true\nstorage: {{trace: {{backend: local, local: {{path: /x}}}}}}\n"
    );
    let source = Source {
        name: "a.yaml",
        text: &text,
    };
    load(&Invocation::default(), Some(source), &|_| None)
        .unwrap_or_else(|error| panic!("{error}"))
        .config
}

pub fn floor(name: &str, percentage: u32) -> Value {
    json!({"name": name, "type": "probabilistic", "body": {"sampling_percentage": percentage}})
}

/// Gives the advice that a test has set, without the proposals whose policies the set has. None: the samplers are away.
#[derive(Default)]
pub struct Script {
    pub advice: RefCell<Option<Advice>>,
    pub calls: Cell<u32>,
}

impl Advisor for Script {
    fn advise<'a>(
        &'a self,
        _: &'a str,
        set: &'a PolicySet,
    ) -> LocalBoxFuture<'a, Result<Advice, PolicyApiError>> {
        Box::pin(async move {
            self.calls.update(|calls| calls + 1);
            let advice = self.advice.borrow().clone();
            let mut advice = advice.ok_or_else(|| PolicyApiError::unavailable("no sampler"))?;
            let has = |new: &Value| {
                let mut policies = set.policies.iter();
                policies.any(|old| new["name"] == *old.name && new["body"] == old.body)
            };
            advice.proposals.retain(|one| !one.policies.iter().all(has));
            Ok(advice)
        })
    }
}

/// A process. Dropping it stops it.
pub struct Frontend {
    pub policies: PolicyStore,
    pub storage: Storage,
    pub script: Rc<Script>,
    server: TestServer,
    _tasks: Vec<Task<()>>,
}

pub struct Answer {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Value,
}

impl Answer {
    pub fn etag(&self) -> &str {
        self.headers["etag"].to_str().unwrap()
    }

    /// The status, with the error code if there is one.
    pub fn outcome(&self) -> (u16, &str) {
        (self.status, self.body["code"].as_str().unwrap_or_default())
    }

    pub fn policy_path(&self) -> String {
        format!("/policies/{}", self.body["id"].as_str().unwrap())
    }
}

impl Frontend {
    pub fn start(lines: &str) -> Self {
        Self::with(config(lines))
    }

    pub fn with(config: Config) -> Self {
        let gate = vivace_tenants::TenantHeader::of(&config).gate(&config.http_api_prefix);
        Self::behind(gate, config)
    }

    pub fn behind(gate: Rc<dyn Gate>, config: Config) -> Self {
        let storage = Storage::open(&config.storage.trace).unwrap();
        let limits =
            Arc::new(SharedLimits::start_with(Arc::new(config), false, check_overrides).unwrap());
        let policies = PolicyStore::new(Arc::clone(&limits)).unwrap();
        let script = Rc::<Script>::default();
        let routes = routes(&policies, &storage, Rc::new(Episode::default()));
        let routes = routes.unwrap().into_iter();
        let routes =
            routes.chain(recommendation_routes(&policies, &storage, script.clone()).unwrap());
        let router = routes.fold(Router::new(gate).same_origin(), Router::add_route);
        let server = TestServer::start(router);
        let (polled, store) = (policies.clone(), storage.clone());
        let tasks = vec![
            spawn(Class::Background, async move { polled.run(&store).await }),
            spawn(Class::Background, async move {
                limits.reload(shutdown::signal()).await
            }),
        ];
        Self {
            policies,
            storage,
            script,
            server,
            _tasks: tasks,
        }
    }

    pub async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) -> Answer {
        let path = format!("/adaptive-traces/api/v1{path}");
        let (head, body) = self
            .server
            .send(method, &path, headers, body)
            .await
            .into_parts();
        Answer {
            status: head.status.as_u16(),
            headers: head.headers,
            body: serde_json::from_slice(&body).unwrap_or_default(),
        }
    }

    /// As tenant `a`.
    pub async fn call(&self, method: &str, path: &str, body: Value) -> Answer {
        self.send(method, path, &[("x-scope-orgid", "a")], body.to_string())
            .await
    }

    pub async fn call_if(&self, method: &str, path: &str, etag: &str, body: Value) -> Answer {
        let headers = [("x-scope-orgid", "a"), ("if-match", etag)];
        self.send(method, path, &headers, body.to_string()).await
    }

    pub async fn get(&self, path: &str) -> Answer {
        self.send("GET", path, &[("x-scope-orgid", "a")], "").await
    }

    pub async fn delete(&self, path: &str) -> Answer {
        self.send("DELETE", path, &[("x-scope-orgid", "a")], "")
            .await
    }

    pub async fn post(&self, tenant: &str, policy: Value) -> Answer {
        self.send(
            "POST",
            "/policies",
            &[("x-scope-orgid", tenant)],
            policy.to_string(),
        )
        .await
    }

    /// The names of the policies in force.
    pub fn names(&self, tenant: &str) -> Vec<String> {
        let effective = self.policies.of(tenant);
        let policies = effective
            .iter()
            .flat_map(|effective| &effective.set.policies);
        policies.map(|policy| policy.name.clone()).collect()
    }
}
