//! What the paths and constants of OTTL stand for.

use vivace_traceql::{Field, Intrinsic, Kind, Scope, Static, Status};

use super::Context;
use super::semantics::{Operand, Time};
use crate::document::{quoted, suggestion};

/// In the order of their numbers, each with its name and its constant.
const KINDS: [(Kind, &str, &str); 6] = [
    (Kind::Unspecified, "Unspecified", "SPAN_KIND_UNSPECIFIED"),
    (Kind::Internal, "Internal", "SPAN_KIND_INTERNAL"),
    (Kind::Server, "Server", "SPAN_KIND_SERVER"),
    (Kind::Client, "Client", "SPAN_KIND_CLIENT"),
    (Kind::Producer, "Producer", "SPAN_KIND_PRODUCER"),
    (Kind::Consumer, "Consumer", "SPAN_KIND_CONSUMER"),
];

/// In the order of their numbers.
const STATUSES: [(Status, &str); 3] = [
    (Status::Unset, "STATUS_CODE_UNSET"),
    (Status::Ok, "STATUS_CODE_OK"),
    (Status::Error, "STATUS_CODE_ERROR"),
];

const PATHS: &[(&str, Meaning)] = &[
    ("resource.attributes", Meaning::Attributes(Scope::Resource)),
    (
        "scope.attributes",
        Meaning::Attributes(Scope::Instrumentation),
    ),
    ("scope.name", Meaning::Text(Intrinsic::InstrumentationName)),
    (
        "scope.version",
        Meaning::Text(Intrinsic::InstrumentationVersion),
    ),
    ("span.attributes", Meaning::Attributes(Scope::Span)),
    ("span.end_time", Meaning::Time(Time::End, false)),
    ("span.end_time_unix_nano", Meaning::Time(Time::End, true)),
    ("span.kind", Meaning::KindNumber),
    ("span.kind.deprecated_string", Meaning::KindConstant),
    ("span.kind.string", Meaning::KindName),
    ("span.name", Meaning::Text(Intrinsic::Name)),
    ("span.parent_span_id", Meaning::Id(Intrinsic::ParentId)),
    (
        "span.parent_span_id.string",
        Meaning::IdText(Intrinsic::ParentId),
    ),
    ("span.span_id", Meaning::Id(Intrinsic::SpanId)),
    ("span.span_id.string", Meaning::IdText(Intrinsic::SpanId)),
    ("span.start_time", Meaning::Time(Time::Start, false)),
    (
        "span.start_time_unix_nano",
        Meaning::Time(Time::Start, true),
    ),
    ("span.status.code", Meaning::StatusNumber),
    (
        "span.status.message",
        Meaning::Text(Intrinsic::StatusMessage),
    ),
    ("span.trace_id", Meaning::Id(Intrinsic::TraceId)),
    ("span.trace_id.string", Meaning::IdText(Intrinsic::TraceId)),
    ("spanevent.attributes", Meaning::Attributes(Scope::Event)),
    ("spanevent.name", Meaning::Text(Intrinsic::EventName)),
];

#[derive(Clone, Copy)]
enum Meaning {
    Attributes(Scope),
    Text(Intrinsic),
    Id(Intrinsic),
    IdText(Intrinsic),
    /// True: as nanoseconds.
    Time(Time, bool),
    KindNumber,
    KindName,
    KindConstant,
    StatusNumber,
}

/// The number of a constant such as `SPAN_KIND_SERVER`.
pub(super) fn constant(word: &str) -> Result<i64, String> {
    let (kinds, statuses) = (KINDS.map(|kind| kind.2), STATUSES.map(|status| status.1));
    let number = |all: &[&str]| all.iter().position(|known| *known == word);
    let number = number(&kinds).or_else(|| number(&statuses));
    number.map(|number| number as i64).ok_or_else(|| {
        let hint = suggestion(word, &[&kinds[..], &statuses].concat());
        format!("unknown constant {}{hint}", quoted(word))
    })
}

/// `key` is what stands in brackets behind the path.
pub(super) fn resolve(path: &str, key: Option<&str>, context: Context) -> Result<Operand, String> {
    let is_named = |name| path.split_once('.').is_some_and(|(first, _)| first == name);
    let full = match path.strip_prefix("instrumentation_scope.") {
        Some(rest) => format!("scope.{rest}"),
        None if ["resource", "scope", "span", "spanevent"]
            .into_iter()
            .any(is_named) =>
        {
            path.to_owned()
        }
        None if context == Context::Span => format!("span.{path}"),
        None => format!("spanevent.{path}"),
    };
    let is_in_context = |known: &str| context == Context::Event || !known.starts_with("spanevent.");
    let paths = || PATHS.iter().filter(|(known, _)| is_in_context(known));
    let Some((_, meaning)) = paths().find(|(known, _)| *known == full) else {
        let known: Vec<&str> = paths().map(|(known, _)| *known).collect();
        let (path, known) = (quoted(path), known.join(", "));
        return Err(format!(
            "the path {path} is not supported here; the supported paths are {known}"
        ));
    };
    let kinds = |value: fn(i64, &str, &str) -> Static| {
        let all = (0..).zip(KINDS);
        let all = all.map(|(number, (kind, name, constant))| {
            (Static::Kind(kind), value(number, name, constant))
        });
        Operand::Enumerated(Intrinsic::Kind, all.collect())
    };
    Ok(match (*meaning, key) {
        (Meaning::Attributes(scope), Some(key)) => Operand::Field(Field::attribute(scope, key)),
        (Meaning::Attributes(_), None) => return Err(format!("expected a key: {path}[\"…\"]")),
        (_, Some(_)) => return Err(format!("{path} has no keys")),
        (Meaning::Text(field), None) => Operand::Field(Field::Intrinsic(field)),
        (Meaning::Id(field), None) => Operand::Id {
            field,
            as_text: false,
        },
        (Meaning::IdText(field), None) => Operand::Id {
            field,
            as_text: true,
        },
        (Meaning::Time(time, as_nanos), None) => Operand::Time { time, as_nanos },
        (Meaning::KindNumber, None) => kinds(|number, _, _| Static::Int(number)),
        (Meaning::KindName, None) => kinds(|_, name, _| Static::String(name.into())),
        (Meaning::KindConstant, None) => kinds(|_, _, constant| Static::String(constant.into())),
        (Meaning::StatusNumber, None) => {
            let all = (0..).zip(STATUSES);
            let all =
                all.map(|(number, (status, _))| (Static::Status(status), Static::Int(number)));
            Operand::Enumerated(Intrinsic::Status, all.collect())
        }
    })
}
