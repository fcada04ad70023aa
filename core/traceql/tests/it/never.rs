//! Queries that can never match.

use vivace_traceql::NeverMatches::{Count, False, TwoNames};
use vivace_traceql::{parse, validate};

#[test]
fn a_query_that_can_never_match_has_a_reason() {
    for (text, reason) in [
        ("{ name = `b` } | count() = 0", Some(Count)),
        ("{} | count() < 1", Some(Count)),
        ("{} | count() <= 0.5", Some(Count)),
        ("{} | count() = 1.5", Some(Count)),
        ("{} | by(.a) | count() = -1 | rate()", Some(Count)),
        ("({ .a }) && ({ .b } | count() = 0)", Some(Count)),
        ("2 * ({} | count() = 0 | rate()) > 1", Some(Count)),
        ("{ .a in () }", Some(False)),
        ("{ 1 = 2 } >> {}", Some(False)),
        ("{ name = `a` && .b && name = `b` }", Some(TwoNames)),
        ("{} | count() = 1.0", None),
        ("{} | count() <= 1", None),
        ("{} | count() < 1.5", None),
        ("{} | count() != 0", None),
        ("{} | count() >= 0", None),
        ("{} | sum(.a) = 0", None),
        ("{} | count_over_time() = 0", None),
        ("({ .a }) || ({ .b } | count() = 0)", None),
        ("({ .b } | count() = 0) !>> ({ .a })", None),
        ("({ false } | rate()) + ({} | rate())", None),
        ("{ .a = 1 && .a = 2 }", None),
        ("{ name = `a` && name = `a` && kind = server }", None),
        ("{ name = `a` && name = `b` || .c }", None),
        ("{ !(name = `a` && name = `b`) }", None),
        ("{ name = `a` } && { name = `b` }", None),
    ] {
        let query = parse(text).unwrap();
        assert_eq!(validate(&query), Ok(()), "{text}");
        assert_eq!(query.never_matches(), reason, "{text}");
    }
}

#[test]
fn the_reason_of_a_count_names_a_query_for_traces_that_lack_a_span() {
    let reason = Count.to_string();
    let query = parse(reason.split_once("write ").unwrap().1).unwrap();
    assert_eq!(
        query.to_string(),
        "({ name = `x` }) !<< ({ nestedSetParent < 0 })"
    );
}
