//! Query frontends that share a store.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use vivace_config::blocks::tenant_limits::Limits;
use vivace_config::{Invocation, Source, load};
use vivace_overrides::{Overrides, route};
use vivace_shards::http::Router;
use vivace_shards::http::test_server::TestServer;
use vivace_shards::sim::{self, Ended, Sim};
use vivace_shards::{Class, Task, shutdown, spawn};
use vivace_storage::sim::SimStore;
use vivace_tenants::{ShardLimits, SharedLimits, TenantHeader};

pub const KEY: &str = "overrides/a/overrides.json";
/// Longer than `poll_interval`.
pub const POLL: Duration = Duration::from_secs(6);
pub const SIMULATED: &str = "client: {backend: local, local: {path: /y}}";

pub fn simulate(seed: u64, test: impl AsyncFn(Rc<SimStore>) + Copy + 'static) {
    let ended = Sim::new(seed).run(move || async move {
        test(sim::durable(SimStore::new).ok_or("not simulated")?).await;
        Ok(())
    });
    assert_eq!(ended.unwrap(), Ended::Finished, "seed {seed}");
}

/// A process. Dropping it stops it.
pub struct Frontend {
    pub overrides: Overrides,
    pub limits: ShardLimits,
    server: TestServer,
    _tasks: [Task<()>; 2],
}

#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub etag: String,
    pub text: String,
}

impl Answer {
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|_| panic!("{self:?}"))
    }

    pub fn outcome(&self) -> (u16, &str) {
        (self.status, self.text.trim_end())
    }
}

impl Frontend {
    pub fn start() -> Self {
        Self::with(SIMULATED, "")
    }

    /// With flow-style keys of `user_configurable_overrides`, and of `overrides`.
    pub fn with(user: &str, overrides: &str) -> Self {
        let text = format!(
            "multitenancy_enabled: true\nstorage: {{trace: {{backend: local, local: {{path: /x}}}}}}\n\
             distributor: {{forwarders: [{{name: copy, otlpgrpc: {{endpoints: ['127.0.0.1:1']}}}}]}}\n\
             overrides: {{user_configurable_overrides: {{enabled: true, poll_interval: 5s, {user}}}, {overrides}}}\n"
        );
        let source = Source {
            name: "a.yaml",
            text: &text,
        };
        let loaded = load(&Invocation::default(), Some(source), &|_| None);
        let config = loaded.unwrap_or_else(|error| panic!("{error}")).config;
        let gate = TenantHeader::of(&config).gate("");
        let limits = Arc::new(SharedLimits::start(Arc::new(config), false).unwrap());
        let overrides = Overrides::open(&limits).unwrap();
        let router = Router::new(gate)
            .same_origin()
            .add_route(route(&overrides).unwrap());
        let server = TestServer::start(router);
        let reloaded = Arc::clone(&limits);
        let tasks = [
            spawn(Class::Background, overrides.clone().run()),
            spawn(Class::Background, async move {
                reloaded.reload(shutdown::signal()).await
            }),
        ];
        Self {
            overrides,
            limits: ShardLimits::new(limits),
            server,
            _tasks: tasks,
        }
    }

    pub fn in_force(&self, tenant: &str) -> Limits {
        self.limits.of(tenant).limits.clone()
    }

    /// `line`: a method, and perhaps a query such as `GET ?scope=merged`. An empty `etag` is not sent.
    pub async fn send(&self, tenant: &str, line: &str, etag: &str, body: impl ToString) -> Answer {
        let (method, query) = line.split_once(' ').unwrap_or((line, ""));
        let path = format!("/api/overrides{query}");
        let mut headers = vec![("x-scope-orgid", tenant), ("if-match", etag)];
        headers.retain(|(_, value)| !value.is_empty());
        let response = self
            .server
            .send(method, &path, &headers, body.to_string())
            .await;
        let etag = response
            .headers()
            .get("etag")
            .map(|etag| etag.to_str().unwrap());
        Answer {
            status: response.status().as_u16(),
            etag: etag.unwrap_or_default().to_owned(),
            text: String::from_utf8(response.body().to_vec()).unwrap(),
        }
    }

    /// As tenant `a`, like those below.
    pub async fn get(&self) -> Answer {
        self.send("a", "GET", "", "").await
    }

    pub async fn post(&self, etag: &str, body: impl ToString) -> Answer {
        self.send("a", "POST", etag, body).await
    }

    pub async fn patch(&self, body: impl ToString) -> Answer {
        self.send("a", "PATCH", "", body).await
    }

    pub async fn delete(&self, etag: &str) -> Answer {
        self.send("a", "DELETE", etag, "").await
    }
}
