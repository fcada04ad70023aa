//! The parameters of a request.

use std::borrow::Cow;

use vivace_shards::http::{BodyError, RequestContext, percent_decode};
use vivace_shards::memory::Kind;

use crate::limits::FORM_BYTES;

/// A request of the API, its parameters decoded.
pub struct Question {
    pub request: RequestContext,
    pub pairs: Vec<(String, String)>,
}

impl Question {
    /// Whether the response includes `backendReads` and `backendBytes`. They are opt-in, because Grafana rejects unknown members.
    pub fn wants_all_stats(&self) -> bool {
        first(&self.pairs, "stats") == "all"
    }

    /// Returns all that the response depends on, beside the callers.
    pub fn response_key(&self, endpoint: &str) -> String {
        let accept = self.request.header("accept");
        let client = (self.is_from_grafana(), self.is_from_go_client());
        format!("{:?}", (endpoint, &self.pairs, accept, client))
    }

    /// Whether the request has the default `User-Agent` of Go's HTTP client.
    pub fn is_from_go_client(&self) -> bool {
        let agent = self.request.header("user-agent").unwrap_or_default();
        agent.starts_with("Go-http-client/")
    }

    /// Grafana's data source plugin sets no `User-Agent` itself, but passes on the headers that Grafana gives it.
    pub fn is_from_grafana(&self) -> bool {
        const FORWARDED: [&str; 6] = [
            "fromalert",
            "x-dashboard-uid",
            "x-datasource-uid",
            "x-panel-id",
            "x-plugin-id",
            "x-query-group-id",
        ];
        let agent = self.request.header("user-agent").unwrap_or_default();
        let mut names = self.request.headers.keys().map(|name| name.as_str());
        agent.starts_with("Grafana/")
            || names.any(|name| name.starts_with("x-grafana-") || FORWARDED.contains(&name))
    }
}

/// The target of a request, with the fields of a form in its body behind those of the URL: that is how `curl --data-urlencode` sends
/// parameters unless it is told otherwise, whatever the method. Any other body is ignored.
pub async fn target(request: &mut RequestContext) -> Result<String, BodyError> {
    let mut target = request.target().into_owned();
    let kind = request.header("content-type").unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default().trim();
    if kind.eq_ignore_ascii_case("application/x-www-form-urlencoded") {
        let form = request.body.collect_as(FORM_BYTES, Kind::Query).await?;
        if !form.is_empty() {
            target.push(if target.contains('?') { '&' } else { '?' });
            target.push_str(&String::from_utf8_lossy(&form));
        }
    }
    Ok(target)
}

/// Names and values in their order, decoded; `+` is a blank. What can't be decoded stays as it is.
pub fn pairs(query: &str) -> Vec<(String, String)> {
    query
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            (decode(name), decode(value))
        })
        .collect()
}

/// The first value of a parameter; empty when it is not there.
pub fn first<'a>(pairs: &'a [(String, String)], name: &str) -> &'a str {
    let found = pairs.iter().find(|(key, _)| key == name);
    found.map_or("", |(_, value)| value)
}

fn decode(text: &str) -> String {
    let blanks = match text.contains('+') {
        true => Cow::Owned(text.replace('+', " ")),
        false => Cow::Borrowed(text),
    };
    percent_decode(&blanks).into_owned()
}

#[cfg(test)]
mod tests {
    use super::pairs;

    #[test]
    fn names_and_values_are_decoded() {
        let found = pairs("q=%7B%7D&start=1&empty&a=b+c&bad=%zz");
        let want = [
            ("q", "{}"),
            ("start", "1"),
            ("empty", ""),
            ("a", "b c"),
            ("bad", "%zz"),
        ];
        let want: Vec<_> = want
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        assert_eq!(found, want);
    }
}
