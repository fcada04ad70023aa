//! Messages of readers with a label policy.

use vivace_model::TraceId;
use vivace_traceql::AccessFilter;

use super::*;
use crate::internal::{BlockLookup, LiveData, Policy, Request};

fn restricted(job: &QueryJob, service: &str) -> QueryJob {
    let filter = AccessFilter::parse(&format!("{{ resource.service.name = `{service}` }}"));
    let mut job = job.clone();
    job.caller.policy = Policy::only(filter.unwrap());
    job
}

#[test]
fn jobs_carry_their_policy() {
    for (name, (job, source)) in jobs(&batch()) {
        let cart = restricted(&job, "cart");
        assert_eq!(sent(&(cart.clone(), source.clone())).0, cart, "{name}");
        // The message is the key of the result cache.
        let [all, cart, pay] =
            [&job, &cart, &restricted(&job, "pay")].map(|job| encode_job(job, &source).unwrap());
        assert!(all != cart && cart != pay, "{name}");
    }
}

#[test]
fn the_stored_message_is_read_and_no_damage_lifts_its_policy() {
    let (_, (job, source)) = jobs(&batch()).remove(0);
    let job = restricted(&job, "cart");
    let message = stored(1, "job-restricted", || encode_job(&job, &source).unwrap());
    assert_eq!(decode_job(&message).unwrap().0, job);
    for at in 0..message.len() {
        let mut bytes = message.to_vec();
        bytes[at] ^= 0x10;
        let read = decode_job(&bytes.into());
        assert!(read.is_err() || read.unwrap().0.caller.policy.is_restricted());
    }
}

#[test]
fn stored_spans_are_not_asked_for_in_the_name_of_a_restricted_reader() {
    let caller = || restricted(&jobs(&batch())[0].1.0, "cart").caller;
    let (trace, ranges) = (TraceId([1; 16]), Vec::new());
    let live = LiveData { log: 1, ranges };
    for request in [
        Request::Find {
            caller: caller(),
            lookup: BlockLookup::of(trace),
        },
        Request::FindLive {
            caller: caller(),
            live: live.clone(),
            trace,
        },
        Request::ListLive {
            caller: caller(),
            live: live.clone(),
        },
        Request::GatherLive {
            caller: caller(),
            live,
            traces: vec![trace],
        },
    ] {
        assert_eq!(encode_request(&request), Err(Unmasked.into()));
    }
}

#[test]
fn questions_of_the_tree_have_a_form_of_their_own() {
    let asks = |job: &QueryJob| matches!(job.question, crate::internal::Question::Metrics(_));
    let (_, (job, source)) = jobs(&batch())
        .into_iter()
        .find(|one| asks(&one.1.0))
        .unwrap();
    let with = |query: &str| {
        let mut job = job.clone();
        if let crate::internal::Question::Metrics(metrics) = &mut job.question {
            metrics.query = query.into();
        }
        job
    };
    let of_tree = with("{} | rate() by (parent.a)");
    let length = |job: &QueryJob| encode_job(job, &source).unwrap().len();
    assert!(length(&of_tree) > length(&with("{} | rate() by (.parenta)")));
    let message = stored(1, "job-of-tree", || encode_job(&of_tree, &source).unwrap());
    assert_eq!(decode_job(&message).unwrap().0, of_tree);
    let cart = restricted(&of_tree, "cart");
    assert_eq!(sent(&(cart.clone(), source.clone())).0, cart);
}
