//! Random trees in random places, against a naive model.
//!
//! Cursors have no state on the server, so the stages of a growing trace are tenants: each has more spans than the one before, in other
//! blocks, and a request may go to the next.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use vivace_block::Format;
use vivace_protocol::internal::Caller;
use vivace_shards::BoxError;
use vivace_shards::rand::below;
use vivace_testkit::{for_each_seed, seeds};

use super::{BLOCK, get, list, text};
use crate::draw::{chance, pick};
use crate::server::{Server, SpanLocation, Store, simulate};
use crate::spans::{Span, Val, recent};

const SEEDS: u64 = 16;
const STAGES: usize = 4;

/// In the order of arrival. The duration is the number of a span. A wild trace has cycles, shared IDs and spans without times.
fn draw(is_wild: bool) -> Vec<Span> {
    let (count, base) = (20 + below(100), recent(1, 1, 0, "", "").start);
    let mut spans = Vec::new();
    for number in 1..=count {
        let parent = match number {
            _ if chance(30) => pick(&[0, 900, 901]),
            _ if is_wild && chance(4) => 1 + below(count),
            1 => 0,
            _ => 1 + below((number - 1).min(pick(&[2, 5, count]))),
        };
        let id = if is_wild && chance(8) {
            1 + below(count)
        } else {
            number
        };
        let span = Span {
            start: if is_wild && chance(30) {
                0
            } else {
                base + below(40)
            },
            duration: number,
            kind: pick(&[1, 2, 3]),
            status: pick(&[0, 0, 1, 2]),
            attributes: vec![("n", Val::Int(number as i64))],
            events: vec![vec![("e", Val::Texts(vec!["x", "y"]))]; below(3) as usize],
            links: vec![vec![("l", Val::Int(1))]; below(2) as usize],
            ..recent(
                1,
                id,
                parent,
                pick(&["api", "db"]),
                pick(&["get", "get", "put", "del"]),
            )
        };
        spans.insert(below(number) as usize, span);
    }
    spans
}

/// With neighbors, and with some spans twice.
async fn store(store: &mut Store, tenant: &str, spans: &[Span]) {
    let old = SpanLocation::Block(Format::VParquet4, 1 << 30);
    let kinds = [SpanLocation::Live, SpanLocation::Sampler, BLOCK, BLOCK, old];
    let mut places = vec![vec![recent(0, 1, 0, "other", "before")]; 1 + below(3) as usize];
    for span in spans {
        for _ in 0..=u64::from(chance(6)) {
            let at = below(places.len() as u64) as usize;
            places[at].push(span.clone());
        }
    }
    for mut spans in places {
        spans.push(recent(2, 1, 0, "other", "after"));
        store.add(tenant, pick(&kinds), &spans, None).await;
    }
}

struct Client<'s> {
    server: &'s Server,
    stage: Cell<usize>,
}

impl Client<'_> {
    async fn get(&self, target: &str) -> Value {
        let stage = self.stage.get();
        self.stage
            .set((stage + usize::from(chance(3))).min(STAGES - 1));
        get(
            self.server,
            &Caller::unrestricted(stage.to_string()),
            target,
        )
        .await
    }

    /// The spans and the groups of all pages.
    async fn all(&self, target: &str) -> (Vec<Value>, Vec<Value>) {
        let mut page = self.get(target).await;
        let (mut spans, first) = (Vec::new(), page.clone());
        loop {
            assert_eq!(
                page["changed"] == true,
                page["spanCount"] != first["spanCount"]
            );
            spans.extend_from_slice(list(&page["spans"]));
            let Some(cursor) = page["nextCursor"].as_str() else {
                return (spans, list(&first["groups"]).to_vec());
            };
            page = self.get(&format!("{target}&cursor={cursor}")).await;
        }
    }

    /// With the members of groups.
    async fn children(&self, parent: &str) -> Vec<Value> {
        let limit = if parent.is_empty() {
            1000
        } else {
            1 + below(6)
        };
        let fold = if parent.is_empty() {
            0
        } else {
            pick(&[0, 2, 4])
        };
        let target = format!("children?parent={parent}&limit={limit}&fold={fold}");
        let (mut spans, groups) = self.all(&target).await;
        for group in groups {
            let (members, _) = self
                .all(&format!("{target}&group={}", text(&group["group"])))
                .await;
            assert!(members.len() as u64 >= group["spanCount"].as_u64().unwrap());
            assert!(members.iter().all(|one| one["name"] == group["name"]));
            spans.extend(members);
        }
        spans
    }

    /// Every row that is reached from the top, with its parent. Each value of the member `by` is opened once.
    async fn walk(&self, by: &str) -> Vec<(Value, String)> {
        let (mut rows, mut open, mut opened) = (Vec::new(), vec![String::new()], BTreeSet::new());
        while let Some(parent) = open.pop() {
            for row in self.children(&parent).await {
                let name = text(&row[by]).to_owned();
                if row["childCount"] != 0 && opened.insert(name.clone()) {
                    open.push(name);
                }
                rows.push((row, parent.clone()));
            }
        }
        rows
    }
}

fn number(value: &Value) -> u64 {
    text(value).parse().unwrap()
}

fn each_once(mut found: Vec<u64>, there: &[Span]) {
    found.sort_unstable();
    assert!(found.is_sorted_by(|a, b| a < b), "twice: {found:?}");
    for span in there {
        assert!(found.contains(&span.duration), "missing: {span:?}");
    }
}

async fn world(is_wild: bool) -> Result<(), BoxError> {
    let (spans, mut stages) = (draw(is_wild), Store::default());
    let there = |stage: usize| &spans[..spans.len() * (STAGES + stage + 1) / (2 * STAGES)];
    for stage in 0..STAGES {
        store(&mut stages, &stage.to_string(), there(stage)).await;
    }
    let server = &Server::start(stages, pick(&[0, 64 << 20]), None).await?;
    let client = |stage| Client {
        server,
        stage: Cell::new(stage),
    };

    let (flat, _) = client(0).all("spans?limit=7").await;
    let mut numbers = Vec::new();
    for found in &flat {
        let own = number(&found["attributes"][0]["value"]["intValue"]);
        let span = spans.iter().find(|span| span.duration == own).unwrap();
        assert_eq!(found["spanId"], format!("{:016x}", span.id));
        assert_eq!(number(&found["startTimeUnixNano"]), span.start);
        assert_eq!(found["name"], span.name);
        assert_eq!(list(&found["events"]).len(), span.events.len());
        assert_eq!(list(&found["links"]).len(), span.links.len());
        numbers.push(own);
    }
    each_once(numbers, there(0));
    if !is_wild {
        let rows = client(0).walk("spanId").await;
        let real = rows.iter().filter(|(row, _)| row["missing"] != true);
        each_once(
            real.map(|(row, _)| number(&row["durationNanos"])).collect(),
            there(0),
        );
    }

    let last = client(STAGES - 1);
    let rows = last.walk("ref").await;
    let parents: BTreeMap<_, _> = rows
        .iter()
        .map(|(row, parent)| (text(&row["ref"]), &**parent))
        .collect();
    assert_eq!(parents.len(), rows.len());
    let real: Vec<_> = rows
        .iter()
        .filter(|(row, _)| row["missing"] != true)
        .collect();
    assert_eq!(real.len(), spans.len());
    let ancestors = |row: &Value| {
        let upwards = std::iter::successors(Some(parents[text(&row["ref"])]), |own| {
            parents.get(own).copied()
        });
        upwards.filter(|one| !one.is_empty()).collect::<Vec<_>>()
    };
    for (row, parent) in &rows {
        let own = text(&row["ref"]);
        let below: Vec<_> = rows
            .iter()
            .filter(|(other, _)| ancestors(other).contains(&own))
            .collect();
        assert_eq!(row["descendantCount"], below.len());
        assert_eq!(
            row["childCount"],
            below.iter().filter(|one| one.1 == own).count()
        );
        let failed = below.iter().filter(|one| one.0["status"] == "error");
        assert_eq!(row["descendantErrorCount"], failed.count());
        if !is_wild {
            assert!(parent.starts_with(row["parentSpanId"].as_str().unwrap_or_default()));
        }
    }

    let (one, parent) = pick(&real);
    let target = format!(
        "spans?span={}&ancestors=true&details=false",
        text(&one["ref"])
    );
    let found = &last.get(&target).await["spans"][0];
    let listed = list(&found["ancestors"])
        .iter()
        .rev()
        .map(|row| text(&row["ref"]));
    assert_eq!(listed.collect::<Vec<_>>(), ancestors(one));
    let target = format!("children?parent={parent}&cursor={}", text(&found["cursor"]));
    assert_eq!(last.get(&target).await["spans"][0], *one);

    let summary = last.get("summary?limit=100").await;
    let failed = spans.iter().filter(|span| span.status == 2).count();
    assert_eq!(
        (&summary["spanCount"], &summary["errorCount"]),
        (&json!(spans.len()), &json!(failed))
    );
    assert_eq!(list(&summary["errorSpans"]).len(), failed);
    assert_eq!(
        last.get("spans?filter=error&limit=1").await["matchCount"],
        failed
    );
    let timed = || spans.iter().filter(|span| span.start != 0);
    let start = timed().map(|span| span.start).min().unwrap();
    let end = timed()
        .map(|span| span.start + span.duration)
        .max()
        .unwrap();
    assert_eq!(number(&summary["durationNanos"]), end - start);
    let longest = timed().map(|span| span.duration).max().unwrap();
    assert_eq!(
        number(&summary["slowestSpans"][0]["durationNanos"]),
        longest
    );
    for service in list(&summary["services"]) {
        let is_own = |span: &&Span| matches!(span.resource[0].1, Val::Text(name) if service["service"] == name);
        assert_eq!(service["spanCount"], spans.iter().filter(is_own).count());
    }
    Ok(())
}

#[test]
fn pages_have_each_span_once_while_a_trace_grows_and_moves() -> vivace_testkit::Result {
    for_each_seed(seeds(SEEDS), |seed| {
        simulate(seed, move || world(seed % 2 == 1));
        Ok(())
    })
}
