//! The web page is there, and what it says of the server is true.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use serde_json::json;
use vivace_bench::data::{Generator, Shape};

use crate::common::{self, Result, Server};
use crate::load;

#[test]
fn browsers_find_the_page_and_its_files() -> Result {
    let server = Server::start()?;
    assert_eq!(server.get("/")?.status, 404);
    let browser = [("accept", "text/html,application/xhtml+xml;q=0.9")];
    let root = server.get_with("/", &browser)?;
    assert_eq!((root.status, root.header("location")), (302, "ui/"));
    assert_eq!(server.get("/ui")?.header("location"), "ui/");
    let page = server.get("/ui/")?;
    assert_eq!(page.status, 200);
    let policy = page.header("content-security-policy");
    assert!(policy.starts_with("default-src 'none'"), "{policy}");
    let html = page.text();
    let files = html
        .split(['"', '\''])
        .filter(|text| text.contains("assets/"));
    let files: Vec<&str> = files.map(|path| path.trim_start_matches("./")).collect();
    assert!(files.len() >= 2, "{html}");
    for file in files {
        let answer = server.get(&format!("/ui/{file}"))?;
        assert_eq!(answer.status, 200, "{file}");
        assert!(answer.header("cache-control").contains("immutable"));
    }
    assert_eq!(server.get("/ui/assets/other.js")?.status, 404);
    Ok(())
}

#[test]
fn the_page_knows_the_server() -> Result {
    let server = Server::with_yaml(
        "http_api_prefix: /tempo\nexplorer: {log_link: 'https://logs.example/{traceId}', links: [{name: Pod, url: 'http://a/{resource.pod}'}]}\n",
    )?;
    let shape = Shape {
        spans_per_request: 40,
        spans_per_trace: 20,
        attributes_per_span: 5,
    };
    let request = Generator::new(1, shape).next_request(load::unix_nanos());
    assert_eq!(server.post_otlp(&request.body)?.status, 200);
    let mut logs = TcpStream::connect(("127.0.0.1", server.otlp_http))?;
    logs.write_all(b"POST /v1/logs HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n")?;
    let mut status = String::new();
    BufReader::new(logs).read_line(&mut status)?;
    assert!(
        status.starts_with("HTTP/1.1 404 Not Found (Vivace accepts only traces"),
        "{status}"
    );
    let browser = [("accept", "text/html")];
    let root = server.get_with("/", &browser)?;
    assert_eq!(root.header("location"), "tempo/ui/");
    assert_eq!(server.get("/tempo/ui/")?.status, 200);
    let answer = server.get("/tempo/ui/server.json")?;
    assert_eq!(answer.header("cache-control"), "no-store");
    let said = answer.json()?;
    assert_eq!(said["not_ready"], "");
    assert_eq!(said["http_api_prefix"], "/tempo");
    assert_eq!(said["log_link"], "https://logs.example/{traceId}");
    assert_eq!(said["version"], "3.1.0");
    assert_eq!(said["vivace_version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(
        said["refused_signals"],
        json!([{"signal": "logs", "requests": 1}])
    );
    assert_eq!(said["limits"]["search_max_duration_seconds"], 604_800.0);
    let receivers = common::list(&said["receivers"]);
    let http = receivers.iter().find(|one| one["name"] == "otlp http");
    let http = http.ok_or_else(|| said.to_string())?;
    assert_eq!(http["accepted_spans"], 40.0);
    assert_eq!(http["endpoint"], format!("127.0.0.1:{}", server.otlp_http));
    assert!(said["memory"]["used_bytes"].as_f64() > Some(1e6), "{said}");

    // What readers without the scope `operator` get has none of the numbers.
    assert_eq!(
        server.get("/tempo/ui/login.json")?.json()?,
        json!({"gateway_enabled": false, "http_api_prefix": "/tempo"})
    );
    let settings = server.get("/tempo/ui/settings.json")?.json()?;
    assert_eq!(settings["limits"], said["limits"]);
    assert_eq!(
        settings["links"],
        json!([{"name": "Pod", "url": "http://a/{resource.pod}"}])
    );
    assert!(settings["receivers"].is_null() && settings["blocks"].is_null());
    assert_eq!(
        server.get("/tempo/ui/tenants.json")?.json()?,
        json!([{"name": "single-tenant", "restricted": false, "sampled": false, "max_attribute_bytes": 2048}])
    );
    Ok(())
}

#[test]
fn it_can_be_switched_off() -> Result {
    let server = Server::with_yaml("explorer: {enabled: false}\n")?;
    assert_eq!(server.get("/ui/")?.status, 404);
    let browser = [("accept", "text/html")];
    assert_eq!(server.get_with("/", &browser)?.status, 404);
    Ok(())
}
