//! Times of requests: what is filled in, what is cut off, and how long a range may be (http-api.md §6-8).

use vivace_config::types::{Duration, PromDuration};

use super::moment::{self, SECOND};
use super::{BadParameter, Pairs, value};
use crate::limits::{RANGE_SLACK, USUAL_RANGE};

/// What an operator allows and fills in.
#[derive(Clone, Copy, Debug, Default)]
pub struct Bounds {
    /// Now, in Unix nanoseconds.
    pub now: u64,
    /// How far back a range without bounds reaches, in nanoseconds (`query_backend_after`).
    pub default_range: u64,
    /// The newest data is left out for that many nanoseconds; below 0 it reaches into the future (`query_end_cutoff`).
    pub cutoff: i64,
    /// Longest range in nanoseconds; 0: any.
    pub max_range: u64,
    /// The setting that `max_range` comes from, as errors name it.
    pub max_range_key: &'static str,
}

impl Bounds {
    /// No query looks at what is newer.
    pub fn newest(&self) -> u64 {
        self.now.saturating_add_signed(self.cutoff.saturating_neg())
    }

    /// Where a range without an end ends: at the newest data there may be.
    pub fn latest(&self) -> u64 {
        self.newest().max(self.now)
    }

    /// An end in whole seconds that is the current one means now: `date +%s` is behind what was sent a moment before.
    pub fn with_this_second(&self, end: u64) -> u64 {
        match end.is_multiple_of(SECOND) && end / SECOND == self.now / SECOND {
            true => self.now,
            false => end,
        }
    }

    /// Where a range without a start starts. There is always something between it and the newest data.
    fn usual_start(&self) -> u64 {
        let start = self.now.saturating_sub(self.default_range);
        let newest = self.newest();
        match start < newest {
            true => start,
            false => newest.saturating_sub(USUAL_RANGE),
        }
    }

    /// Whether a range is longer than it may be. "The last 24 hours" are a little longer when they arrive: clients round to seconds, and
    /// requests take time. So the very last of what there is does not count.
    pub fn is_too_long(&self, start: u64, end: u64) -> bool {
        let counted = end
            .min(self.newest())
            .min(self.now.saturating_sub(RANGE_SLACK));
        self.max_range > 0 && counted.saturating_sub(start) > self.max_range
    }
}

/// Unix nanoseconds, both included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    pub start: u64,
    pub end: u64,
}

/// What a request says about time. Unix nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Asked {
    pub start: Option<u64>,
    pub end: Option<u64>,
    /// Nanoseconds before now; wins over the others.
    pub since: Option<u64>,
}

impl Asked {
    /// Of a message, where 0 is not given. The size of a number tells its unit.
    pub fn of_numbers(start: u64, end: u64) -> Self {
        let given = |time: u64| (time > 0).then(|| moment::of_number(time));
        Self {
            start: given(start),
            end: given(end),
            since: None,
        }
    }

    /// Of a URL. A range from 0 to 0 is not given; one that ends before 1970 is given, and empty.
    fn of_range(query: &Pairs, start: Option<u64>, end: Option<u64>) -> Self {
        let ends_at_zero = || value(query, "end").is_some_and(moment::is_zero);
        match (start, end) {
            (Some(0), None) | (None, Some(0)) => Self::default(),
            (Some(0), Some(0)) if ends_at_zero() => Self::default(),
            (start, end) => Self {
                start,
                end,
                since: None,
            },
        }
    }

    /// `since`, or else `start` and `end`, which have no effect beside it. `bad` makes the text for a time that is none.
    pub(super) fn from_pairs(
        query: &Pairs,
        bad: impl Fn(&str, String) -> BadParameter,
    ) -> Result<Self, BadParameter> {
        let since = since(query).map_err(|why| bad_range(&why))?;
        if since.is_some() {
            return Ok(Self {
                since,
                ..Self::default()
            });
        }
        let time = |name| moment::param(query, name).map_err(|why| bad(name, why));
        Ok(Self::of_range(query, time("start")?, time("end")?))
    }

    /// The same for metrics queries: `since` is how long a range without a start is.
    pub(super) fn of_metrics(query: &Pairs) -> Result<Self, String> {
        let time = |name| moment::param(query, name).map_err(|why| could_not_parse(name, &why));
        let asked = Self::of_range(query, time("start")?, time("end")?);
        Ok(Self {
            since: match asked.start {
                Some(_) => None,
                None => since(query)?,
            },
            ..asked
        })
    }
}

pub(super) fn bad_range(why: &str) -> BadParameter {
    BadParameter(format!("error parsing date range: {why}"))
}

pub(super) fn could_not_parse(name: &str, why: &str) -> String {
    format!("could not parse '{name}' parameter: {why}")
}

/// `since` as Prometheus writes durations; None also for 0.
fn since(query: &Pairs) -> Result<Option<u64>, String> {
    let Some(text) = value(query, "since") else {
        return Ok(None);
    };
    match text.parse::<PromDuration>() {
        Ok(duration) => {
            let nanos = duration.as_millis().saturating_mul(1_000_000);
            Ok(Some(nanos).filter(|nanos| *nanos > 0))
        }
        Err(_) => {
            let why = format!("not a valid duration string: {text:?}");
            Err(could_not_parse("since", &why))
        }
    }
}

/// The time range of a search or of tags: what is missing is filled in, what is too new cut off.
pub(super) fn complete(asked: Asked, bounds: Bounds) -> Result<Window, BadParameter> {
    let newest = bounds.newest();
    let (start, end) = match (asked.since, asked.start, asked.end) {
        (Some(since), _, _) => (bounds.now.saturating_sub(since), bounds.latest()),
        (None, None, None) => (bounds.usual_start(), newest),
        (None, Some(start), Some(end)) if start < end => (start, end),
        (None, Some(start), Some(end)) => return Err(out_of_order(start, end)),
        _ => {
            return Err(bad_range(
                "only one of start and end provided: must provide both or neither",
            ));
        }
    };
    if bounds.is_too_long(start, end) {
        return Err(too_long(start, end, bounds));
    }
    // A whole second is meant with all that is in it: `date +%s` is behind what was sent a moment before.
    let end = match end % SECOND {
        0 => end.saturating_add(SECOND - 1),
        _ => end,
    };
    Ok(Window {
        start: match start > newest {
            true => bounds.usual_start(),
            false => start,
        },
        end: end.min(newest),
    })
}

fn too_long(start: u64, end: u64, bounds: Bounds) -> BadParameter {
    BadParameter(format!(
        "range specified by start and end exceeds {}. received start={} end={}; the limit is set by {}",
        duration(bounds.max_range),
        start / SECOND,
        end / SECOND,
        bounds.max_range_key
    ))
}

/// The range that an earlier page has completed. What was short enough then still is.
pub(super) fn resumed(start: u64, end: u64, bounds: Bounds) -> Result<Window, BadParameter> {
    let longest = bounds.max_range.saturating_add(RANGE_SLACK + SECOND);
    if bounds.max_range > 0 && end.saturating_sub(start) > longest {
        return Err(too_long(start, end, bounds));
    }
    Ok(Window {
        start,
        end: end.min(bounds.newest()),
    })
}

pub(super) fn out_of_order(start: u64, end: u64) -> BadParameter {
    let (start, end) = (start / SECOND, end / SECOND);
    BadParameter(format!(
        "http parameter start must be before end. received start={start} end={end}"
    ))
}

/// Nanoseconds as Go prints them.
pub(super) fn duration(nanos: u64) -> Duration {
    Duration::from_nanos(i64::try_from(nanos).unwrap_or(i64::MAX))
}
