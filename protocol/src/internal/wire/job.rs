//! Version 1 of queries.

use std::sync::Arc;

use bytes::Bytes;
use rkyv::rancor::Failure;
use rkyv::string::ArchivedString;
use rkyv::{Archive, Serialize};
use vivace_causes::{SummaryDialect, SummaryKind, TraceSample};
use vivace_columns::Level;
use vivace_engine::{AnswerOptions, Order, SortPosition};
use vivace_model::TraceId;
use vivace_query_metrics::MetricsRequest;
use vivace_traceql::wire::{Damage, FieldForm};
use vivace_traceql::{AccessFilter, reads_tree, without_lists};

use super::{WireError, encode, form_of};
use crate::internal::{
    Caller, CausesQuestion, MetricsQuestion, Policy, QueryJob, Question, SearchQuestion,
    TagsQuestion, TraceSelection, WantedTags,
};

#[derive(Archive, Serialize)]
pub(super) struct JobForm {
    tenant: String,
    question: QuestionForm,
    /// Words of levels and keys, ascending.
    dedicated: Vec<(String, String)>,
    /// Ascending.
    excluded: Vec<[u8; 16]>,
}

#[derive(Archive, Serialize)]
enum QuestionForm {
    Search {
        query: String,
        start: u64,
        end: u64,
        spans_per_set: u32,
        limit: u32,
        most_recent: bool,
    },
    Metrics {
        query: String,
        start: u64,
        end: u64,
        step: u64,
        is_instant: bool,
        exemplars: u32,
        max_series: u32,
        allow_unsafe_hints: bool,
    },
    Tags {
        wanted: TagsForm,
        filter: Option<String>,
        start: u64,
        end: u64,
        max_bytes: u64,
        limit: u32,
    },
    /// A search for the first traces of an order. Releases that don't know it refuse it.
    Ordered {
        query: String,
        start: u64,
        end: u64,
        spans_per_set: u32,
        limit: u32,
        is_slowest: bool,
        /// A place in the order, or none.
        from: Vec<(u64, [u8; 16])>,
    },
    /// A question of a restricted reader. Releases that don't know it refuse it. Jobs need only the filter of a policy.
    Restricted {
        filter: String,
        /// A message with one of the other variants.
        question: Bytes,
    },
    /// A question that reads self times, critical times or the parent scope. Releases that would take them for missing refuse it.
    OfTree {
        /// A message with one of the plain variants.
        question: Bytes,
    },
    /// A summary of traces. Releases that don't know it refuse it.
    Causes {
        /// The query, start and end of the traces; then those of the exception, if there is one.
        selections: Vec<(String, u64, u64)>,
        settled: u64,
        sample_rate: f64,
    },
    /// The same as a timeline. Releases that don't know it refuse it.
    Timeline {
        selections: Vec<(String, u64, u64)>,
        settled: u64,
        sample_rate: f64,
    },
    /// Any summary of traces, from protocol level 2 on.
    Summary {
        selections: Vec<(String, u64, u64)>,
        settled: u64,
        /// Boxed, because the largest variant decides the layout of all.
        options: Box<SummaryOptions>,
    },
    /// The same in [`SummaryDialect::Release05`], from protocol level 3 on.
    SummaryWithHarm {
        selections: Vec<(String, u64, u64)>,
        settled: u64,
        options: Box<SummaryOptions>,
    },
    /// The same in [`SummaryDialect::Current`], from protocol level 4 on.
    SummaryByEndpoint {
        selections: Vec<(String, u64, u64)>,
        settled: u64,
        options: Box<SummaryOptions>,
    },
}

#[derive(Archive, Serialize, rkyv::Deserialize)]
struct SummaryOptions {
    excluded: Vec<(u64, u64)>,
    sample: TraceSample,
    kind: SummaryKind,
}

#[derive(Archive, Serialize)]
enum TagsForm {
    /// The word of a level.
    Names(Option<String>),
    Values(FieldForm),
}

impl JobForm {
    pub(super) fn new(job: &QueryJob) -> Result<Self, WireError> {
        let dedicated = job.dedicated.iter();
        let mut dedicated: Vec<_> = dedicated
            .map(|(level, key)| (level.name().to_owned(), key.to_string()))
            .collect();
        dedicated.sort_unstable();
        let excluded = job.excluded.sorted().into_iter().map(|id| id.0).collect();
        let mut question = QuestionForm::from(&job.question);
        if question.reads_tree() {
            question = QuestionForm::OfTree {
                question: encode(&question)?,
            };
        }
        Ok(Self {
            tenant: job.caller.tenant.to_string(),
            question: match &job.caller.policy {
                Policy::Unrestricted => question,
                Policy::Restricted(restriction) => QuestionForm::Restricted {
                    filter: restriction.filter.as_str().to_owned(),
                    question: encode(&question)?,
                },
            },
            dedicated,
            excluded,
        })
    }
}

impl QuestionForm {
    fn reads_tree(&self) -> bool {
        match self {
            Self::Search { query, .. }
            | Self::Metrics { query, .. }
            | Self::Ordered { query, .. } => reads_tree(query),
            // An intrinsic that a release does not know is refused anyway.
            Self::Tags { wanted, filter, .. } => {
                matches!(
                    wanted,
                    TagsForm::Values(FieldForm::Attribute { parent: true, .. })
                ) || filter.as_deref().is_some_and(reads_tree)
            }
            _ => false,
        }
    }
}

/// The text of a query as every release reads it. One that does not know lists would refuse them, or ignore them in a tag filter.
fn portable(query: &str) -> String {
    without_lists(query).into_owned()
}

impl From<&Question> for QuestionForm {
    fn from(question: &Question) -> Self {
        match question {
            Question::Search(search) => match search.options {
                AnswerOptions {
                    spans_per_set,
                    limit,
                    order: order @ (Order::Any | Order::Newest),
                    from: None,
                } => Self::Search {
                    query: portable(&search.query),
                    start: *search.window.start(),
                    end: *search.window.end(),
                    spans_per_set,
                    limit,
                    most_recent: order == Order::Newest,
                },
                AnswerOptions {
                    spans_per_set,
                    limit,
                    order,
                    from,
                } => Self::Ordered {
                    query: portable(&search.query),
                    start: *search.window.start(),
                    end: *search.window.end(),
                    spans_per_set,
                    limit,
                    is_slowest: order == Order::Slowest,
                    from: from.iter().map(|from| (from.nanos, from.trace.0)).collect(),
                },
            },
            Question::Metrics(metrics) => Self::Metrics {
                query: portable(&metrics.query),
                start: metrics.request.start,
                end: metrics.request.end,
                step: metrics.request.step,
                is_instant: metrics.request.is_instant,
                exemplars: metrics.request.exemplars,
                max_series: metrics.request.max_series,
                allow_unsafe_hints: metrics.allow_unsafe_hints,
            },
            Question::Causes(causes) => {
                let selections = std::iter::once(&causes.traces).chain(&causes.except);
                let selections = selections
                    .map(|one| (portable(&one.query), *one.window.start(), *one.window.end()));
                let (selections, settled, sample_rate) =
                    (selections.collect(), causes.settled, causes.sample.rate);
                let options = Box::new(SummaryOptions {
                    excluded: causes
                        .excluded
                        .iter()
                        .map(|times| times.clone().into_inner())
                        .collect(),
                    sample: causes.sample.clone(),
                    kind: causes.kind.clone(),
                });
                match (causes.dialect, &causes.kind) {
                    (SummaryDialect::Current, _) => Self::SummaryByEndpoint {
                        selections,
                        settled,
                        options,
                    },
                    (SummaryDialect::Release05, _) => Self::SummaryWithHarm {
                        selections,
                        settled,
                        options,
                    },
                    (SummaryDialect::Release04, _) => Self::Summary {
                        selections,
                        settled,
                        options,
                    },
                    (SummaryDialect::Release03, SummaryKind::Timeline) => Self::Timeline {
                        selections,
                        settled,
                        sample_rate,
                    },
                    (SummaryDialect::Release03, _) => Self::Causes {
                        selections,
                        settled,
                        sample_rate,
                    },
                }
            }
            Question::Tags(tags) => Self::Tags {
                wanted: match &tags.wanted {
                    WantedTags::Names(level) => {
                        TagsForm::Names(level.map(|level| level.name().to_owned()))
                    }
                    WantedTags::Values(field) => TagsForm::Values(field.into()),
                },
                filter: tags.filter.as_deref().map(portable),
                start: *tags.window.start(),
                end: *tags.window.end(),
                max_bytes: tags.max_bytes,
                limit: tags.limit,
            },
        }
    }
}

impl ArchivedJobForm {
    pub(super) fn read(&self) -> Result<QueryJob, Damage> {
        let dedicated = self.dedicated.iter().map(|column| {
            let key: Arc<str> = column.1.as_str().into();
            Ok((level(&column.0)?, key))
        });
        let (policy, question) = match &self.question {
            ArchivedQuestionForm::Restricted { filter, question } => {
                let filter = AccessFilter::parse(filter).map_err(|_| Damage("invalid policy"))?;
                let question = form_of(question).map_err(|_| Damage("invalid question"))?;
                (Policy::only(filter), question)
            }
            question => (Policy::Unrestricted, question),
        };
        let question: &ArchivedQuestionForm = match question {
            ArchivedQuestionForm::OfTree { question } => {
                form_of(question).map_err(|_| Damage("invalid question"))?
            }
            question => question,
        };
        let tenant = self.tenant.as_str().into();
        Ok(QueryJob {
            caller: Caller { tenant, policy },
            question: question.read()?,
            dedicated: Arc::new(dedicated.collect::<Result<_, _>>()?),
            excluded: self.excluded.iter().map(|id| TraceId(*id)).collect(),
        })
    }
}

impl ArchivedQuestionForm {
    fn summary_options(&self) -> Option<SummaryOptions> {
        let (kind, rate) = match self {
            Self::Causes { sample_rate, .. } => (SummaryKind::Side, sample_rate),
            Self::Timeline { sample_rate, .. } => (SummaryKind::Timeline, sample_rate),
            Self::Summary { options, .. }
            | Self::SummaryWithHarm { options, .. }
            | Self::SummaryByEndpoint { options, .. } => {
                return rkyv::deserialize::<SummaryOptions, Failure>(&**options).ok();
            }
            _ => return None,
        };
        Some(SummaryOptions {
            excluded: Vec::new(),
            sample: TraceSample::by_hash(rate.to_native()),
            kind,
        })
    }

    fn read(&self) -> Result<Question, Damage> {
        Ok(match self {
            Self::Restricted { .. } => return Err(Damage("nested policies")),
            Self::OfTree { .. } => return Err(Damage("nested questions")),
            Self::Causes {
                selections,
                settled,
                ..
            }
            | Self::Timeline {
                selections,
                settled,
                ..
            }
            | Self::SummaryByEndpoint {
                selections,
                settled,
                ..
            }
            | Self::SummaryWithHarm {
                selections,
                settled,
                ..
            }
            | Self::Summary {
                selections,
                settled,
                ..
            } => {
                let mut selections = selections.iter().map(|one| TraceSelection {
                    query: one.0.as_str().into(),
                    window: one.1.to_native()..=one.2.to_native(),
                });
                let SummaryOptions {
                    excluded,
                    sample,
                    kind,
                } = self
                    .summary_options()
                    .filter(|options| (0.0..=1.0).contains(&options.sample.rate))
                    .ok_or(Damage("invalid sample rate"))?;
                Question::Causes(CausesQuestion {
                    traces: selections.next().ok_or(Damage("no traces are selected"))?,
                    except: selections.next(),
                    settled: settled.to_native(),
                    excluded: excluded
                        .into_iter()
                        .map(|(start, end)| start..=end)
                        .collect(),
                    sample,
                    kind,
                    dialect: match self {
                        Self::SummaryByEndpoint { .. } => SummaryDialect::Current,
                        Self::SummaryWithHarm { .. } => SummaryDialect::Release05,
                        Self::Summary { .. } => SummaryDialect::Release04,
                        _ => SummaryDialect::Release03,
                    },
                })
            }
            Self::Search {
                query,
                start,
                end,
                spans_per_set,
                limit,
                most_recent,
            } => Question::Search(SearchQuestion {
                query: query.as_str().into(),
                window: start.to_native()..=end.to_native(),
                options: AnswerOptions {
                    spans_per_set: spans_per_set.to_native(),
                    limit: limit.to_native(),
                    order: match most_recent {
                        true => Order::Newest,
                        false => Order::Any,
                    },
                    from: None,
                },
            }),
            Self::Ordered {
                query,
                start,
                end,
                spans_per_set,
                limit,
                is_slowest,
                from,
            } => Question::Search(SearchQuestion {
                query: query.as_str().into(),
                window: start.to_native()..=end.to_native(),
                options: AnswerOptions {
                    spans_per_set: spans_per_set.to_native(),
                    limit: limit.to_native(),
                    order: match is_slowest {
                        true => Order::Slowest,
                        false => Order::Newest,
                    },
                    from: from.first().map(|place| SortPosition {
                        nanos: place.0.to_native(),
                        trace: TraceId(place.1),
                    }),
                },
            }),
            Self::Metrics {
                query,
                start,
                end,
                step,
                is_instant,
                exemplars,
                max_series,
                allow_unsafe_hints,
            } => Question::Metrics(MetricsQuestion {
                query: query.as_str().into(),
                request: MetricsRequest {
                    start: start.to_native(),
                    end: end.to_native(),
                    step: step.to_native(),
                    is_instant: *is_instant,
                    exemplars: exemplars.to_native(),
                    max_series: max_series.to_native(),
                },
                allow_unsafe_hints: *allow_unsafe_hints,
            }),
            Self::Tags {
                wanted,
                filter,
                start,
                end,
                max_bytes,
                limit,
            } => Question::Tags(TagsQuestion {
                wanted: match wanted {
                    ArchivedTagsForm::Names(word) => {
                        WantedTags::Names(word.as_ref().map(level).transpose()?)
                    }
                    ArchivedTagsForm::Values(field) => WantedTags::Values(field.read()?),
                },
                filter: filter.as_ref().map(|filter| filter.as_str().into()),
                window: start.to_native()..=end.to_native(),
                max_bytes: max_bytes.to_native(),
                limit: limit.to_native(),
            }),
        })
    }
}

pub(super) fn level(word: &ArchivedString) -> Result<Level, Damage> {
    let found = Level::ALL
        .into_iter()
        .find(|level| level.name() == word.as_str());
    found.ok_or(Damage("unknown attribute scope"))
}
