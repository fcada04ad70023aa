//! The record of a step in the decision log.

use fastrand::Rng;
use vivace_sampler::{KeptTrace, Sampled, Sampler, Step, StepError, StepPosition, TenantStep};
use vivace_sampling::{Annotate, Threshold};

use crate::support::*;

/// Format 1. Releases have stored it: never change these bytes.
const FORMAT_1: &[u8] = b"VIVD\x01\x00\
    \x08\x07\
    \x11\x00\x00\xb4\x93\x76\xe2\xfa\x18\
    \x18\x64\
    \x20\xac\x02\
    \x2a\x50\x0a\x04shop\x10\xc8\x01\x18\xac\x02\
        \x22\x42\x08\x03\x10\x01\x18\x01\x22\x06errors\x22\x05floor\
            \x2a\x20\xb2\x48\x91\x91\x7b\x12\x1d\xc5\x4e\x5a\x3a\x26\xd1\x8a\x66\x9a\
                    \xc7\xee\xc6\x1b\xbf\x97\x03\xc0\x96\xfa\xbb\x7b\x1b\xa9\x5a\x54\
            \x32\x05\x80\xe6\xcf\x01\x00\
            \x3a\x02\x02\x01\
    \x2a\x0d\x0a\x05plain\x10\xfa\x01\x18\xb6\x02\
    \x31\x2a\x00\x00\x00\x00\x00\x00\x00\
    \x3a\x02\xb5\x02\
    \x42\x08\xef\xbe\x00\x00\x00\x00\x00\x00\
    \x48\x05";

fn fixture() -> Step {
    let keep = |id, threshold, policy, is_revised| KeptTrace {
        id,
        threshold: Threshold::parse(threshold).unwrap(),
        policy,
        is_revised,
        is_first_chance: false,
    };
    let sampled = Sampled {
        version: 3,
        annotate: Annotate::All,
        writes_randomness: true,
        policies: vec!["errors".to_owned(), "floor".to_owned()],
        keeps: vec![keep(LUCKY, "f333", 1, false), keep(UNLUCKY, "0", 0, true)],
        ..Sampled::default()
    };
    Step {
        number: 7,
        time: START,
        floor: 100,
        done: 300,
        parts: vec![
            TenantStep {
                tenant: "shop".to_owned(),
                from: 200,
                to: 300,
                sampled: Some(sampled),
            },
            TenantStep {
                tenant: "plain".to_owned(),
                from: 250,
                to: 310,
                sampled: None,
            },
        ],
        position: StepPosition {
            log: 42,
            checkpoints: vec![(309, 0xbeef)],
            index_from: 5,
        },
    }
}

#[test]
fn format_1_is_read_and_written() {
    assert_eq!(fixture().encode(), FORMAT_1);
    assert_eq!(Step::decode(FORMAT_1), Ok(fixture()));
}

/// Pins are two more fields of format 1, which earlier releases skip.
#[test]
fn format_1_with_pins_is_read_and_written() {
    const STORED: &[u8] = b"VIVD\x01\x00\x08\x01\x2a\x29\x0a\x01a\x22\x24\
        \x42\x10\xb2\x48\x91\x91\x7b\x12\x1d\xc5\x4e\x5a\x3a\x26\xd1\x8a\x66\x9a\
        \x4a\x10\xc7\xee\xc6\x1b\xbf\x97\x03\xc0\x96\xfa\xbb\x7b\x1b\xa9\x5a\x54";
    let sampled = Sampled {
        pinned: vec![LUCKY],
        new_pins: vec![UNLUCKY],
        ..Sampled::default()
    };
    let step = Step {
        number: 1,
        parts: vec![TenantStep {
            tenant: "a".to_owned(),
            from: 0,
            to: 0,
            sampled: Some(sampled),
        }],
        ..Step::default()
    };
    assert!(step.has_work() && !step.has_records());
    assert_eq!(step.encode(), STORED);
    assert_eq!(Step::decode(STORED), Ok(step));
}

/// First chances are one more field of format 1, which earlier releases skip.
#[test]
fn format_1_with_a_first_chance_is_read_and_written() {
    let mut step = fixture();
    step.parts[0].sampled.as_mut().unwrap().keeps[1].is_first_chance = true;
    let stored = step.encode();
    let field = stored.windows(3).position(|bytes| bytes == b"\x5a\x01\x01");
    assert_eq!(stored.len(), FORMAT_1.len() + 3);
    assert_eq!(Step::decode(&stored), Ok(step));
    let mut damaged = stored.to_vec();
    damaged[field.unwrap() + 2] = 2;
    assert!(matches!(
        Step::decode(&damaged),
        Err(StepError::Malformed(_))
    ));
}

#[test]
fn a_newer_format_is_told_from_damage() {
    assert_eq!(Step::decode(b"VIVD\x02\x00"), Err(StepError::Newer(2)));
    for damaged in [
        &b""[..],
        b"VIVD\x01",
        b"VIVD\x00\x00",
        b"other bytes",
        &FORMAT_1[..40],
    ] {
        assert!(
            matches!(Step::decode(damaged), Err(StepError::Malformed(_))),
            "{damaged:?}"
        );
    }
}

#[test]
fn a_truncated_step_knows_nothing_of_later_records() {
    let mut step = fixture();
    assert_eq!((step.first_needed(), step.end()), (200, 310));
    step.truncate(220);
    assert_eq!(
        (step.floor, step.first_needed(), step.done, step.end()),
        (100, 200, 220, 220)
    );
    assert!(step.has_records() && step.position.checkpoints.is_empty());
    step.truncate(50);
    assert_eq!(
        (
            step.floor,
            step.first_needed(),
            step.end(),
            step.has_records()
        ),
        (50, 50, 50, false)
    );
}

fn number(random: &mut Rng) -> u64 {
    random.u64(..u64::MAX) >> random.u32(..64)
}

fn random_sampled(random: &mut Rng) -> Sampled {
    let policies: Vec<String> = (0..random.usize(1..4))
        .map(|length| "é".repeat(length))
        .collect();
    let keeps = (0..random.usize(..4)).map(|_| KeptTrace {
        id: random_id(random),
        threshold: Threshold::from_u64(number(random) >> 8).unwrap(),
        policy: random.u32(..policies.len() as u32),
        is_revised: random.bool(),
        is_first_chance: random.bool(),
    });
    Sampled {
        keeps: keeps.collect(),
        version: number(random),
        annotate: random
            .choice([Annotate::Root, Annotate::All, Annotate::None])
            .unwrap(),
        writes_randomness: random.bool(),
        salt: random.bool().then(|| number(random)),
        pinned: (0..random.usize(..3)).map(|_| random_id(random)).collect(),
        new_pins: (0..random.usize(..3)).map(|_| random_id(random)).collect(),
        policies,
    }
}

fn random_step(random: &mut Rng) -> Step {
    let parts = (0..random.u32(..3)).map(|tenant| TenantStep {
        tenant: tenant_name(tenant),
        from: number(random),
        to: number(random),
        sampled: random.bool().then(|| random_sampled(random)),
    });
    let (parts, done) = (parts.collect(), number(random));
    Step {
        number: number(random),
        time: number(random),
        floor: random.u64(..=done),
        done,
        parts,
        position: StepPosition {
            log: number(random),
            checkpoints: (0..random.u32(..3))
                .map(|_| (number(random), number(random)))
                .collect(),
            index_from: number(random),
        },
    }
}

#[test]
fn random_steps_come_back_and_damaged_ones_do_no_harm() {
    let random = &mut Rng::with_seed(vivace_testkit::fuzz_seed(1));
    let (mut accepted, iterations) = (0, vivace_testkit::fuzz_iterations(30_000));
    for _ in 0..iterations {
        let step = random_step(random);
        let mut bytes = step.encode().to_vec();
        assert_eq!(Step::decode(&bytes), Ok(step));
        for _ in 0..random.u32(1..4) {
            let at = random.usize(..bytes.len());
            match random.u32(..5) {
                0 => bytes.truncate(at + 1),
                1 => bytes.insert(at, random.u8(..)),
                2 => bytes.extend_from_within(at..),
                3 => bytes[at] = 0xff,
                _ => bytes[at] ^= 1 << random.u32(..8),
            }
        }
        if let Ok(step) = Step::decode(&bytes) {
            accepted += 1;
            assert_eq!(Step::decode(&step.encode()).as_ref(), Ok(&step));
            let mut sampler = Sampler::new(settings());
            sampler.restore(&step);
            sampler.resume(&step);
            sampler.advance(step.time);
            while sampler.expire() {}
            let next = sampler.decide(&sampler.due(), &[]);
            assert!(
                next.number > step.number
                    && next.floor <= next.done
                    && sampler.index_since() <= step.time
            );
        }
    }
    assert!(accepted > iterations / 20, "{accepted}");
}
