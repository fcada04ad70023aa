//! Spans and gaps between spans that are waiting rather than work: in a queue, for a message, and for a connection.

use crate::RECEIVE_OPERATIONS;
use crate::kind::{CLIENT, CONSUMER, PRODUCER, SERVER};

/// The names of spans that only open a connection. Without a parent, such a span is no request. A `*` stands for any text.
pub const CONNECT_NAMES: [&str; 18] = [
    "tcp.connect",
    "tls.connect",
    "ipc.connect",
    "dns.lookup",
    "dns.promises.lookup",
    "pg.connect",
    "http.dns",
    "http.connect",
    "http.tls",
    "HTTP connection_setup*",
    "DNS lookup*",
    "socket connect*",
    "TLS client handshake*",
    "redis.dial",
    "RESOLVE",
    "SSL handshake",
    "hostname resolution",
    "tls handshake",
];

/// The names of spans that wait for a connection of a pool. A leading or trailing `*` stands for any text. The conventions have no attribute for it.
pub const POOL_WAIT_PATTERNS: [&str; 12] = [
    "*pool.connect",
    "*pool.acquire",
    "*Pool.acquire",
    "*pool.checkout",
    "*Pool#checkout",
    "*.getConnection",
    "*acquireConnection",
    "prisma:engine:connection",
    "connection-acquire",
    "HTTP wait_for_connection*",
    "http.getconn",
    "connect",
];

/// Commands of Redis that block until a message arrives.
const BLOCKING_COMMANDS: [&str; 10] = [
    "BLPOP",
    "BRPOP",
    "BRPOPLPUSH",
    "BLMOVE",
    "BLMPOP",
    "BZPOPMIN",
    "BZPOPMAX",
    "BZMPOP",
    "XREAD",
    "XREADGROUP",
];
/// How the names of other such spans end.
const POLL_SUFFIXES: [&str; 5] = [
    " receive",
    "ReceiveMessage",
    "receiveMessages",
    "Receiver.Receive",
    " recv",
];
/// How the names of calls end that a server answers when it has a message. Its span is a poll too.
pub const LONG_POLL_SUFFIXES: [&str; 4] = [
    "Subscriber/Pull",
    "Subscriber/StreamingPull",
    "PollActivityTaskQueue",
    "PollWorkflowTaskQueue",
];

/// The values of `messaging.system` whose `receive` span is a consumer, but has only the SDK's own request below it.
pub const LONG_POLLED_SYSTEMS: [&str; 3] = ["aws_sqs", "aws.sqs", "AmazonSQS"];

/// The names of operations that tell a broker what has become of a message.
const SETTLE_OPERATIONS: [&str; 11] = [
    "settle",
    "ack",
    "nack",
    "modack",
    "reject",
    "commit",
    "complete",
    "abandon",
    "defer",
    "delete",
    "dead_letter",
];

fn matches_any(patterns: &[&str], name: &str) -> bool {
    patterns
        .iter()
        .any(|pattern| match pattern.split_once('*') {
            Some((prefix, suffix)) => name.starts_with(prefix) && name.ends_with(suffix),
            None => name == *pattern,
        })
}

/// Returns whether a span's name matches one of [`POOL_WAIT_PATTERNS`].
pub(crate) fn is_pool_wait_name(name: &str) -> bool {
    matches_any(&POOL_WAIT_PATTERNS, name)
}

/// Returns whether the name of a client or consumer span says that it fetches messages, as `receive orders` and `BRPOP` do.
pub(crate) fn is_poll_name(name: &str) -> bool {
    let first = name.split(' ').next().unwrap_or_default();
    let command = first.rsplit(['.', '-']).next().unwrap_or_default();
    // Older conventions put the operation last, after a queue that may have any name.
    (RECEIVE_OPERATIONS.contains(&first) || first == "recv") && !name.ends_with(" process")
        || BLOCKING_COMMANDS
            .iter()
            .any(|known| command.eq_ignore_ascii_case(known))
        || POLL_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
        || is_long_poll_name(name)
}

/// Returns whether a span's name ends with one of [`LONG_POLL_SUFFIXES`].
pub(crate) fn is_long_poll_name(name: &str) -> bool {
    LONG_POLL_SUFFIXES.iter().any(|end| name.ends_with(end))
}

/// Returns whether the name of a client span says that it settles a message, as `ack orders`, `basic.ack` and `orders settle` do.
pub(crate) fn is_settle_name(name: &str) -> bool {
    let mut words = name.split(' ');
    let command = words.next().and_then(|first| first.rsplit('.').next());
    [command, words.next_back()]
        .iter()
        .flatten()
        .any(|word| SETTLE_OPERATIONS.contains(word))
}

/// Returns whether a span's name matches one of [`CONNECT_NAMES`], or is Netty's `CONNECT`, which by default exists only if it fails.
pub fn is_connect_name(name: &str) -> bool {
    matches_any(&CONNECT_NAMES, name) || name == "CONNECT"
}

/// Returns whether a span can be the arrival of a message that its parent has sent.
#[inline]
pub fn may_receive_from(parent_kind: u8, kind: u8) -> bool {
    matches!(
        (parent_kind, kind),
        (_, CONSUMER) | (PRODUCER, SERVER | CLIENT)
    )
}

/// Returns whether a span has a queue time. `is_after` says that it starts after the end of its parent. Otherwise it may be a step
/// of its parent, such as the request with which a producer sends.
#[inline]
pub fn has_queue_time(parent_kind: u8, kind: u8, is_after: bool) -> bool {
    matches!(
        (parent_kind, kind),
        (PRODUCER, CONSUMER | SERVER) | (CLIENT, CONSUMER)
    ) || is_after && may_receive_from(parent_kind, kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_are_known_by_their_names() {
        for name in [
            "receive orders",
            "orders receive",
            "brpop",
            "redis-BLPOP",
            "SQS.ReceiveMessage",
            "google.pubsub.v1.Subscriber/Pull",
        ] {
            assert!(is_poll_name(name) && !is_pool_wait_name(name), "{name}");
        }
        for name in [
            "pg-pool.connect",
            "HikariDataSource.getConnection",
            "HTTP wait_for_connection pay:443",
            "connect",
        ] {
            assert!(is_pool_wait_name(name) && !is_poll_name(name), "{name}");
        }
        for name in [
            "GET /poll",
            "git pull",
            "SELECT shop.poll",
            "poll process",
            "process orders",
            "pg.connect",
            "RPOP",
            "",
        ] {
            assert!(!is_poll_name(name) && !is_pool_wait_name(name), "{name}");
        }
    }
}
