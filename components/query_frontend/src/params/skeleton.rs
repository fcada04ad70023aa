//! Parameters of a trace's summary, children and spans (docs/concepts/large-traces.md).

use std::fmt;
use std::ops::RangeInclusive;

use vivace_skeleton::SpanRef;
use vivace_skeleton::limits::{GROUPS, SUMMARY_ENTRIES};

use super::numbers::boolean;
use super::{BadParameter, Pairs, value};

const PAGE_SPANS: usize = 1000;
const NAMED_SPANS: usize = 200;
const ANSWER_BYTES: RangeInclusive<usize> = 4096..=32 << 20;
const RANGE_BYTES: RangeInclusive<usize> = 1..=16 << 20;
const KEYS: usize = 64;
const KEY_BYTES: usize = 512;

/// Where a list goes on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageCursor {
    /// Of the trace, at the first page.
    pub span_count: usize,
    /// The first entry of the page.
    pub from: SpanRef,
    /// The groups of the first page. Later ones fold the same, whatever has arrived.
    pub folded: Vec<u64>,
}

impl PageCursor {
    /// With the name of its field.
    pub const MAX_BYTES: usize = 128 + 17 * GROUPS;

    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(GROUPS + 2, '.');
        Some(Self {
            span_count: parts.next()?.parse().ok()?,
            from: SpanRef::parse(parts.next()?)?,
            folded: parts.map(token).collect::<Option<_>>()?,
        })
    }
}

impl fmt::Display for PageCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.span_count, self.from)?;
        for token in &self.folded {
            write!(f, ".{token:016x}")?;
        }
        Ok(())
    }
}

pub struct Paging {
    pub limit: usize,
    pub cursor: Option<PageCursor>,
    pub max_bytes: usize,
}

pub struct ChildrenParams {
    /// None: the top.
    pub parent: Option<SpanRef>,
    pub group: Option<u64>,
    /// The size of the smallest group; 0: nothing is folded.
    pub fold: u32,
    pub paging: Paging,
}

pub enum Selection {
    Named(Vec<SpanRef>),
    All,
    Errors,
    Llm,
}

pub struct SpansParams {
    pub selection: Selection,
    /// None: rows only.
    pub details: Option<Details>,
    /// How many of the nearest are listed.
    pub ancestors: Option<usize>,
    pub paging: Paging,
}

pub struct Details {
    pub max_value_bytes: usize,
    /// Patterns of the keys that are wanted. None of them: all keys.
    pub keys: Vec<String>,
}

/// What has the attribute of a range.
#[derive(Clone, Copy)]
pub enum RangeScope {
    Span,
    Resource,
    Instrumentation,
    Event(usize),
    Link(usize),
}

pub struct RangeParams {
    pub span: SpanRef,
    pub scope: RangeScope,
    pub key: String,
    pub offset: usize,
    pub length: usize,
    pub max_bytes: usize,
}

fn bad(name: &str, text: &str, expected: impl fmt::Display) -> BadParameter {
    let text = vivace_skeleton::prefix(text, 100);
    BadParameter(format!("invalid {name} {text:?}: expected {expected}"))
}

fn number(
    query: &Pairs,
    name: &str,
    default: usize,
    range: RangeInclusive<usize>,
) -> Result<usize, BadParameter> {
    let Some(text) = value(query, name) else {
        return Ok(default);
    };
    let number = text.parse().ok().filter(|number| range.contains(number));
    let expected = format!("an integer from {} to {}", range.start(), range.end());
    number.ok_or_else(|| bad(name, text, expected))
}

fn flag(query: &Pairs, name: &str, default: bool) -> Result<bool, BadParameter> {
    value(query, name).map_or(Ok(default), |text| boolean(name, text))
}

fn token(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16)
        .ok()
        .filter(|_| text.len() == 16)
}

fn reference(name: &str, text: &str) -> Result<SpanRef, BadParameter> {
    SpanRef::parse(text).ok_or_else(|| bad(name, text, "a span ID in hex, or the ref of a span"))
}

fn all<'q>(query: &'q Pairs, name: &'q str) -> impl Iterator<Item = &'q str> {
    let own = query
        .iter()
        .filter(move |(key, text)| key == name && !text.is_empty());
    own.map(|(_, text)| text.as_str())
}

fn named_spans(query: &Pairs) -> Result<Vec<SpanRef>, BadParameter> {
    let texts = all(query, "span").flat_map(|list| list.split(','));
    let spans = texts
        .take(NAMED_SPANS + 1)
        .map(|text| reference("span", text));
    let spans: Vec<_> = spans.collect::<Result<_, _>>()?;
    match spans.len() {
        0..=NAMED_SPANS => Ok(spans),
        _ => Err(BadParameter(format!(
            "too many spans: the limit is {NAMED_SPANS}"
        ))),
    }
}

fn paging(query: &Pairs, default_limit: usize) -> Result<Paging, BadParameter> {
    let cursor = value(query, "cursor").map(|text| {
        PageCursor::parse(text).ok_or_else(|| bad("cursor", text, "the nextCursor of a page"))
    });
    Ok(Paging {
        limit: number(query, "limit", default_limit, 1..=PAGE_SPANS)?,
        cursor: cursor.transpose()?,
        max_bytes: number(query, "maxBytes", 4 << 20, ANSWER_BYTES)?,
    })
}

/// The entries of each list.
pub fn parse_summary(query: &Pairs) -> Result<usize, BadParameter> {
    number(query, "limit", 10, 1..=SUMMARY_ENTRIES)
}

pub fn parse_children(query: &Pairs) -> Result<ChildrenParams, BadParameter> {
    let parent = value(query, "parent").map(|text| reference("parent", text));
    let group = value(query, "group")
        .map(|text| token(text).ok_or_else(|| bad("group", text, "the token of a group")));
    Ok(ChildrenParams {
        parent: parent.transpose()?,
        group: group.transpose()?,
        fold: number(query, "fold", 10, 0..=u32::MAX as usize)? as u32,
        paging: paging(query, 100)?,
    })
}

pub fn parse_spans(query: &Pairs) -> Result<SpansParams, BadParameter> {
    let named = named_spans(query)?;
    let paging = paging(query, named.len().max(100))?;
    let selection = match (value(query, "filter"), named.is_empty()) {
        (None, false) => Selection::Named(named),
        (None, true) => Selection::All,
        (Some(_), false) => return Err(BadParameter("span and filter exclude each other".into())),
        (Some("error"), true) => Selection::Errors,
        (Some("llm"), true) => Selection::Llm,
        (Some(other), true) => return Err(bad("filter", other, "error or llm")),
    };
    let keys: Vec<String> = all(query, "key").map(str::to_owned).collect();
    if keys.len() > KEYS || keys.iter().any(|key| key.len() > KEY_BYTES) {
        return Err(BadParameter(format!(
            "invalid key: the limit is {KEYS} keys of {KEY_BYTES} bytes"
        )));
    }
    let max_value_bytes = match number(query, "maxValueBytes", 4096, 0..=u32::MAX as usize)? {
        0 => usize::MAX,
        bytes => bytes,
    };
    let details = Details {
        max_value_bytes,
        keys,
    };
    let ancestors = number(query, "maxAncestors", 100, 0..=PAGE_SPANS)?;
    Ok(SpansParams {
        selection,
        details: flag(query, "details", true)?.then_some(details),
        ancestors: flag(query, "ancestors", false)?.then_some(ancestors),
        paging,
    })
}

/// None: no `attribute` is asked for.
pub fn parse_range(query: &Pairs) -> Result<Option<RangeParams>, BadParameter> {
    let Some(key) = value(query, "attribute") else {
        return Ok(None);
    };
    let [span] = named_spans(query)?[..] else {
        return Err(BadParameter("attribute needs exactly one span".into()));
    };
    let text = value(query, "scope").unwrap_or("span");
    let scope = match text.split_once(':').map(|(name, at)| (name, at.parse())) {
        None if text == "span" => RangeScope::Span,
        None if text == "resource" => RangeScope::Resource,
        None if text == "instrumentation" => RangeScope::Instrumentation,
        Some(("event", Ok(at))) => RangeScope::Event(at),
        Some(("link", Ok(at))) => RangeScope::Link(at),
        _ => {
            return Err(bad(
                "scope",
                text,
                "span, resource, instrumentation, event:N or link:N",
            ));
        }
    };
    Ok(Some(RangeParams {
        span,
        scope,
        key: key.to_owned(),
        offset: number(query, "offset", 0, 0..=u32::MAX as usize)?,
        length: number(query, "length", 1 << 20, RANGE_BYTES)?,
        max_bytes: number(query, "maxBytes", *ANSWER_BYTES.end(), ANSWER_BYTES)?,
    }))
}
