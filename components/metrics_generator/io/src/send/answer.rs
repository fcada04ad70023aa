//! What an endpoint's answer means.

use std::time::Duration;

use chrono::{DateTime, Utc};
use http::StatusCode;
use http::header::{HeaderMap, RETRY_AFTER};

use crate::endpoint::Protocol;
use crate::limits::{ANSWER_TEXT_BYTES, RETRY_AFTER as LONGEST};

/// Headers in which an endpoint for version 2 counts what it has taken.
const WRITTEN: [&str; 3] = [
    "x-prometheus-remote-write-samples-written",
    "x-prometheus-remote-write-histograms-written",
    "x-prometheus-remote-write-exemplars-written",
];

/// What an endpoint for version 2 says that it has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    pub samples: usize,
    pub histograms: usize,
    pub exemplars: usize,
}

impl Written {
    /// None: no header has a count. Beside one that has, a missing header means 0.
    fn of(headers: &HeaderMap) -> Option<Self> {
        let counts = WRITTEN.map(|name| headers.get(name)?.to_str().ok()?.trim().parse().ok());
        let [samples, histograms, exemplars] = counts.map(|count| count.unwrap_or(0));
        counts.iter().any(Option::is_some).then_some(Self {
            samples,
            histograms,
            exemplars,
        })
    }
}

/// What became of a request.
#[derive(Debug, PartialEq, Eq)]
pub enum Answer {
    /// With what was written of it, in version 2.
    Accepted(Option<Written>),
    /// 429, with `retry_on_http_429: false`: the request is dropped.
    RateLimited(String),
    /// Something in the request is wrong. It is not sent again as it is.
    Refused(String),
    /// Nothing in the request is: it is sent again.
    Later {
        why: String,
        /// The endpoint wants to be left alone for so long.
        pause: Option<Duration>,
    },
}

/// Whether the status is about who asks, where and how, and not about samples.
fn is_about_endpoint(status: StatusCode) -> bool {
    !status.is_client_error()
        || matches!(
            status,
            StatusCode::UNAUTHORIZED
                | StatusCode::PAYMENT_REQUIRED
                | StatusCode::FORBIDDEN
                | StatusCode::NOT_FOUND
                | StatusCode::METHOD_NOT_ALLOWED
                | StatusCode::NOT_ACCEPTABLE
                | StatusCode::PROXY_AUTHENTICATION_REQUIRED
                | StatusCode::REQUEST_TIMEOUT
                | StatusCode::UNSUPPORTED_MEDIA_TYPE
                | StatusCode::MISDIRECTED_REQUEST
                | StatusCode::TOO_EARLY
                | StatusCode::UPGRADE_REQUIRED
                | StatusCode::TOO_MANY_REQUESTS
        )
}

impl Answer {
    pub fn of(
        protocol: Protocol,
        retry_on_429: bool,
        status: StatusCode,
        headers: &HeaderMap,
        body: &[u8],
    ) -> Self {
        // Who knows version 1 only finds nothing in a message of version 2, and is content.
        let written = Written::of(headers).filter(|_| protocol == Protocol::V2);
        match status.is_success() {
            true if protocol == Protocol::V1 || written.is_some() => {
                return Self::Accepted(written);
            }
            true => {
                let why = "the response does not report what was written: the endpoint may support only Remote Write 1.0 (see protobuf_message)";
                return Self::Later {
                    why: why.to_owned(),
                    pause: None,
                };
            }
            false => {}
        }
        let why = match text(body) {
            text if text.is_empty() => format!("status {status}"),
            text => format!("status {status}: {text}"),
        };
        if status == StatusCode::TOO_MANY_REQUESTS && !retry_on_429 {
            return Self::RateLimited(why);
        }
        match is_about_endpoint(status) {
            true => Self::Later {
                why,
                pause: retry_after(headers, Utc::now()),
            },
            false => Self::Refused(why),
        }
    }
}

/// Seconds, or a date.
fn retry_after(headers: &HeaderMap, now: DateTime<Utc>) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    let pause = match text.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => {
            let until = DateTime::parse_from_rfc2822(text).ok()?;
            (until.with_timezone(&Utc) - now).to_std().ok()?
        }
    };
    Some(pause.min(LONGEST))
}

/// The start of a text in one line, without characters that would spoil a log.
pub fn text(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(&body[..body.len().min(ANSWER_TEXT_BYTES)]);
    let plain = text.trim().trim_end_matches(char::REPLACEMENT_CHARACTER);
    let plain = plain.chars().map(|char| match char.is_control() {
        true => ' ',
        false => char,
    });
    let mut plain: String = plain.collect();
    if body.len() > ANSWER_TEXT_BYTES {
        plain.push('…');
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(retry_after: &str) -> HeaderMap {
        let value = retry_after.parse().unwrap();
        HeaderMap::from_iter([(RETRY_AFTER, value)])
    }

    #[test]
    fn samples_are_refused_by_few_statuses() {
        let of = |status: u16| {
            let status = StatusCode::from_u16(status).unwrap();
            Answer::of(Protocol::V1, true, status, &HeaderMap::new(), b"why\n")
        };
        assert_eq!(of(204), Answer::Accepted(None));
        for status in [400, 409, 413, 422] {
            assert!(matches!(of(status), Answer::Refused(_)), "{status}");
        }
        for status in [
            302, 401, 403, 404, 405, 408, 415, 429, 500, 501, 502, 503, 504, 599,
        ] {
            assert!(matches!(of(status), Answer::Later { .. }), "{status}");
        }
        assert_eq!(
            of(400),
            Answer::Refused("status 400 Bad Request: why".into())
        );
    }

    #[test]
    fn version_2_is_taken_by_those_who_say_so() {
        let of = |headers: &HeaderMap| {
            Answer::of(Protocol::V2, true, StatusCode::NO_CONTENT, headers, b"")
        };
        assert!(matches!(of(&HeaderMap::new()), Answer::Later { .. }));
        let name = WRITTEN[0].parse::<http::HeaderName>().unwrap();
        let headers = HeaderMap::from_iter([(name, "3".parse().unwrap())]);
        let written = Written {
            samples: 3,
            histograms: 0,
            exemplars: 0,
        };
        assert_eq!(of(&headers), Answer::Accepted(Some(written)));
    }

    #[test]
    fn pauses_are_bounded() {
        let now = DateTime::parse_from_rfc2822("Sun, 06 Nov 1994 08:49:37 GMT");
        let now = now.unwrap().with_timezone(&Utc);
        let pause = |text| retry_after(&headers(text), now);
        assert_eq!(pause("7"), Some(Duration::from_secs(7)));
        assert_eq!(
            pause("Sun, 06 Nov 1994 08:50:37 GMT"),
            Some(Duration::from_secs(60))
        );
        assert_eq!(pause("Sun, 06 Nov 1994 08:48:37 GMT"), None);
        assert_eq!(pause("99999999"), Some(LONGEST));
        assert_eq!(pause("soon"), None);
    }

    #[test]
    fn answers_stay_text() {
        assert_eq!(text(b" a\tb\r\n\x1b[31mc\n"), "a b   [31mc");
        let long = "é".repeat(ANSWER_TEXT_BYTES);
        let cut = text(long.as_bytes());
        assert!(cut.ends_with("é…") && cut.len() <= ANSWER_TEXT_BYTES + 3);
        assert_eq!(text(b"\xff\xfe"), "");
    }
}
