//! Names for the other side of a call, where that sends no spans.

use std::net::{IpAddr, SocketAddr};

use crate::keys::{
    CALLEE, CLIENT_SERVICE_NAME, DATABASE_SYSTEM, DB_NAME, DB_NAMESPACE, DB_SYSTEM, DB_SYSTEM_NAME,
    MESSAGING_DESTINATION, MESSAGING_SYSTEM, NET_PEER_NAME, NETWORK_PEER_ADDRESS, PEER_SERVICE,
    SERVER_ADDRESS, SERVER_SERVICE_NAME, SERVICE_PEER_NAME,
};

/// The attributes that name a peer for people, in order of precedence. Without any, the [host of its URL](url_host) does.
pub const PEER_NAME: [&[&str]; 6] = [
    &CALLEE,
    &MESSAGING_DESTINATION,
    &[SERVER_ADDRESS, DB_NAMESPACE, NET_PEER_NAME, DB_NAME],
    &DATABASE_SYSTEM,
    &MESSAGING_SYSTEM,
    // From early conventions and OpenTracing.
    &["http.host", "net.sock.peer.name", "peer.hostname"],
];

/// The default of `peer_attributes`. New names go last, so that existing series keep their labels.
pub const SERVICE_GRAPH_PEER: [&str; 7] = [
    PEER_SERVICE,
    DB_NAME,
    DB_SYSTEM,
    DB_SYSTEM_NAME,
    SERVICE_PEER_NAME,
    SERVER_SERVICE_NAME,
    CLIENT_SERVICE_NAME,
];
/// The default of `database_name_attributes`.
pub const SERVICE_GRAPH_DATABASE: [&str; 4] = [DB_NAMESPACE, DB_NAME, DB_SYSTEM, DB_SYSTEM_NAME];
/// These name a database before `database_name_attributes` do. Another entry would rename existing series.
pub const SERVICE_GRAPH_DATABASE_ADDRESS: [&str; 3] =
    [PEER_SERVICE, SERVER_ADDRESS, NETWORK_PEER_ADDRESS];

/// Names that many unrelated databases and brokers share.
const GENERIC_NAMES: [&str; 5] = [
    "localhost",
    "host.docker.internal",
    "default",
    "main",
    "memory",
];

/// Returns whether the name of a database or broker needs its system to be understood, as `0` and `127.0.0.1` do.
pub fn is_ambiguous_name(name: &str) -> bool {
    let word = name.trim_matches(|character: char| !character.is_alphabetic());
    word.is_empty()
        || name
            .strip_prefix("db")
            .is_some_and(|index| index.parse::<u8>().is_ok())
        || GENERIC_NAMES
            .iter()
            .any(|generic| word.eq_ignore_ascii_case(generic))
        || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || name.parse::<SocketAddr>().is_ok()
}

/// Returns the scheme of an absolute URL, its host with the port, and its path.
fn url_parts(url: &str) -> Option<[&str; 3]> {
    let (scheme, rest) = url.split(['?', '#']).next()?.split_once("://")?;
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    (!scheme.contains('/')).then_some([scheme, authority.rsplit('@').next()?, path])
}

/// Returns the host of an absolute URL, without credentials and port.
pub fn url_host(url: &str) -> Option<&str> {
    let [_, address, _] = url_parts(url)?;
    let host = match address.strip_prefix('[') {
        Some(ipv6) => ipv6.split(']').next()?,
        None => address.split(':').next()?,
    };
    (!host.is_empty()).then_some(host)
}

/// Returns the port that an absolute URL states.
pub fn url_port(url: &str) -> Option<u16> {
    url_parts(url)?[1].rsplit_once(':')?.1.parse().ok()
}

/// Returns an absolute URL without its credentials, query and fragment.
pub fn url_without_secrets(url: &str) -> Option<String> {
    url_parts(url).map(|[scheme, address, path]| format!("{scheme}://{address}{path}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_has_no_credentials_port_or_path() {
        for (url, host) in [
            ("https://ada:p@ss@bank.test:8443/a@b?c", Some("bank.test")),
            ("http://bank?to=a@b", Some("bank")),
            ("http://[::1]:80/", Some("::1")),
            ("/login?next=https://other.test", None),
            ("file:///etc", None),
            ("bank", None),
        ] {
            assert_eq!(url_host(url), host, "{url}");
        }
        let url = "https://ada:p@ss@bank.test:8443/a@b?key=1";
        assert_eq!([url, "http://[::1]/a:1"].map(url_port), [Some(8443), None]);
        assert_eq!(
            url_without_secrets(url).unwrap(),
            "https://bank.test:8443/a@b"
        );
    }

    #[test]
    fn numbers_and_local_addresses_are_ambiguous() {
        for name in [
            "0",
            "db3",
            "10.0.0.7",
            "fd00::a",
            "[fd00::a]:1",
            "localhost:6379",
            ":memory:",
        ] {
            assert!(is_ambiguous_name(name), "{name}");
        }
        for name in ["orders", "billing.db", "db-1", "cafe", "注文"] {
            assert!(!is_ambiguous_name(name), "{name}");
        }
    }
}
