//! `explorer.links`. Anybody who can send spans fills the placeholders, so they must not decide where a link leads.

use super::fatal::Found;
use crate::blocks::root::Config;
use crate::limits::{MAX_LINK_NAME_CHARS, MAX_LINK_URL_BYTES, MAX_LINKS};

const PLACEHOLDERS: [&str; 5] = ["traceId", "spanId", "service", "from", "to"];

pub(super) fn links(config: &Config, found: &mut Found) {
    let links = &config.explorer.links;
    if links.len() > MAX_LINKS {
        let message = format!("{} links exceed the limit of {MAX_LINKS}", links.len());
        return found.add("explorer.links", message);
    }
    for (number, link) in links.iter().enumerate() {
        let path = |key: &str| format!("explorer.links[{number}].{key}");
        found.add_if(
            link.name.trim().is_empty() || link.name.chars().count() > MAX_LINK_NAME_CHARS,
            &path("name"),
            format!("must be the text of the link, of 1 to {MAX_LINK_NAME_CHARS} characters"),
        );
        if let Err(message) = check_url(&link.url) {
            found.add(&path("url"), message);
        }
    }
}

fn check_url(url: &str) -> Result<(), String> {
    if url.len() > MAX_LINK_URL_BYTES {
        return Err(format!(
            "{} bytes exceed the limit of {MAX_LINK_URL_BYTES}",
            url.len()
        ));
    }
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    if !matches!(&*scheme.to_ascii_lowercase(), "http" | "https") {
        return Err("must begin with http:// or https://".into());
    }
    // Browsers remove tabs and line breaks, and skip further slashes in front of the host.
    if url.trim_end().contains(char::is_control) {
        return Err("must be one line, without control characters".into());
    }
    let host = rest.split(['/', '\\', '?', '#']).next().unwrap_or_default();
    if host.contains(['{', '}']) {
        return Err("the host and the port cannot have placeholders; begin the path with / before the first one".into());
    }
    if host.trim_end().is_empty() || host.trim_end().contains(' ') {
        return Err("must have a host, as in https://logs.example.com/".into());
    }
    let braces = rest.split('{').skip(1);
    let mut insides = braces.filter_map(|text| Some(text.split_once('}')?.0));
    insides.try_for_each(check_placeholder)
}

/// Braces around other text are literal, as those of JSON and LogQL are. A misspelt placeholder would silently be literal too.
fn check_placeholder(inside: &str) -> Result<(), String> {
    if inside.contains([' ', '"', '=']) {
        return Ok(());
    }
    let mut parts = inside.split('|');
    let name = parts.next().unwrap_or_default();
    match PLACEHOLDERS
        .iter()
        .find(|one| one.eq_ignore_ascii_case(name))
    {
        Some(known) if *known != name => {
            return Err(format!(
                "unknown placeholder {{{name}}}; did you mean {{{known}}}?"
            ));
        }
        Some(_) => {}
        None => match name.split_once('.') {
            Some(("span" | "resource", "")) => {
                return Err(format!(
                    "{{{inside}}} needs the key of an attribute after the dot"
                ));
            }
            Some(("span" | "resource", _)) => {}
            _ => return Ok(()),
        },
    }
    let is_time = matches!(name, "from" | "to");
    match parts
        .find(|&suffix| !(matches!(suffix, "json" | "rison") || (is_time && suffix == "iso")))
    {
        Some(suffix) => Err(format!(
            "unknown suffix `{suffix}` in {{{inside}}}; use json, rison or, for {{from}} and {{to}}, iso"
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_cannot_choose_the_site() {
        for url in [
            "HTTP://a.example",
            "https://a.example:3000?q={span.user.id|json|json}&from={from|iso}\n",
            r#"https://a.example/#{"q":"{service=\"{service|json}\"}","n":{}}{other|x}"#,
            "https://[::1]/{resource.k8s.pod.name|rison}",
        ] {
            assert_eq!(check_url(url), Ok(()), "{url}");
        }
        for (url, want) in [
            ("", "must begin with"),
            ("javascript:alert(1)//https://a", "must begin with"),
            ("{span.url}", "must begin with"),
            ("//a.example/{traceId}", "must begin with"),
            ("https://{span.host}/", "cannot have placeholders"),
            ("https://a.example{span.path}", "cannot have placeholders"),
            ("https://{span.user}@a.example/", "cannot have placeholders"),
            ("https:///{span.host}", "must have a host"),
            (r"https://\{span.host}", "must have a host"),
            ("https://\t/{span.host}", "control characters"),
            ("https://a/{traceID}", "did you mean {traceId}?"),
            ("https://a/{span.}", "needs the key"),
            ("https://a/{service|iso}", "unknown suffix `iso`"),
            ("https://a/{\"q\":{span.a|jsn}}", "unknown suffix `jsn`"),
            (&"https://a/".repeat(1000), "limit of 8192"),
        ] {
            let refused = check_url(url).is_err_and(|message| message.contains(want));
            assert!(refused, "{url}: {:?}", check_url(url));
        }
    }
}
