//! Which queries may say what has to go: one spanset with positive conditions on the contents of a span.

use vivace_traceql::{
    BinaryOp, Body, Compare, Element, Expr, Field, Intrinsic, Scope, SpansetExpr, has_empty_list,
    parse, without_lists,
};

/// Who accepts a redaction query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum QueryForm {
    /// Only `=` on span and resource attributes, which all schedulers and workers accept.
    Portable,
    /// Release 0.3 and Tempo reject it, so the IDs of its traces are stored and sent in its place.
    Extended,
}

/// The error says what is wrong.
pub(crate) fn check(text: &str) -> Result<QueryForm, String> {
    let query = parse(text).map_err(|error| format!("invalid query: {error}"))?;
    vivace_traceql::validate(&query).map_err(|error| format!("invalid query: {error}"))?;
    // With an empty variable, `not in ()` would delete every trace that has the attribute.
    if has_empty_list(text) {
        return Err("a list in a redaction query needs at least one value".to_owned());
    }
    let Body::Spans(pipeline) = &query.body else {
        return Err(only("one spanset, without metrics"));
    };
    match pipeline.elements.as_slice() {
        [Element::Spanset(SpansetExpr::Filter(filter))] if query.hints.is_empty() => {
            let form = check_filter(filter)?;
            match without_lists(text) == text {
                true => Ok(form),
                false => Ok(QueryForm::Extended),
            }
        }
        _ => Err(only("one spanset, without a pipeline or hints")),
    }
}

fn only(what: &str) -> String {
    format!(
        "a redaction query supports only {what}, such as {{ resource.service.name = \"shop\" }}"
    )
}

/// The parser bounds the depth.
fn check_filter(filter: &Expr) -> Result<QueryForm, String> {
    let extended = |field: &Field| check_field(field).and(Ok(QueryForm::Extended));
    match filter {
        Expr::Binary {
            op: BinaryOp::And | BinaryOp::Or,
            left,
            right,
        } => Ok(check_filter(left)?.max(check_filter(right)?)),
        Expr::Binary {
            op: BinaryOp::Compare(op @ (Compare::Equal | Compare::Regex)),
            left,
            right,
        } => match (op, &**left, &**right) {
            (Compare::Equal, Expr::Field(field), Expr::Static(_))
            | (Compare::Equal, Expr::Static(_), Expr::Field(field)) => check_field(field),
            (_, Expr::Field(field), Expr::Static(_)) => extended(field),
            _ => Err(only("comparisons of an attribute with a value")),
        },
        Expr::Exists(inner) => match &**inner {
            Expr::Field(field @ Field::Attribute(_)) => extended(field),
            // Every span has a name, so that would be `{}`.
            _ => Err(only("attributes before != nil")),
        },
        _ => Err(only(
            "comparisons with =, =~, in and != nil, joined by && and ||",
        )),
    }
}

fn check_field(field: &Field) -> Result<QueryForm, String> {
    match field {
        Field::Attribute(attribute)
            if !attribute.parent && matches!(attribute.scope, Scope::Span | Scope::Resource) =>
        {
            Ok(QueryForm::Portable)
        }
        Field::Attribute(attribute) if !attribute.parent && attribute.scope == Scope::Event => {
            Ok(QueryForm::Extended)
        }
        Field::Intrinsic(Intrinsic::Name | Intrinsic::StatusMessage | Intrinsic::EventName) => {
            Ok(QueryForm::Extended)
        }
        _ => Err(only(
            "name, statusMessage, event:name and attributes with the scope span., resource. or event.",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_not_sent_to_workers() {
        let form = check("{ span.a = 1 || span.a = 2 }");
        assert_eq!(form, Ok(QueryForm::Portable));
        assert_eq!(check("{ span.a in (1, 2) }"), Ok(QueryForm::Extended));
        assert!(check("{ span.a not in (1) }").is_err());
    }

    #[test]
    fn an_empty_list_is_rejected() {
        for text in ["{ span.a in () }", "{ span.b = 1 && span.a not in ([]) }"] {
            let error = check(text).unwrap_err();
            assert!(error.contains("at least one value"), "{text}: {error}");
        }
    }
}
