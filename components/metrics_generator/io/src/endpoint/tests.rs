//! What is refused, and how it is called.

use std::time::Duration;

use vivace_config::blocks::remote_write::{
    Authorization, BasicAuth, Oauth2, Relabel, RelabelAction, RemoteWrite, SigV4,
};
use vivace_config::types::{Any, PromDuration, Secret};
use vivace_config::yaml::Node;

use super::Endpoints;

const URL: &str = "http://user:hidden@127.0.0.1:9/write?token=hidden";

fn new(configured: &[RemoteWrite]) -> Result<Endpoints, (String, String)> {
    let endpoints = Endpoints::new(configured, Duration::from_secs(1));
    endpoints.map_err(|problem| (problem.path, problem.message))
}

fn valid() -> RemoteWrite {
    RemoteWrite {
        url: URL.into(),
        ..RemoteWrite::default()
    }
}

/// The key and the message of what is wrong with a change of a valid endpoint.
fn refused(change: impl FnOnce(&mut RemoteWrite)) -> (String, String) {
    let mut write = valid();
    change(&mut write);
    let (path, message) = new(&[valid(), write]).unwrap_err();
    assert!(
        !format!("{path}{message}").contains("hidden"),
        "{path}: {message}"
    );
    let start = "metrics_generator.storage.remote_write[1].";
    (path.strip_prefix(start).unwrap().to_owned(), message)
}

#[test]
fn secrets_are_not_shown() {
    let mut write = valid();
    write.headers = [("x-key".into(), Secret::new("hidden"))].into();
    write.basic_auth = Some(BasicAuth {
        password: Secret::new("hidden"),
        ..BasicAuth::default()
    });
    write.proxy_url = "http://user:hidden@127.0.0.1:9".into();
    let endpoints = new(&[write]).unwrap();
    assert_eq!(endpoints.all[0].shown, "http://127.0.0.1:9/write");
    let text = format!("{endpoints:?}");
    assert!(!text.contains("hidden"), "{text}");
}

#[test]
fn endpoints_keep_their_ids() {
    let ids = |configured: &[RemoteWrite]| -> Vec<String> {
        let endpoints = new(configured).unwrap();
        endpoints.all.iter().map(|one| one.id.clone()).collect()
    };
    let mut named = valid();
    named.name = "one".into();
    let mut moved = named.clone();
    moved.url = "http://127.0.0.1:9/other".into();
    let mut changed = valid();
    changed.remote_timeout = PromDuration::from_millis(1);
    let before = ids(&[valid(), named, valid()]);
    assert_eq!(
        ids(&[changed.clone(), changed, moved]),
        [before[0].clone(), before[2].clone(), before[1].clone()]
    );
    assert_ne!(before[0], before[2]);
}

/// Spoils an endpoint.
type Change = fn(&mut RemoteWrite);

#[test]
fn what_is_wrong_has_a_name() {
    let any = || Any(Node::map([("x".to_owned(), Node::text("hidden"))]));
    let cases: [(&str, Change); 22] = [
        ("url", |write| write.url = "127.0.0.1".into()),
        ("url", |write| write.url = "ftp://127.0.0.1".into()),
        ("protobuf_message", |write| {
            write.protobuf_message = "v3".into();
        }),
        ("remote_timeout", |write| {
            write.remote_timeout = PromDuration::from_millis(0);
        }),
        ("queue_config.max_samples_per_send", |write| {
            write.queue_config.max_samples_per_send = 0;
        }),
        ("queue_config.min_backoff", |write| {
            write.queue_config.min_backoff = PromDuration::from_millis(60_000);
        }),
        ("headers", |write| {
            let header = ("Content-Type".to_owned(), Secret::new("hidden"));
            write.headers = [header].into();
        }),
        ("headers", |write| {
            let header = ("Authorization".to_owned(), Secret::new("hidden"));
            write.headers = [header].into();
        }),
        ("headers", |write| {
            write.headers = [("x".to_owned(), Secret::new("hidden\n"))].into();
        }),
        ("bearer_token", |write| {
            write.bearer_token = Secret::new("hidden");
            write.bearer_token_file = "file".into();
        }),
        ("authorization", |write| {
            write.basic_auth = Some(BasicAuth::default());
            write.authorization = Some(Authorization::default());
        }),
        ("authorization.type", |write| {
            write.authorization = Some(Authorization {
                kind: "basic".into(),
                ..Authorization::default()
            });
        }),
        ("oauth2.client_id", |write| {
            write.oauth2 = Some(Oauth2::default());
        }),
        ("oauth2.grant_type", |write| {
            write.oauth2 = Some(Oauth2 {
                grant_type: "urn:ietf:params:oauth:grant-type:jwt-bearer".into(),
                ..Oauth2::default()
            });
        }),
        ("oauth2.token_url", |write| {
            write.oauth2 = Some(Oauth2 {
                client_id: "me".into(),
                ..Oauth2::default()
            });
        }),
        ("sigv4.external_id", |write| {
            write.sigv4 = Some(SigV4 {
                region: "eu-west-1".into(),
                external_id: "id".into(),
                ..SigV4::default()
            });
        }),
        ("tls_config", |write| {
            write.tls_config.ca_file = "/does/not/exist".into();
        }),
        ("tls_config.ca", |write| write.tls_config.ca = "x".into()),
        ("tls_config.cert", |write| {
            write.tls_config.key = Secret::new("hidden");
        }),
        ("tls_config.max_version", |write| {
            write.tls_config.max_version = "TLS11".into();
        }),
        ("proxy_url", |write| {
            write.proxy_url = "socks5://user:hidden@127.0.0.1:9".into();
        }),
        ("no_proxy", |write| write.no_proxy = "*".into()),
    ];
    for (key, change) in cases {
        assert_eq!(refused(change).0, key);
    }
    assert_eq!(refused(|write| write.azuread = any()).0, "azuread");
    assert_eq!(refused(|write| write.google_iam = any()).0, "google_iam");
    let both = refused(|write| {
        write.url = URL.replace("http:", "https:");
        write.tls_config.server_name = "localhost".into();
        write.proxy_url = "http://127.0.0.1:9".into();
    });
    assert_eq!(both.0, "tls_config.server_name");
}

#[test]
fn steps_of_relabelling_are_checked() {
    let step = |step: Relabel| refused(|write| write.write_relabel_configs = vec![step]).0;
    let bad = Relabel {
        regex: "(".into(),
        ..Relabel::default()
    };
    assert_eq!(step(bad), "write_relabel_configs[0].regex");
    let no_target = Relabel::default();
    assert_eq!(step(no_target), "write_relabel_configs[0].target_label");
    let no_modulus = Relabel {
        action: RelabelAction::HashMod,
        target_label: "x".into(),
        ..Relabel::default()
    };
    assert_eq!(step(no_modulus), "write_relabel_configs[0].modulus");
}
