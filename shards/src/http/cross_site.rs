//! Protection against cross-site request forgery: a page of another site must not change anything through an operator's browser.

use http::header::{HOST, ORIGIN};

use super::request::RequestContext;

pub(super) const REFUSAL: &str =
    "cross-site request refused: Sec-Fetch-Site or Origin names another site";

/// Whether a browser sends this request for a page of another origin, with a method that may change state. Clients that are no
/// browsers send neither header.
pub(super) fn is_forged(request: &RequestContext) -> bool {
    if request.method.is_safe() {
        return false;
    }
    let headers = &request.headers;
    if let Some(site) = headers.get("sec-fetch-site") {
        return site != "same-origin" && site != "none";
    }
    // Browsers leave Sec-Fetch-Site out for plain HTTP, but for localhost.
    let Some(origin) = headers.get(ORIGIN) else {
        return false;
    };
    let Some((_, origin)) = origin.to_str().ok().and_then(|text| text.split_once("://")) else {
        return true;
    };
    // A page cannot set X-Forwarded-Host without a preflight request, which is not answered.
    let hosts = [headers.get(HOST), headers.get("x-forwarded-host")];
    let hosts = hosts.into_iter().filter_map(|host| host?.to_str().ok());
    let mut hosts = hosts.chain(request.uri.authority().map(|authority| authority.as_str()));
    !hosts.any(|host| host.eq_ignore_ascii_case(origin))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unsafe_requests_of_other_origins_are_forged() {
        let (site, proxied) = ("sec-fetch-site", ("x-forwarded-host", "ops.example"));
        let (own, other) = (
            ("origin", "http://tempo:3200"),
            ("origin", "https://ops.example"),
        );
        for (method, headers, want) in [
            ("POST", &[][..], false),
            ("GET", &[(site, "cross-site")], false),
            ("POST", &[(site, "cross-site")], true),
            ("DELETE", &[(site, "same-site"), own], true),
            ("POST", &[(site, "same-origin"), other], false),
            ("POST", &[(site, "none")], false),
            ("POST", &[own], false),
            ("POST", &[other], true),
            ("POST", &[other, proxied], false),
            ("POST", &[("origin", "http://tempo:3000")], true),
            ("POST", &[("origin", "null")], true),
        ] {
            let mut request = http::Request::builder()
                .method(method)
                .header(HOST, "tempo:3200");
            for (name, value) in headers {
                request = request.header(*name, *value);
            }
            let request = request.body(crate::http::Body::empty()).unwrap();
            let request = RequestContext::new(request, ([127, 0, 0, 1], 1).into());
            assert_eq!(is_forged(&request), want, "{method} {headers:?}");
        }
    }
}
