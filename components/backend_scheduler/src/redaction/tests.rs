use bytes::Bytes;
use vivace_protocol::backend_work::Criteria;
use vivace_protocol::tempopb::backend_scheduler::TraceQlSelector;

use super::submit::{criteria, is_extended};

fn query(text: &str, window: (i64, i64)) -> Result<Criteria, String> {
    let query = text.to_owned();
    criteria(&[], Some(TraceQlSelector { query }), window)
}

#[test]
fn a_redaction_says_clearly_what_has_to_go() {
    for text in [
        r#"{ resource.service.name = "shop" }"#,
        r#"{ span.user = "a" && (span.n = 5 || resource.x = true) }"#,
        r#"{ "a" = span.user }"#,
    ] {
        assert!(!is_extended(&query(text, (0, 0)).unwrap()), "{text}");
    }
    for text in [
        r#"{ name = "a" }"#,
        r#"{ span.a = 1 || span.url.full =~ ".*token=.*" }"#,
        "{ resource.user != nil }",
        r#"{ event.exception.message = "a" }"#,
    ] {
        assert!(is_extended(&query(text, (0, 0)).unwrap()), "{text}");
    }
    for text in [
        "",
        "{",
        "{}",
        r#"{ .user = "a" }"#,
        r#"{ rootName = "a" }"#,
        r#"{ trace:id =~ ".*" }"#,
        "{ name != nil }",
        "{ !(span.user != nil) }",
        r#"{ "a" =~ span.user }"#,
        "{ span.user != nil || true }",
        r#"{ span.user != "a" }"#,
        r#"{ span.user !~ "a.*" }"#,
        r#"{ span.a = span.b }"#,
        r#"{ parent.span.user = "a" }"#,
        r#"{ !(span.user = "a") }"#,
        r#"{ span.user = nil }"#,
        r#"{ span.user = "a" } | count() > 1"#,
        r#"{ span.user = "a" } && { span.user = "b" }"#,
        r#"{ span.user = "a" } | rate()"#,
        r#"{ span.user = "a" } with (most_recent=true)"#,
    ] {
        println!("{text}: {}", query(text, (0, 0)).unwrap_err());
    }
    let text = r#"{ span.user = "a" }"#;
    assert!(matches!(
        query(text, (1, 2)),
        Ok(Criteria::Query {
            window: Some((1, 2)),
            ..
        })
    ));
    for window in [(0, 1), (1, 0), (2, 1), (1, 1), (-2, -1)] {
        assert!(query(text, window).is_err(), "{window:?}");
    }
    let id = |bytes: &'static [u8]| vec![Bytes::from_static(bytes)];
    let Ok(Criteria::TraceIds(ids)) = criteria(&id(&[1, 2]), None, (0, 0)) else {
        panic!("short ids are ids");
    };
    assert_eq!(ids, [[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2]]);
    assert!(criteria(&id(&[1]), None, (1, 2)).is_err());
    for bytes in [&[] as &[u8], &[0; 16], &[1; 17]] {
        assert!(criteria(&id(bytes), None, (0, 0)).is_err());
    }
    assert!(criteria(&[], None, (0, 0)).is_err());
    let text = text.to_owned();
    assert!(criteria(&id(&[1]), Some(TraceQlSelector { query: text }), (0, 0)).is_err());
}
