//! Which text names the operation of a span.

use vivace_model::{Owner, StringId, ValueType, View};
use vivace_semconv::keys;

use crate::operations::mask;

/// Longer names of services, operations and exception types are cut.
pub const MAX_NAME_BYTES: usize = 200;

const KIND_CLIENT: u8 = 3;

/// Where the name of an operation comes from, apart from an HTTP method. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    Name = 0,
    HttpRoute = 1,
    UrlTemplate = 2,
    PeerService = 3,
    ServerAddress = 4,
    NetPeerName = 5,
    ServicePeerName = 6,
    ServerServiceName = 7,
}

impl Source {
    /// Returns the key of the span attribute, or None for the span's name.
    #[inline]
    pub(crate) fn attribute(self) -> Option<&'static str> {
        Some(match self {
            Self::Name => return None,
            Self::HttpRoute => "http.route",
            Self::UrlTemplate => "url.template",
            Self::PeerService => keys::PEER_SERVICE,
            Self::ServerAddress => keys::SERVER_ADDRESS,
            Self::NetPeerName => keys::NET_PEER_NAME,
            Self::ServicePeerName => keys::SERVICE_PEER_NAME,
            Self::ServerServiceName => keys::SERVER_SERVICE_NAME,
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    Other,
    /// `GET`: the name says nothing of the target.
    Method,
    /// `GET /users/ann` or `/users/ann`: it may have parameters in it.
    Path,
}

/// A span name as an optional HTTP method and the rest.
pub(crate) struct Parts<'a> {
    pub method: &'a str,
    pub rest: &'a str,
    pub form: Form,
}

impl<'a> Parts<'a> {
    pub fn of(name: &'a str) -> Self {
        // Older instrumentation writes `HTTP GET`.
        let bare = name.strip_prefix("HTTP ").unwrap_or(name);
        let end = bare.bytes().take_while(u8::is_ascii_uppercase).count();
        let (word, after) = bare.split_at(end);
        let is_method = matches!(
            word,
            "GET" | "POST" | "PUT" | "DELETE" | "PATCH" | "HEAD" | "OPTIONS" | "HTTP"
        );
        let (method, rest) = match after.strip_prefix(' ') {
            Some(rest) if is_method => (word, rest),
            None if is_method && after.is_empty() => (word, ""),
            _ => ("", name),
        };
        let form = match rest.as_bytes().first() {
            None if !method.is_empty() => Form::Method,
            Some(b'/') => Form::Path,
            _ => Form::Other,
        };
        Self { method, rest, form }
    }

    /// 0 without a method.
    pub fn method_key(&self) -> u64 {
        let bytes = self.method.bytes();
        bytes.fold(0, |key, byte| key << 8 | u64::from(byte))
    }

    pub fn text(&self) -> String {
        let mut text = self.method.to_owned();
        if !text.is_empty() && !self.rest.is_empty() {
            text.push(' ');
        }
        mask::pieces(truncate(self.rest), |piece| text.push_str(piece));
        text
    }
}

pub(crate) fn truncate(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_NAME_BYTES)]
}

/// The attribute that says better than its name what an HTTP span calls.
#[inline]
pub(crate) fn target(
    view: &View<'_>,
    row: usize,
    form: Form,
    kind: u8,
) -> Option<(Source, StringId)> {
    if form == Form::Other {
        return None;
    }
    let takes_host = form == Form::Method && kind == KIND_CLIENT;
    // The newer names of `peer.service` come last, so that operations keep their names and baselines.
    let (mut host, mut service) = (None, None);
    for (key, value) in texts(view, Owner::Span, row) {
        let is =
            |source: Source| (source.attribute()?.as_bytes() == key).then_some((source, value));
        if let route @ Some(_) = is(Source::HttpRoute).or(is(Source::UrlTemplate)) {
            return route;
        }
        if takes_host {
            let address = is(Source::ServerAddress).or(is(Source::NetPeerName));
            host = is(Source::PeerService).or(host).or(address);
            service = is(Source::ServicePeerName)
                .or(service)
                .or(is(Source::ServerServiceName));
        }
    }
    host.or(service)
}

/// The attributes of a span or resource whose values are strings, and not empty.
#[inline(always)]
pub(crate) fn texts<'a>(
    view: &View<'a>,
    owner: Owner,
    index: usize,
) -> impl Iterator<Item = (&'a [u8], StringId)> {
    let (attributes, starts, data) = (
        view.owned_attributes(owner),
        view.string_starts(),
        view.string_data(),
    );
    let (first, end) = (
        attributes.starts().get(index) as usize,
        attributes.starts().get(index + 1) as usize,
    );
    let keys = attributes
        .keys()
        .as_bytes()
        .as_chunks()
        .0
        .get(first..end)
        .unwrap_or_default();
    let values = attributes
        .values()
        .as_bytes()
        .as_chunks()
        .0
        .get(first..end)
        .unwrap_or_default();
    keys.iter().zip(values).filter_map(move |(key, value)| {
        let (key, value) = (u32::from_le_bytes(*key), u64::from_le_bytes(*value) as u32);
        let id = key as usize >> 4;
        let name = data.get(starts.get(id) as usize..starts.get(id + 1) as usize)?;
        (key & 15 == ValueType::String as u32 && value != 0).then_some((name, StringId(value)))
    })
}
