//! Numbers compare as numbers, whatever their types.

use crate::data::Value;
use crate::examples::{attributes, data, event, matches, span};

/// Integers that doubles can only be near to: 2^53 + 1, and the greatest.
#[test]
fn large_numbers_are_not_rounded() {
    let mut greater = span("greater", 1, None);
    greater.attributes = attributes([
        ("n", Value::Int(9_007_199_254_740_993)),
        ("max", Value::Int(i64::MAX)),
    ]);
    let mut smaller = span("smaller", 2, Some(1));
    smaller.attributes = attributes([("n", Value::Float(9_007_199_254_740_992.0))]);
    let data = data([Vec::new()], vec![greater, smaller]);
    for (query, expected) in [
        ("{ span.n = 9007199254740993 }", "greater"),
        ("{ span.n = 9007199254740992 }", "smaller"),
        ("{ span.n = 9007199254740992.0 }", "smaller"),
        ("{ span.n > 9007199254740992.0 }", "greater"),
        ("{ span.n != 9007199254740993 }", "smaller"),
        ("{ span.max >= 9223372036854775808.0 }", ""),
        ("{ span.max < 9223372036854775808.0 }", "greater"),
        ("{ span.max < span.n }", ""),
        // Of both spans.
        ("{} | max(span.n) = 9007199254740993", "greater smaller"),
        ("{} | min(span.n) = 9007199254740992", "greater smaller"),
    ] {
        matches(&data, query, expected);
    }
}

#[test]
fn aggregates_skip_nan() {
    let values = [Value::Float(f64::NAN), Value::Int(9), Value::Float(3.0)];
    let spans = (1..)
        .zip(["a", "b", "c"])
        .zip(values)
        .map(|((id, name), value)| {
            let mut one = span(name, id, None);
            one.attributes = attributes([("n", value)]);
            one
        });
    let data = data([Vec::new()], spans.collect());
    for filter in [
        "sum(span.n) = 12",
        "avg(span.n) = 6",
        "max(span.n) = 9",
        "min(span.n) = 3",
    ] {
        matches(&data, &format!("{{}} | {filter}"), "a b c");
    }
}

/// Integers and doubles of one key, wherever a key may be.
#[test]
fn keys_with_integers_and_doubles() {
    let mut whole = span("whole", 1, None);
    whole.attributes = attributes([
        ("n", Value::Int(5)),
        ("arr", Value::Array(vec![Value::Int(1), Value::Int(5)])),
    ]);
    whole.events = vec![event("e", [("k", Value::Int(5))])];
    let mut broken = span("broken", 2, Some(1));
    broken.attributes = attributes([
        ("n", Value::Float(4.9)),
        (
            "arr",
            Value::Array(vec![Value::Float(1.5), Value::Float(4.9)]),
        ),
    ]);
    broken.events = vec![event("e", [("k", Value::Float(4.9))])];
    let resource = attributes([("r", Value::Float(2.0))]);
    let data = data([resource], vec![whole, broken]);
    for (query, expected) in [
        // `n` has a column of its own in blocks, for integers.
        ("{ span.n > 4.95 }", "whole"),
        ("{ span.n >= 5 }", "whole"),
        ("{ span.n < 5 }", "broken"),
        ("{ span.n > 4 && span.n < 4.95 }", "broken"),
        ("{ .n > 4 }", "broken whole"),
        ("{ span.arr > 4.95 }", "whole"),
        ("{ span.arr = 5.0 }", "whole"),
        ("{ span.arr != 5.0 }", "broken"),
        ("{ span.arr > 4 }", "broken whole"),
        ("{ event.k > 4.95 }", "whole"),
        ("{ event.k < 5 }", "broken"),
        ("{ resource.r = 2 }", "broken whole"),
        ("{ .r = 2 }", "broken whole"),
        ("{ span.n = 5.0 } > { span.n < 5 }", "broken"),
        ("{} | sum(span.n) = 9.9", "broken whole"),
        ("{} | avg(span.n) > 4.9", "broken whole"),
        ("{} | max(span.n) > 4.95", "broken whole"),
        ("{ span.n * 1 > 4.95 }", "whole"),
    ] {
        matches(&data, query, expected);
    }
}
