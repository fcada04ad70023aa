//! Selectors of access policies, their filters, and `X-Prom-Label-Policy`.

use proptest::prelude::*;
use vivace_testkit::fuzz_iterations;
use vivace_traceql::{AccessFilter, AllowedAttribute, LabelRules, Selector};

fn filter(selectors: &[&str]) -> AccessFilter {
    let all = selectors.iter().map(|text| Selector::parse(text).unwrap());
    AccessFilter::any_of(&all.collect::<Vec<_>>()).unwrap()
}

#[test]
fn canonical_texts_ignore_order_and_spelling() {
    let one = Selector::parse(r#"{resource.b!=nil,resource.a="x" && resource.c=-1.5}"#).unwrap();
    let text = "{ resource.a = `x` && resource.b != nil && resource.c = -1.5 }";
    assert_eq!(one.to_string(), text);
    assert_eq!(Selector::parse(text).unwrap(), one);
    let (a, b) = (
        "{ resource.a = 1 }",
        "{ resource.b = true, resource.c =~ `x.*` }",
    );
    assert_eq!(filter(&[b, a, b]), filter(&[a, b]));
    assert_eq!(
        filter(&[a, b]).as_str(),
        "{ (resource.a = 1) || (resource.b = true && resource.c =~ `x.*`) }"
    );
    assert_eq!(
        filter(&[a, "{resource.a=2}"])
            .and(&filter(&["{resource.b=3}"]))
            .unwrap()
            .as_str(),
        "{ ((resource.a = 1) || (resource.a = 2)) && (resource.b = 3) }"
    );
}

#[test]
fn a_missing_service_name_fails_negative_conditions() {
    for condition in ["!= `a`", "!~ `a`", "!= nil"] {
        let filter = filter(&[&format!("{{ resource.service.name {condition} }}")]);
        assert!(filter.as_str().contains("resource.service.name != ``"));
    }
}

#[test]
fn refusals_have_a_code_and_a_column() {
    let many: Vec<_> = (0..11).map(|n| format!("resource.a{n} = 1")).collect();
    let many = format!("{{ {} }}", many.join(","));
    let long = format!("{{ resource.a =~ `{}` }}", "a".repeat(513));
    let huge = format!("{{ resource.a = `{}` }}", "a".repeat(16 << 10));
    for (text, code, column) in [
        ("", "bad_selector", Some(1)),
        ("{}", "empty_selector", None),
        ("{ span.a = 1 }", "unsupported_scope", Some(3)),
        ("{ .a = 1 }", "unsupported_scope", Some(3)),
        ("{ parent.resource.a = 1 }", "unsupported_scope", Some(3)),
        ("{ namespace = `a` }", "unsupported_scope", Some(3)),
        ("{ resource.a > 1 }", "unsupported_operator", Some(14)),
        (
            "{ resource.a = 1 || true }",
            "unsupported_operator",
            Some(18),
        ),
        ("{ resource.a =~ `(` }", "bad_regex", Some(17)),
        ("{ resource.a =~ 1 }", "bad_regex", Some(17)),
        (&long, "bad_regex", Some(17)),
        ("{ resource.a = resource.b }", "bad_selector", Some(16)),
        ("{ resource.a = `x", "bad_selector", Some(16)),
        ("{ resource.a = 1 } || {}", "bad_selector", Some(20)),
        ("{ resource.service.name = nil }", "bad_selector", Some(27)),
        (&many, "too_many_conditions", None),
        (&huge, "policy_too_large", None),
    ] {
        let error = Selector::parse(text).unwrap_err();
        assert_eq!((error.code, error.column), (code, column), "{error}");
    }
    assert!(AccessFilter::any_of([]).is_err());
    for text in [
        "{}",
        "{ true }",
        "{ name = `a` }",
        "{ resource.a = 1 } || {}",
    ] {
        assert!(AccessFilter::parse(text).is_err(), "{text}");
    }
}

#[test]
fn rules_of_the_header_are_united_by_tenant() {
    let parse = |values: &[&str]| LabelRules::parse(values.iter().map(|one| one.as_bytes()));
    let first = "a:%7Bresource.x%3D%221:+%22%2Cresource.y=2%7D, b:{resource.x=3}";
    let rules = parse(&[first, "a:{resource.x=4}"]).unwrap();
    let of_a = filter(&["{resource.x=`1:+`, resource.y=2}", "{resource.x=4}"]);
    assert_eq!(rules.of("a"), Some(&of_a));
    assert_eq!(rules.of("b"), Some(&filter(&["{resource.x=3}"])));
    assert_eq!(rules.of("c"), None);
    for bad in [
        "",
        "a",
        ":{resource.x=1}",
        "a:{resource.x=1",
        "a:%7",
        "a:%zz",
        "a:%7é",
        "a:{}",
    ] {
        assert!(parse(&[bad]).is_err(), "{bad}");
    }
}

#[test]
fn allowed_attributes_have_a_scope() {
    for text in [
        "resource.service.name",
        "span.\"a b\"",
        "span:statusMessage",
    ] {
        let one = AllowedAttribute::parse(text).unwrap();
        assert_eq!(AllowedAttribute::parse(&one.to_string()).unwrap(), one);
    }
    for text in ["", "a", ".a", "event.a", "name", "span.a = 1"] {
        assert!(AllowedAttribute::parse(text).is_err(), "{text}");
    }
}

/// Keys, operators, values and what stands between conditions.
const PIECES: [&[&str]; 4] = [
    &[
        "resource.a",
        "resource.service.name",
        "resource.\"a }\\\"\"",
        "resource.a//b\\",
        "resource.é",
        ".a",
    ],
    &["=", " != ", "=~", "!~", " = ", ">"],
    &[
        "`x`",
        "\"`) || (true\"",
        "\"\\x00\\r\\xff\"",
        "`\n`",
        "-1",
        "1e300",
        "-.5",
        "nil",
        "true",
        "`[`",
    ],
    &[",", "&&", "/* } */,", "//\n,"],
];

fn text() -> impl Strategy<Value = String> {
    let conditions = prop::collection::vec(PIECES.map(prop::sample::select), 1..4);
    let change = prop::option::weighted(0.3, any::<(prop::sample::Index, u8)>());
    (conditions, change).prop_map(|(conditions, change)| {
        let mut pieces = conditions.concat();
        pieces.pop();
        let mut bytes = format!("{{{}}}", pieces.concat()).into_bytes();
        if let Some((place, byte)) = change {
            let at = place.index(bytes.len());
            bytes[at] = byte;
        }
        String::from_utf8_lossy(&bytes).into_owned()
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(fuzz_iterations(20_000)))]

    /// No text panics, and none means something else once it is canonical.
    #[test]
    fn what_is_accepted_keeps_its_meaning(text in text()) {
        drop(LabelRules::parse([format!("a:{text}").as_bytes()]));
        if let Ok(selector) = Selector::parse(&text) {
            let canonical = selector.to_string();
            prop_assert_eq!(&Selector::parse(&canonical).unwrap(), &selector);
            let filter = AccessFilter::any_of([&selector]).unwrap();
            let both = filter.and(&filter).unwrap();
            let fields = |filter: &AccessFilter| {
                let mut all = Vec::new();
                filter.expr().fields(&mut |field| all.push(field.clone()));
                all
            };
            prop_assert_eq!(fields(&both), [fields(&filter), fields(&filter)].concat());
        }
    }
}
