//! Reads W3C Trace Context headers.

use http::{HeaderMap, HeaderValue};
use vivace_shards::trace::Parent;

use crate::self_tracing::limits::TRACESTATE_BYTES;

/// The caller's span. A malformed or repeated `traceparent` counts as none.
pub fn parent(headers: &HeaderMap) -> Option<Parent> {
    let mut values = headers.get_all("traceparent").iter();
    let (Some(value), None) = (values.next(), values.next()) else {
        return None;
    };
    let mut fields = value.to_str().ok()?.split('-');
    let mut hex = |digits: usize| {
        let field = fields.next().filter(|field| field.len() == digits)?;
        let is_hex = field
            .bytes()
            .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        u128::from_str_radix(field, 16).ok().filter(|_| is_hex)
    };
    let (version, trace_id, span_id, flags) = (hex(2)?, hex(32)?, hex(16)?, hex(2)?);
    // Later versions may add fields.
    let is_valid = version != 0xff && (version > 0 || fields.next().is_none());
    (is_valid && trace_id != 0 && span_id != 0).then(|| Parent {
        trace_id,
        span_id: span_id as u64,
        is_sampled: flags & 1 == 1,
        state: state(headers),
    })
}

/// A copy: a slice of the request would keep its whole buffer alive in the queue.
fn state(headers: &HeaderMap) -> Option<HeaderValue> {
    let values = headers.get_all("tracestate").iter();
    let values: Option<Vec<&str>> = values.map(|value| value.to_str().ok()).collect();
    let text = values?.join(",");
    let fits = (1..=TRACESTATE_BYTES).contains(&text.len());
    HeaderValue::from_str(&text).ok().filter(|_| fits)
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDS: &str = "4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7";

    fn of(lines: &[(&'static str, &str)]) -> Option<Parent> {
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.append(*name, value.parse().unwrap());
        }
        parent(&headers)
    }

    #[test]
    fn reads_ids_flag_and_state() {
        let sampled = format!("00-{IDS}-03");
        let lines = [
            ("traceparent", &*sampled),
            ("tracestate", "a=1"),
            ("tracestate", "b=2"),
        ];
        let expected = Parent {
            trace_id: 0x4bf92f3577b34da6a3ce929d0e0e4736,
            span_id: 0x00f067aa0ba902b7,
            is_sampled: true,
            state: Some(HeaderValue::from_static("a=1,b=2")),
        };
        assert_eq!(of(&lines), Some(expected));
        let long = "a".repeat(TRACESTATE_BYTES + 1);
        assert_eq!(of(&[lines[0], ("tracestate", &long)]).unwrap().state, None);
        let future = of(&[("traceparent", &format!("07-{IDS}-00-more"))]);
        assert!(!future.unwrap().is_sampled);
        assert_eq!(of(&[lines[0], lines[0]]), None);
    }

    #[test]
    fn ignores_malformed_headers() {
        for text in [
            String::new(),
            format!("ff-{IDS}-01"),
            format!("00-{IDS}-01-more"),
            format!("00-{IDS}-+1"),
            format!("00-{IDS}"),
            format!("00-{}-01", IDS.to_uppercase()),
            format!("00-{:032}-00f067aa0ba902b7-01", 0),
            format!("00-{:032}-{:016}-01", 1, 0),
        ] {
            assert_eq!(of(&[("traceparent", &text)]), None, "{text}");
        }
    }
}
