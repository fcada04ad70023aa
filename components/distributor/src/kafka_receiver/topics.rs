//! Which topics a receiver consumes.
//!
//! Expressions are matched here, not by librdkafka, whose syntax is not RE2's and which has no exclusions.

use regex::RegexSet;
use vivace_config::blocks::kafka_receiver::KafkaTraces;
use vivace_sort::ColdSort;

pub enum Topics {
    Named(Vec<String>),
    Matching(Patterns),
}

pub struct Patterns {
    included: RegexSet,
    excluded: RegexSet,
}

impl Topics {
    pub fn new(traces: &KafkaTraces) -> Result<Self, String> {
        if !traces.has_patterns() {
            let mut names = traces.topics.to_vec();
            names.cold_sort();
            names.dedup();
            return Ok(Self::Named(names));
        }
        let compile = |key, patterns: &[String]| {
            RegexSet::new(patterns).map_err(|error| format!("traces.{key}: {error}"))
        };
        Ok(Self::Matching(Patterns {
            included: compile("topics", &traces.topics)?,
            excluded: compile("exclude_topics", &traces.exclude_topics)?,
        }))
    }
}

impl Patterns {
    /// Kafka's internal topics never match.
    pub fn matches(&self, topic: &str) -> bool {
        !topic.starts_with("__") && self.included.is_match(topic) && !self.excluded.is_match(topic)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topics(included: &[&str], excluded: &[&str]) -> Result<Topics, String> {
        let owned = |texts: &[&str]| {
            vivace_config::types::Csv(texts.iter().map(|text| (*text).to_owned()).collect())
        };
        Topics::new(&KafkaTraces {
            topics: owned(included),
            exclude_topics: owned(excluded),
            ..KafkaTraces::default()
        })
    }

    #[test]
    fn one_expression_makes_all_topics_expressions() {
        assert!(
            matches!(topics(&["a.b", "a.b"], &[]), Ok(Topics::Named(names)) if names == ["a.b"])
        );
        let Ok(Topics::Matching(patterns)) = topics(&[r"^spans-\d+$", "off.ets"], &["-0"]) else {
            panic!("no patterns");
        };
        let all = [
            "spans-1",
            "spans-01",
            "spans-x",
            "my-offsets",
            "__consumer_offsets",
        ];
        let matching = all.into_iter().filter(|topic| patterns.matches(topic));
        assert_eq!(matching.collect::<Vec<_>>(), ["spans-1", "my-offsets"]);
    }

    #[test]
    fn an_invalid_expression_is_refused_with_its_key() {
        let error = topics(&["^a"], &["("]).err().unwrap();
        assert!(error.starts_with("traces.exclude_topics: "), "{error}");
    }
}
