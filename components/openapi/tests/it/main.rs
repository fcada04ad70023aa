//! The description against the table of endpoints. `tests/live` holds it against real responses.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use vivace_protocol::access::{ENDPOINTS, Endpoint, Form, Need, Tenants, table};

const METHODS: [&str; 5] = ["GET", "POST", "PUT", "PATCH", "DELETE"];

fn description(path_prefix: &str, api_prefix: &str) -> Value {
    serde_json::from_str(&vivace_openapi::to_json(path_prefix, api_prefix).unwrap()).unwrap()
}

/// By their paths in the description. The explorer's files are no API, and other projects specify the other receivers.
fn endpoints(api_prefix: &str) -> BTreeMap<String, &'static Endpoint> {
    let is_described = |endpoint: &&Endpoint| {
        endpoint.form != Form::Grpc
            && !["/", "/ui", table::JAEGER_HTTP, table::ZIPKIN].contains(&endpoint.path)
            && !endpoint.path.starts_with("/ui/")
    };
    let described = ENDPOINTS.iter().filter(is_described);
    let mut endpoints: BTreeMap<_, _> = described
        .map(|endpoint| (endpoint.path_below(api_prefix).replace('*', ""), endpoint))
        .collect();
    let page = format!("/status/{}", vivace_openapi::PAGE);
    endpoints.insert(page, endpoints["/status/{endpoint}"]);
    endpoints
}

fn operations(item: &Value) -> impl Iterator<Item = (&'static str, &Value)> {
    let operation = |method: &'static str| Some((method, item.get(method.to_lowercase())?));
    METHODS.into_iter().filter_map(operation)
}

#[test]
fn the_paths_are_those_of_the_table_below_any_prefix() {
    for (path_prefix, api_prefix, url) in [("", "", "/"), ("outer/", "/tempo/", "/outer")] {
        let (description, endpoints) =
            (description(path_prefix, api_prefix), endpoints(api_prefix));
        let described: BTreeSet<_> = description["paths"].as_object().unwrap().keys().collect();
        let served: BTreeSet<_> = endpoints.keys().collect();
        let differing: Vec<_> = described.symmetric_difference(&served).collect();
        assert!(
            differing.is_empty(),
            "only one of openapi.yaml and ENDPOINTS has {differing:?}"
        );
        assert_eq!(description["servers"], json!([{"url": url}]));
        assert_eq!(description["info"]["version"], env!("CARGO_PKG_VERSION"));
    }
}

#[test]
fn methods_scopes_and_tenants_are_those_of_the_table() {
    let description = description("", "");
    for (path, endpoint) in endpoints("") {
        let item = &description["paths"][&path];
        let methods: BTreeSet<_> = operations(item).map(|(method, _)| method).collect();
        match endpoint.methods {
            [] => assert_eq!(methods.len(), 1, "{path}"),
            all => assert_eq!(methods, all.iter().copied().collect(), "{path}"),
        }
        for (method, operation) in operations(item) {
            let need = endpoint.need(method);
            let scope = [need.name()];
            // The empty requirement is for servers without the gateway, which lack its own routes.
            let security = match need {
                Need::Open => json!([]),
                Need::Identity => json!([{"bearer": []}, {"basic": []}]),
                Need::Admin => json!([{"bearer": scope}, {"basic": scope}]),
                _ => json!([{"bearer": scope}, {"basic": scope}, {}]),
            };
            assert_eq!(operation["security"], security, "{method} {path}");

            let lists = [item, operation].map(|owner| owner["parameters"].as_array());
            let headers: Vec<_> = (lists.into_iter().flatten().flatten())
                .filter_map(|parameter| parameter["$ref"].as_str()?.rsplit('/').next())
                .filter(|name| name.starts_with("tenant"))
                .collect();
            let expected: &[&str] = match endpoint.tenants {
                Tenants::None => &[],
                Tenants::One => &["tenant"],
                Tenants::Several => &["tenants"],
            };
            assert_eq!(headers, expected, "{method} {path}");
        }
    }
}
