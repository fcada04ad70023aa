//! Which span names a request. The manual's `concepts/definitions.md` has the rules.

use crate::kind::{CONSUMER, PRODUCER, SERVER};

/// The names of spans without a route, which may follow `HTTP `: the methods of HTTP, and the defaults of proxies.
pub const ROUTELESS_NAMES: [&str; 15] = [
    "GET",
    "HEAD",
    "POST",
    "PUT",
    "DELETE",
    "OPTIONS",
    "TRACE",
    "PATCH",
    "QUERY",
    "HTTP",
    "handler",
    "ingress",
    "EntryPoint",
    "kong",
    "HAProxy session",
];

/// The ancestors of an endpoint that are followed up to the root, at most.
const MAX_HOPS: usize = 64;

/// Returns whether the name of a span says nothing about what was asked for.
pub fn is_routeless_name(name: &str) -> bool {
    ROUTELESS_NAMES.contains(&name.strip_prefix("HTTP ").unwrap_or(name))
        || name.split_once('/').is_some_and(|(_, path)| path == "*")
}

/// What [`endpoint`] needs of a span.
pub struct Hop {
    /// A position among the spans of the trace.
    pub parent: Option<usize>,
    pub kind: u8,
    /// By [`is_routeless_name`].
    pub is_routeless: bool,
    /// Its start, and an ID that decides between equal starts.
    pub order: (u64, u64),
}

/// Returns the position of the span that names the request of a root, among so many spans.
#[inline]
pub fn endpoint(root: usize, spans: usize, hop: impl Fn(usize) -> Hop) -> usize {
    if !hop(root).is_routeless {
        return root;
    }
    let has_route = |at: &usize| hop(*at).kind == SERVER && !hop(*at).is_routeless;
    let is_first_on_its_way = |at: &usize| {
        let above = std::iter::successors(hop(*at).parent, |at| hop(*at).parent);
        (above.take(MAX_HOPS))
            .take_while(|at| !has_route(at) && !matches!(hop(*at).kind, PRODUCER | CONSUMER))
            .any(|at| at == root)
    };
    let routes = (0..spans).filter(has_route).filter(is_first_on_its_way);
    routes.min_by_key(|at| hop(*at).order).unwrap_or(root)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cases::{REQUESTS, cases};

    #[test]
    fn each_request_of_the_table_has_its_endpoint() {
        for case in cases(REQUESTS) {
            let spans = case.spans();
            let found = endpoint(0, spans.len(), |at| Hop {
                parent: spans[at].parent.map(|id| id as usize - 1),
                kind: spans[at].kind,
                is_routeless: is_routeless_name(spans[at].name),
                order: (spans[at].start, spans[at].id),
            });
            // A trace that is no request keeps its root.
            let expected = case.field("endpoint").parse().unwrap_or(1);
            assert_eq!(spans[found].id, expected, "{}", case.field("case"));
        }
    }
}
