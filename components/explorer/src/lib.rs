//! The web page of a server, built into the binary; see README.md.

mod routes;

use std::io::Read;

use bytes::Bytes;
use flate2::read::GzDecoder;
use http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG,
    IF_NONE_MATCH, REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, HeaderValue, Response, StatusCode};

pub use routes::{ServerInfo, add_routes};

/// The page takes scripts, styles and data from its own server only, and nobody can put scripts into it.
pub const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
     base-uri 'none'; form-action 'none'; frame-ancestors 'self'; require-trusted-types-for 'script'";

const INDEX: &str = "index.html";

struct File {
    /// The path below `ui/`.
    name: &'static str,
    /// Changes with the contents.
    tag: &'static str,
    gzip: &'static [u8],
    brotli: &'static [u8],
}

include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// Answers a request for a file. `path` is what follows `<http_api_prefix>/ui/`; nothing is the page itself.
pub fn answer(path: &str, request: &HeaderMap) -> Response<Bytes> {
    let name = if path.is_empty() { INDEX } else { path };
    let Some(file) = FILES.iter().find(|file| file.name == name) else {
        return not_found();
    };
    let mut response = Response::new(Bytes::new());
    let headers = response.headers_mut();
    let mut set = |name, value| headers.insert(name, HeaderValue::from_static(value));
    set(CONTENT_TYPE, content_type(name));
    set(VARY, "Accept-Encoding");
    set(X_CONTENT_TYPE_OPTIONS, "nosniff");
    set(REFERRER_POLICY, "no-referrer");
    if name == INDEX {
        set(CACHE_CONTROL, "no-cache");
        set(ETAG, file.tag);
        set(CONTENT_SECURITY_POLICY, POLICY);
        let known = request.get(IF_NONE_MATCH).map(HeaderValue::as_bytes);
        if known == Some(file.tag.as_bytes()) {
            *response.status_mut() = StatusCode::NOT_MODIFIED;
            return response;
        }
    } else {
        // The names of all others change with their contents.
        set(CACHE_CONTROL, "public, max-age=31536000, immutable");
    }
    if accepts(request, "br") {
        set(CONTENT_ENCODING, "br");
        *response.body_mut() = Bytes::from_static(file.brotli);
    } else if accepts(request, "gzip") {
        set(CONTENT_ENCODING, "gzip");
        *response.body_mut() = Bytes::from_static(file.gzip);
    } else {
        *response.body_mut() = unpacked(file);
    }
    response
}

fn not_found() -> Response<Bytes> {
    let mut response = Response::new(Bytes::from_static(b"404 page not found\n"));
    *response.status_mut() = StatusCode::NOT_FOUND;
    let text = HeaderValue::from_static("text/plain; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, text);
    response
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "application/octet-stream",
    }
}

/// Whether the client takes an encoding. One with `q=0` is refused.
fn accepts(request: &HeaderMap, encoding: &str) -> bool {
    request
        .get_all(ACCEPT_ENCODING)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .any(|item| {
            let mut parts = item.split(';').map(str::trim);
            let named = parts
                .next()
                .is_some_and(|name| name.eq_ignore_ascii_case(encoding));
            let refused = parts.any(|part| {
                let weight = part.strip_prefix("q=").and_then(|q| q.parse::<f32>().ok());
                weight == Some(0.0)
            });
            named && !refused
        })
}

/// For the rare client that takes no compression, such as curl without `--compressed`.
fn unpacked(file: &File) -> Bytes {
    let mut plain = Vec::new();
    match GzDecoder::new(file.gzip).read_to_end(&mut plain) {
        Ok(_) => Bytes::from(plain),
        // The bytes are part of the binary, and the tests unpack all of them.
        Err(error) => unreachable!("{}: {error}", file.name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(path: &str, headers: &[(http::HeaderName, &'static str)]) -> Response<Bytes> {
        let headers = headers
            .iter()
            .map(|(name, value)| (name.clone(), HeaderValue::from_static(value)));
        answer(path, &headers.collect())
    }

    #[test]
    fn the_index_is_asked_for_each_time_and_sent_once() {
        let first = ask("", &[(ACCEPT_ENCODING, "gzip, deflate, br")]);
        assert_eq!(first.status(), StatusCode::OK);
        assert_eq!(first.headers()[CACHE_CONTROL], "no-cache");
        assert_eq!(first.headers()[CONTENT_ENCODING], "br");
        assert_eq!(first.headers()[CONTENT_SECURITY_POLICY], POLICY);
        let mut request = HeaderMap::new();
        request.insert(IF_NONE_MATCH, first.headers()[ETAG].clone());
        let second = answer("", &request);
        assert_eq!(second.status(), StatusCode::NOT_MODIFIED);
        assert!(second.body().is_empty());
    }

    #[test]
    fn every_file_that_the_index_names_is_there() {
        let index = ask("index.html", &[]);
        let text = std::str::from_utf8(index.body()).expect("text");
        let names: Vec<_> = text
            .split('"')
            .filter_map(|part| part.strip_prefix("./"))
            .collect();
        assert!(names.len() >= 3, "{text}");
        for name in names {
            let file = ask(name, &[(ACCEPT_ENCODING, "gzip;q=1.0, br;q=0")]);
            assert_eq!(file.status(), StatusCode::OK, "{name}");
            assert_eq!(file.headers()[CONTENT_ENCODING], "gzip");
            assert!(
                file.headers()[CACHE_CONTROL]
                    .to_str()
                    .is_ok_and(|value| value.ends_with("immutable"))
            );
        }
    }

    #[test]
    fn all_files_can_be_unpacked() {
        for file in FILES {
            assert!(!unpacked(file).is_empty(), "{}", file.name);
            assert_ne!(
                content_type(file.name),
                "application/octet-stream",
                "{}",
                file.name
            );
        }
    }

    #[test]
    fn other_paths_are_not_there() {
        for path in ["nothing.js", "../Cargo.toml", "assets", "/"] {
            assert_eq!(ask(path, &[]).status(), StatusCode::NOT_FOUND, "{path}");
        }
    }
}
