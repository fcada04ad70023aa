//! Where the next page of an ordered search begins.

use std::fmt;
use std::str::FromStr;

use vivace_engine::{Order, SortPosition};
use vivace_model::TraceId;

use super::BadParameter;

/// What a page hands to the next one. As text it is what clients give back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cursor {
    pub order: Order,
    /// The range of the first page, Unix nanoseconds.
    pub start: u64,
    pub end: u64,
    /// The last trace that was given out.
    pub after: SortPosition,
    /// What was found of traces that are still to come may stand before the last one: it is looked for from here on.
    pub from: SortPosition,
}

/// The order of a search; None where the text is none.
pub(super) fn order(text: &str) -> Option<Order> {
    match text {
        "newest" => Some(Order::Newest),
        "slowest" => Some(Order::Slowest),
        _ => None,
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let order = match self.order {
            Order::Slowest => "slowest",
            Order::Any | Order::Newest => "newest",
        };
        let Self { start, end, .. } = self;
        write!(f, "{order}.{start}.{end}")?;
        for SortPosition { nanos, trace } in [self.after, self.from] {
            write!(f, ".{nanos}.{:x}", u128::from_be_bytes(trace.0))?;
        }
        Ok(())
    }
}

impl FromStr for Cursor {
    type Err = BadParameter;

    fn from_str(text: &str) -> Result<Self, BadParameter> {
        let mut parts = text.split('.');
        let mut cursor = || {
            let order = order(parts.next()?)?;
            let (start, end) = (number(parts.next()?)?, number(parts.next()?)?);
            let mut place = || {
                Some(SortPosition {
                    nanos: number(parts.next()?)?,
                    trace: id(parts.next()?)?,
                })
            };
            let (after, from) = (place()?, place()?);
            let is_whole = parts.next().is_none() && start <= end && from <= after;
            is_whole.then_some(Self {
                order,
                start,
                end,
                after,
                from,
            })
        };
        cursor().ok_or_else(|| {
            BadParameter(
                "invalid cursor: pass the nextCursor of the previous page unchanged".into(),
            )
        })
    }
}

fn number(text: &str) -> Option<u64> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| is_plain)
}

fn id(text: &str) -> Option<TraceId> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let number = u128::from_str_radix(text, 16).ok().filter(|_| is_plain)?;
    Some(TraceId(number.to_be_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_comes_back_as_it_was_given_out() {
        let place = |nanos, id: u8| SortPosition {
            nanos,
            trace: TraceId([id; 16]),
        };
        for order in [Order::Newest, Order::Slowest] {
            let cursor = Cursor {
                order,
                start: 0,
                end: u64::MAX,
                after: place(7, 0),
                from: place(u64::MAX, 255),
            };
            let text = cursor.to_string();
            assert_eq!(text.parse(), Ok(cursor), "{text}");
            for cut in 0..text.len() {
                assert_ne!(text[..cut].parse(), Ok(cursor), "{}", &text[..cut]);
            }
        }
        for bad in [
            "",
            "oldest.1.2.3.4.5.6",
            "newest.2.1.3.4.5.6",
            "newest.1.2.3.4.3.5",
            "newest.1.2.+3.4.5.6",
            "newest.1.2.3.x.5.6",
            "newest.1.2.3.4.5.6.7",
        ] {
            let refused = bad.parse::<Cursor>().unwrap_err().to_string();
            assert!(refused.starts_with("invalid cursor: "), "{bad}: {refused}");
        }
        assert!("newest.1.2.3.4.3.4".parse::<Cursor>().is_ok());
    }
}
