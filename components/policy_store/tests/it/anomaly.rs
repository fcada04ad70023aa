//! The switch of anomaly detection, and the temporary policies of episodes.

use std::cell::Cell;

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, pending, ready};
use serde_json::{Value, json};
use vivace_policy_store::{PolicyApiError, TemporaryPolicies};

use crate::support::*;

/// Samplers with one episode of the tenant `noisy`. For the tenant `away` they never answer.
#[derive(Default)]
pub struct Episode {
    is_closed: Cell<bool>,
}

impl TemporaryPolicies for Episode {
    fn list<'a>(
        &'a self,
        tenant: &'a str,
    ) -> LocalBoxFuture<'a, Result<Vec<Value>, PolicyApiError>> {
        let is_open = tenant == "noisy" && !self.is_closed.get();
        match tenant {
            "away" => pending().boxed_local(),
            _ => ready(Ok(Vec::from_iter(
                is_open.then(|| json!({"id": "anomaly-1f"})),
            )))
            .boxed_local(),
        }
    }

    fn remove<'a>(
        &'a self,
        _: &'a str,
        episode: &'a str,
    ) -> LocalBoxFuture<'a, Result<(), PolicyApiError>> {
        self.is_closed.set(episode == "1f");
        ready(Ok(())).boxed_local()
    }
}

#[test]
fn episodes_are_listed_and_deleted_but_not_stored() {
    simulate(1, async |_| {
        let server = Frontend::start("");
        let call = async |method, path, tenant| {
            server
                .send(method, path, &[("x-scope-orgid", tenant)], "")
                .await
        };
        let count = async |tenant| {
            call("GET", "/policies", tenant)
                .await
                .body
                .as_array()
                .unwrap()
                .len()
        };
        for tenant in ["noisy", "away"] {
            server.post(tenant, floor("floor", 5)).await;
        }
        assert_eq!(
            (count("noisy").await, count("away").await, count("a").await),
            (2, 1, 0)
        );
        assert_eq!(
            call("GET", "/policy-set", "noisy").await.body["policies"][1],
            Value::Null
        );
        let path = "/policies/anomaly-1f";
        assert_eq!(call("GET", path, "noisy").await.body["id"], "anomaly-1f");
        assert_eq!(call("GET", path, "a").await.status, 404);
        assert_eq!(
            call("PUT", path, "noisy").await.outcome(),
            (409, "read_only")
        );
        assert_eq!(
            call("DELETE", "/policies/anomaly-1f?dry_run=true", "noisy")
                .await
                .status,
            200
        );
        assert_eq!(call("DELETE", path, "noisy").await.status, 204);
        assert_eq!(
            (
                call("DELETE", path, "noisy").await.status,
                count("noisy").await
            ),
            (204, 1)
        );
    });
}

#[test]
fn the_switch_adds_a_policy_or_changes_its_mode() {
    simulate(2, async |_| {
        let server = Frontend::start("");
        let switch = async |is_on: Value| {
            server
                .call("PUT", "/config", json!({"anomaly": {"enabled": is_on}}))
                .await
        };
        // It would turn sampling on, and drop nearly everything.
        assert_eq!(switch(true.into()).await.status, 422);
        server.post("a", floor("floor", 5)).await;
        assert_eq!(switch("yes".into()).await.status, 422);
        for _ in 0..2 {
            assert_eq!(switch(true.into()).await.body["anomaly"]["enabled"], true);
        }
        assert_eq!(server.names("a"), ["floor", "anomalies"]);

        let mut settings = server.get("/config").await.body;
        settings["disable_anomaly_policies"] = true.into();
        assert_eq!(
            server.call("PUT", "/config", settings).await.body["anomaly"]["enabled"],
            false
        );
        assert_eq!(server.get("/policies").await.body[1]["mode"], "off");
        assert_eq!(
            switch(true.into()).await.body["disable_anomaly_policies"],
            false
        );
        assert_eq!(server.get("/policies").await.body[1]["mode"], "enforce");
    });
}
