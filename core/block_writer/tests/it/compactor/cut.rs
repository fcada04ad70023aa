//! Traces cut at random into blocks are, merged again, the block that would have been written at once.

use std::collections::HashSet;

use proptest::prelude::*;
use vivace_block::Format;
use vivace_model::{
    EventRow, LinkRow, Owner, SpanBatch, SpanBatchBuilder, SpanId, SpanRow, StringId, TraceId,
    Value,
};

use crate::compactor::common::{Block, leaves, merged, written_block};
use crate::compactor::support::random::Random;

/// Ids are few, so that spans share them with others of another kind, and parents are anything: none, itself, a child, or not there.
#[derive(Clone, Debug)]
struct Span {
    trace: u8,
    id: u64,
    kind: i32,
    parent: Option<u64>,
    start: u64,
    duration: u64,
    resource: u64,
    scope: u64,
    /// What everything else follows from.
    content: u64,
}

/// Attributes whose keys come in some order, some of them twice.
fn attributes(random: &mut Random, builder: &mut SpanBatchBuilder, owner: Owner, keys: &[&str]) {
    for _ in 0..random.below(5) {
        let key = builder.intern(keys[random.below(keys.len() as u64) as usize]);
        let value = match random.below(5) {
            0 => Value::int(random.below(3).cast_signed()),
            1 => {
                let list = builder.begin_list();
                for _ in 0..2 + random.below(2) {
                    let text = builder.intern(&format!("element {}", random.below(4)));
                    builder.element(StringId(0), Value::string(text));
                }
                builder.end_array(list).unwrap()
            }
            2 => builder.bytes(&[random.below(4) as u8]),
            _ => Value::string(builder.intern(&format!("text {}", random.below(6)))),
        };
        builder.attribute(owner, key, value);
    }
}

fn events_and_links(random: &mut Random, builder: &mut SpanBatchBuilder, span: &Span) {
    for _ in 0..random.below(4) {
        let keys = ["exception.type", "message", "a"];
        attributes(random, builder, Owner::Event, &keys);
        let event = EventRow {
            time_unix_nano: span.start + random.below(9),
            name: builder.intern(&format!("event {}", random.below(3))),
            dropped_attributes_count: random.below(2) as u32,
        };
        builder.event(event);
    }
    for _ in 0..random.below(6) / 3 {
        if random.one_in(2) {
            let key = builder.intern("opentracing.ref_type");
            let value = builder.intern(["child_of", "follows_from"][random.below(2) as usize]);
            builder.attribute(Owner::Link, key, Value::string(value));
        }
        attributes(random, builder, Owner::Link, &["a", "opentracing.ref_type"]);
        let trace = span.trace + u8::from(random.one_in(3));
        let link = LinkRow {
            trace_id: &[trace; 16],
            span_id: &random.below(9).to_be_bytes(),
            trace_state: StringId(0),
            flags: 0,
            dropped_attributes_count: random.below(2) as u32,
        };
        builder.link(link);
    }
}

fn batch<'s>(spans: impl Iterator<Item = &'s Span>) -> Option<SpanBatch> {
    let mut builder = SpanBatchBuilder::new();
    let b = &mut builder;
    for span in spans {
        // Every third resource is one that came before, with another count.
        let mut random = Random(span.resource / 3);
        let keys = ["service.name", "k8s.pod.name", "b", "a"];
        attributes(&mut random, b, Owner::Resource, &keys);
        let dropped = (span.resource % 3) as u32;
        let resource = b.resource(dropped, StringId(0), &[]).unwrap();
        let mut random = Random(span.scope / 2);
        attributes(&mut random, b, Owner::Scope, &["c", "b", "a"]);
        let name = b.intern(&format!("scope {}", random.below(2)));
        let dropped = (span.scope % 2) as u32;
        let scope = b.scope(name, StringId(0), dropped, StringId(0)).unwrap();
        let mut random = Random(span.content);
        let keys = ["http.method", "http.status_code", "url.path", "z", "a"];
        attributes(&mut random, b, Owner::Span, &keys);
        events_and_links(&mut random, b, span);
        let row = SpanRow {
            trace_id: TraceId([span.trace; 16]),
            span_id: SpanId(span.id.to_be_bytes()),
            parent_span_id: span.parent.map(|id| SpanId(id.to_be_bytes())),
            name: b.intern(&format!("name {}", random.below(20))),
            kind: span.kind,
            start_unix_nano: span.start,
            end_unix_nano: span.start + span.duration,
            status_code: random.below(3) as i32,
            status_message: b.intern(["", "failed"][random.below(2) as usize]),
            trace_state: StringId(0),
            flags: 0,
            dropped_attributes_count: random.below(2) as u32,
            dropped_events_count: random.below(2) as u32,
            dropped_links_count: random.below(2) as u32,
            resource,
            scope,
        };
        b.end_span(row).unwrap();
    }
    builder.finish()
}

fn span(random: &mut Random, ids: u64) -> Span {
    let id = 1 + random.below(ids);
    Span {
        trace: 1 + random.below(5) as u8,
        id,
        kind: random.below(4) as i32,
        parent: match random.below(8) {
            0 | 1 => None,
            2 => Some(id),
            _ => Some(1 + random.below(ids + 1)),
        },
        start: random.below(40),
        duration: random.below(20),
        resource: random.below(12),
        scope: random.below(8),
        content: random.next(),
    }
}

fn check(seed: u64, count: u64, blocks: usize, ids: u64, format: Format) {
    let mut random = Random(seed);
    let mut spans: Vec<Span> = Vec::new();
    let mut parts = vec![Vec::new(); blocks];
    let mut known = HashSet::new();
    while (spans.len() as u64) < count {
        let first = span(&mut random, ids);
        if !known.insert((first.trace, first.id, first.kind)) {
            continue;
        }
        // Some are there several times: as they are, or sent before they had ended or with another start.
        let mut copies = vec![first];
        while random.one_in(4) {
            let mut again = copies[0].clone();
            if random.one_in(2) {
                again.start += copies.len() as u64 * 50;
                again.content = random.next();
            } else if random.one_in(2) {
                again.duration += copies.len() as u64 * 50;
                again.content = random.next();
            }
            copies.push(again);
        }
        for copy in copies {
            parts[random.below(blocks as u64) as usize].push(spans.len());
            spans.push(copy);
        }
    }
    let written = |span: &mut dyn Iterator<Item = &Span>| {
        batch(span).map(|batch| written_block(&[batch], format, 100_000_000))
    };
    let at_once = written(&mut spans.iter()).unwrap();
    let parts = parts.iter();
    let parts = parts.map(|part| written(&mut part.iter().map(|span| &spans[*span])));
    let mut blocks: Vec<Block> = parts.flatten().collect();
    while blocks.len() > 1 || blocks[0].0.compaction_level == 0 {
        let count = (2 + random.below(4) as usize).min(blocks.len());
        let mut take = || blocks.swap_remove(random.below(blocks.len() as u64) as usize);
        let inputs: Vec<Block> = (0..count).map(|_| take()).collect();
        let (output, _) = merged(&inputs, &HashSet::new()).unwrap();
        let (again, _) = merged(&inputs, &HashSet::new()).unwrap();
        assert_eq!(output.1, again.1, "equal inputs make equal bytes");
        blocks.push(output);
    }
    for (merged, at_once) in leaves(&blocks[0]).iter().zip(leaves(&at_once)) {
        assert_eq!(*merged, at_once);
    }
}

#[test]
fn reports_without_times_are_duplicates_only_with_equal_contents() {
    let late = |content: u64| Span {
        trace: 1,
        id: 7,
        kind: 0,
        parent: None,
        start: 0,
        duration: 0,
        resource: 0,
        scope: 0,
        content,
    };
    let spans: Vec<Span> = (0..30).map(late).collect();
    for format in [Format::VParquet4, Format::VParquet5] {
        let parts = [&spans[..20], &spans[10..]];
        let blocks =
            parts.map(|part| written_block(&[batch(part.iter()).unwrap()], format, u64::MAX));
        let (block, duplicates) = merged(&blocks, &HashSet::new()).unwrap();
        assert_eq!(duplicates, 10, "{format}");
        assert_eq!(
            crate::compactor::common::traces(&block)[0].1.len(),
            30,
            "{format}"
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(192))]

    #[test]
    fn traces_are_whole_again(
        seed: u64,
        spans in 1..80_u64,
        blocks in 2..6_usize,
        ids in prop_oneof![Just(5_u64), Just(30), Just(1000)],
        is_old: bool,
    ) {
        let format = if is_old { Format::VParquet4 } else { Format::VParquet5 };
        check(seed, spans, blocks, ids, format);
    }
}
