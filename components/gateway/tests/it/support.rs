//! Replicas that share a store.

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use http::HeaderMap;
use serde_json::{Value, json};
use vivace_config::{Config, Invocation, Source, load};
use vivace_gateway::{Authenticator, Gateway, command, routes};
use vivace_protocol::access::Grant;
use vivace_shards::http::test_server::TestServer;
use vivace_shards::http::{Asking, Check, Gate, Pass, Rejection, Router};
use vivace_shards::shutdown::Signal;
use vivace_shards::sim::{self, Ended, Sim};
use vivace_shards::{Class, Task, spawn};
use vivace_storage::sim::{Effect, Fault, Operation, SimStore};
use vivace_tenants::TableGate;

pub const KEY: &str = "vivace_gateway.json";
pub const SECOND: Duration = Duration::from_secs(1);
/// Longer than `poll_interval`.
pub const POLL: Duration = Duration::from_secs(6);
pub const READ: &str = "/api/search";
pub const WRITE: &str = "/v1/traces";
pub const CART: &str = r#"{ resource.service.name = "cart" }"#;

/// The folder is for local copies and audit logs.
pub fn simulate(seed: u64, test: impl AsyncFn(Rc<SimStore>, &Path) + Copy + 'static) {
    let ended = Sim::new(seed)
        .time_budget(Duration::from_secs(30 * 3600))
        .run(move || async move {
            test(
                sim::durable(SimStore::new).ok_or("not simulated")?,
                tempfile::tempdir()?.path(),
            )
            .await;
            Ok(())
        });
    assert_eq!(ended.unwrap(), Ended::Finished, "seed {seed}");
}

pub fn inject(store: &SimStore, operation: Operation, effect: Effect, times: u64) {
    store.inject(Fault::new(operation, KEY, effect, times));
}

/// Multi-tenant, with these keys in `gateway`. There is no audit log unless they have one.
pub fn config(folder: &Path, keys: &str) -> Config {
    let audit = if keys.contains("audit:") {
        ""
    } else {
        "audit: {sink: none},"
    };
    let folder = folder.display();
    let text = format!(
        "multitenancy_enabled: true\ngateway: {{enabled: true, {audit} {keys}}}\n\
         storage: {{trace: {{backend: local, local: {{path: {folder}/blocks}}, wal: {{path: {folder}/wal}}}}}}"
    );
    let source = Source {
        name: "a.yaml",
        text: &text,
    };
    load(&Invocation::default(), Some(source), &|_| None)
        .unwrap_or_else(|error| panic!("{error}"))
        .config
}

/// A process. Dropping it kills it.
pub struct Replica {
    pub gate: Rc<TableGate>,
    pub gateway: Arc<Gateway>,
    /// A token for `admin`.
    pub admin: String,
    stop: Signal,
    running: Task<()>,
    server: TestServer,
}

pub struct Answer {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Value,
}

impl Answer {
    /// The status, with the error code if there is one.
    pub fn outcome(&self) -> (u16, &str) {
        (self.status, self.body["code"].as_str().unwrap_or_default())
    }
}

/// A request as the gate sees it.
#[derive(Clone, Debug)]
pub struct Ask {
    pub method: &'static str,
    pub path: &'static str,
    pub query: String,
    pub headers: HeaderMap,
    pub peer: [u8; 4],
    /// Who has named `peer` in a PROXY protocol header.
    pub proxy: Option<[u8; 4]>,
    pub names: Vec<String>,
}

pub fn ask(path: &'static str) -> Ask {
    Ask {
        method: "POST",
        path,
        query: String::new(),
        headers: HeaderMap::new(),
        peer: [192, 0, 2, 1],
        proxy: None,
        names: Vec::new(),
    }
}

impl Ask {
    pub fn with(mut self, name: &'static str, value: &str) -> Self {
        self.headers.append(name, value.parse().unwrap());
        self
    }

    pub fn bearer(self, secret: &str) -> Self {
        self.with("authorization", &format!("Bearer {secret}"))
    }
}

pub fn grant(pass: Pass) -> Rc<Grant> {
    pass.grant.unwrap().downcast().unwrap()
}

impl Replica {
    /// Creates the store, as `vivace gateway init` does.
    pub async fn first(folder: &Path, keys: &str) -> Self {
        let admin = command::init(&config(folder, keys), false).await.unwrap();
        Self::start(folder, keys, admin.reveal())
    }

    pub fn start(folder: &Path, keys: &str, admin: &str) -> Self {
        let gateway = Gateway::new(Arc::new(config(folder, keys)), "replica").unwrap();
        let gate = Rc::new(TableGate::new(
            Rc::new(Authenticator::new(Arc::clone(&gateway))),
            "",
        ));
        let router = routes(&gateway)
            .unwrap()
            .into_iter()
            .fold(Router::new(gate.clone()).same_origin(), Router::add_route);
        let (stop, own) = (Signal::new(), Arc::clone(&gateway));
        let stopped = stop.wait();
        Self {
            gate,
            gateway,
            admin: admin.to_owned(),
            stop,
            running: spawn(Class::Background, async move { own.run(stopped).await }),
            server: TestServer::start(router),
        }
    }

    pub async fn stop(self) {
        self.stop.trigger("the test");
        self.running.await;
    }

    pub async fn check(&self, ask: Ask) -> Result<Pass, Rejection> {
        let asking = Asking {
            method: &ask.method.parse().unwrap(),
            headers: &ask.headers,
            query: &ask.query,
            peer: (ask.peer, 1).into(),
            proxy: ask.proxy.map(Into::into),
            certificate_names: &ask.names,
            content_length: None,
        };
        match self
            .gate
            .check(self.gate.endpoint(ask.path).unwrap(), &asking)
        {
            Check::Now(verdict) => verdict,
            Check::Later(verdict) => verdict.await,
        }
    }

    pub async fn status(&self, ask: Ask) -> u16 {
        self.check(ask)
            .await
            .map_or_else(|refusal| refusal.status.as_u16(), |_| 200)
    }

    pub async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: String,
    ) -> Answer {
        let (head, body) = self
            .server
            .send(method, path, headers, body)
            .await
            .into_parts();
        Answer {
            status: head.status.as_u16(),
            headers: head.headers,
            body: serde_json::from_slice(&body).unwrap_or_default(),
        }
    }

    /// Below `/admin/api/v3/`. An empty `version` sends no `If-Match`.
    pub async fn call(&self, method: &str, path: &str, version: &str, body: Value) -> Answer {
        let headers = [
            ("authorization", &*format!("Bearer {}", self.admin)),
            ("if-match", version),
        ];
        let headers = &headers[..if version.is_empty() { 1 } else { 2 }];
        self.send(
            method,
            &format!("/admin/api/v3/{path}"),
            headers,
            body.to_string(),
        )
        .await
    }

    pub async fn create(&self, resource: &str, body: Value) -> Value {
        let answer = self.call("POST", resource, "", body).await;
        assert_eq!(answer.status, 200, "{}", answer.body);
        answer.body
    }

    /// A policy and a token of this name. By default it reads and writes tenant `a`.
    pub async fn token(&self, name: &str, fields: Value) -> String {
        let mut policy = json!({"name": name, "scopes": ["traces:read", "traces:write"], "realms": [{"tenant": "a"}]});
        policy
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        self.create("accesspolicies", policy).await;
        let token = self
            .create("tokens", json!({"name": name, "access_policy": name}))
            .await;
        token["token"].as_str().unwrap().to_owned()
    }
}

/// A well-formed token that no store has.
pub fn unknown_token() -> String {
    vivace_access::token::Secret::generate()
        .unwrap()
        .reveal()
        .to_owned()
}
