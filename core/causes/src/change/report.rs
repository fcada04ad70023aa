//! A change as `/api/causes` lists it.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::{Deploy, Period};
use crate::sentences::{duration, percent, service_name};
use crate::sums::SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Signal {
    Latency,
    Errors,
    QueueTime,
}

/// Times are in Unix seconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChangeReport {
    pub changed_at: u64,
    /// The first second after it. None: it still lasts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<u64>,
    pub signal: Signal,
    /// The operation that shows it most clearly. Its name is empty if only the whole service does.
    pub service: String,
    pub operation: String,
    pub kind: String,
    /// Typical seconds, or the error ratio.
    pub baseline: f64,
    pub observed: f64,
    /// The same as means, which show a slow tail.
    #[serde(default)]
    pub baseline_mean: f64,
    #[serde(default)]
    pub observed_mean: f64,
    /// The operation has no spans any more. The error ratio is that of the requests that it should have had.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub silent: bool,
    pub minor: bool,
    /// Its earlier occurrences, ascending.
    pub earlier: Vec<Period>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deploy: Option<Deploy>,
    pub message: String,
    /// The signal over the whole range.
    pub series: Vec<(u64, f64)>,
    /// The same as means. Empty for errors.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mean_series: Vec<(u64, f64)>,
}

fn time(seconds: u64) -> DateTime<Utc> {
    DateTime::from_timestamp(seconds.cast_signed(), 0).unwrap_or_default()
}

impl ChangeReport {
    /// Returns the sentences about its times and its deploy, each after a space.
    pub(super) fn history(&self) -> String {
        let mut text = format!(" The change began at {}", time(self.changed_at));
        text += &self.ended_at.map_or(". It still lasts.".to_owned(), |end| {
            format!(" and ended at {}.", time(end))
        });
        if let Some(first) = self.earlier.first() {
            let (count, since) = (self.earlier.len() + 1, time(first.start));
            text += &format!(" It recurs: {count} times since {since}.");
        }
        if let Some(deploy) = &self.deploy {
            let (version, service) = (&deploy.version, service_name(&deploy.service));
            let event = if deploy.rollback {
                "came back"
            } else {
                "first appeared"
            };
            let at = time(deploy.first_seen_at);
            text += &format!(" Version {version} of {service} {event} at {at}.");
        }
        text
    }

    pub(super) fn write_message(&mut self) {
        let seconds = |value: f64| duration(value * SECOND);
        let (what, format): (&str, fn(f64) -> String) = match self.signal {
            Signal::Latency => ("typical duration", seconds),
            Signal::QueueTime => ("typical queue time", seconds),
            Signal::Errors => ("error ratio", percent),
        };
        let (service, operation) = (service_name(&self.service), &self.operation);
        let separator = if operation.is_empty() { "" } else { ": " };
        let minor = if self.minor { ", which is minor" } else { "" };
        let [from, to] = [self.baseline, self.observed].map(format);
        let [mean_from, mean_to] = [self.baseline_mean, self.observed_mean].map(format);
        let tail =
            match self.observed_mean - self.baseline_mean > 2.0 * (self.observed - self.baseline) {
                true => format!(", and with a slow tail its mean from {mean_from} to {mean_to}"),
                false => String::new(),
            };
        self.message = match self.silent {
            true => format!("{service}{separator}{operation} has fallen silent."),
            false => format!(
                "The {what} of {service}{separator}{operation} rose from {from} to {to}{tail}{minor}."
            ),
        } + &self.history();
    }
}
