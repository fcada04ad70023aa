//! Queues, polls, and consumers and servers that fall silent.

use vivace_causes::Signal;

use super::steps::*;
use super::*;

pub fn cases() -> Vec<Case> {
    let parts = [queues(), backlogs(), polls(), silence()];
    parts.into_iter().flatten().collect()
}

fn scheduled(step: Step) -> Step {
    step.with(|span| span.is_scheduled = true)
}

fn receiving(step: Step) -> Step {
    step.to("orders").with(|span| span.is_receive = true)
}

fn queues() -> Vec<Case> {
    let between = |sender, receiver| {
        let name = format!("a message waits between spans of the kinds {sender} and {receiver}");
        case(name, move |second| {
            let arrival = step("billing", "receive", receiver, 20).to("orders");
            let arrival = arrival.after(late(second, 50, 5000)).detached(true);
            request([step("web", "send", sender, 2).to("orders").over([arrival])])
        })
        .cause("orders", QUEUE_TIME)
    };
    vec![
        between(CLIENT, CONSUMER),
        between(INTERNAL, CONSUMER),
        between(PRODUCER, SERVER),
        between(PRODUCER, CLIENT),
        case("a slow consumer has a backlog", |second| {
            let consumer = step("billing", "process", CONSUMER, late(second, 20, 200));
            request([send([consumer
                .to("orders")
                .after(late(second, 50, 20_000))])])
        })
        .and(|answer| answer.causes() == ["billing", "orders"])
        .needs("slow_consumer"),
        case("a redelivery has not waited in the queue", |second| {
            let fails = late_every(second, 3);
            let again = fails.then(|| consume(10_000));
            request([send([consume(50).failing(fails)].into_iter().chain(again))])
        })
        .cause("billing", ERRORS)
        .and(|answer| answer.causes().len() == 1),
        case("some jobs are scheduled ahead", |second| {
            request([send([match late(second, 0, second % 3) {
                0 => consume(50),
                1 => consume(60_050),
                _ => scheduled(consume(17_000)),
            }])])
        })
        .unchanged()
        .needs("round_waits")
        .needs("scheduled_messages"),
        case("all messages wait a minute", |second| {
            queued(late(second, 50, 60_050))
        })
        .cause("orders", QUEUE_TIME),
        case(
            "a late acknowledgement has not waited in the queue",
            |second| {
                let millis = late(second, 20, 3000);
                let process = step("billing", "process", CONSUMER, millis).after(50);
                let settle = step("billing", "ack orders", CLIENT, 2).after(50 + millis * 11 / 10);
                request([send(
                    [process, settle].map(|one| one.to("orders").detached(true)),
                )])
            },
        )
        .cause("billing", SELF_TIME)
        .and(|answer| answer.causes().len() == 1 && answer.changes[0].signal == Signal::Latency),
    ]
}

fn backlogs() -> Vec<Case> {
    let lagging = |until| {
        move |second| match (150..until).contains(&second) && second % 3 == 0 {
            true => queued(100_000),
            false => queued(50),
        }
    };
    let draining = |from, until: u64, second| match (from..until).contains(&second) {
        true => queued((until - second) * 1000),
        false => queued(0),
    };
    vec![
        case(
            "a lag lasts while its spans are on their way",
            lagging(SECONDS),
        )
        .cause("orders", QUEUE_TIME),
        case("a lag has ended", lagging(400))
            .first("orders")
            .and(|answer| answer.changes[0].ended_at.is_some()),
        case("a backlog has drained", move |second| {
            draining(LATE, 495, second)
        })
        .first("orders")
        .and(|answer| answer.changes[0].ended_at.is_some() && !answer.report.minor),
        case_of_many("a drained backlog ranks behind what lasts", move |second| {
            let query = match second < 520 {
                true => database("SELECT", "east", 10),
                false => database("SELECT", "west", 200),
            };
            vec![draining(350, 500, second), server("web", 10).over([query])]
        })
        .cause("west", MOVED_CALLS),
    ]
}

/// Returns a batch of kafkajs. Its poll and the spans of its messages last as long as the handler, whose calls are below the poll.
fn batch(work_millis: u64, query_millis: u64) -> Step {
    let query = query(query_millis).after(work_millis);
    let mut message = step("web", "process orders", CONSUMER, 0).to("orders");
    message.span.duration = work_millis * MILLI + query.span.duration;
    receiving(step("web", "poll orders", CLIENT, 1)).over([message.clone(), message, query])
}

fn polls() -> Vec<Case> {
    let blocking = |service, millis| database("BRPOP", "redis", millis).of(service);
    vec![
        case_of_many("idle polls last longer", move |second| {
            let idle = late(second, 200, 900);
            let sqs = step("c", "SQS.ReceiveMessage", CLIENT, 1).over([post("", idle).of("c")]);
            let fetch = receiving(step("b", "fetch", CLIENT, idle));
            vec![
                blocking("a", idle),
                fetch,
                internal("loop", 1).of("c").over([sqs]),
            ]
        })
        .unchanged(),
        case_of_many("idle polls do not dilute the harm", move |second| {
            let mut traces = vec![blocking("worker", 200); 4];
            traces.push(request([query(late(second, 5, 305))]));
            traces
        })
        .and(|answer| {
            let harm = answer.report.harm.as_ref();
            harm.is_some_and(|harm| (0.28..0.32).contains(&harm.added_seconds))
        })
        .needs("idle_polls"),
        case_of_many("the long polls of a server are no requests", |second| {
            let name = "WorkflowService/PollActivityTaskQueue";
            let wait = step("matching", name, SERVER, late(second, 20_000, 2000));
            let call = step("frontend", name, CLIENT, 1).over([wait]);
            vec![
                step("frontend", name, SERVER, 1).over([call]),
                request([query(late(second, 20, 200))]),
            ]
        })
        .cause("db", SELF_TIME)
        .and(|answer| answer.report.baseline_duration < 0.04),
        case_of_many("recent roots of four minutes have not ended", |second| {
            let watch = (second % 10 == 0).then(|| step("config", "Config/Watch", SERVER, 240_000));
            Vec::from_iter(
                watch
                    .into_iter()
                    .chain([request([query(late(second, 20, 200))])]),
            )
        })
        .cause("db", SELF_TIME)
        .and(|answer| answer.report.baseline_duration < 0.04)
        .needs("long_roots"),
        case("a consumer works in its receive span", |second| {
            let callback = receiving(step("web", "orders receive", CONSUMER, 1));
            callback.over([query(late(second, 20, 300))])
        })
        .cause("db", SELF_TIME),
        case("the query of a batch is slow", |second| {
            batch(10, late(second, 20, 300))
        })
        .cause("db", SELF_TIME),
        case("the handler of a batch is slow", |second| {
            batch(late(second, 10, 300), 20)
        })
        .cause("web", SELF_TIME),
    ]
}

fn silence() -> Vec<Case> {
    let stops_at = |end| move |second| request([send((second < end).then(|| consume(50)))]);
    let with_own_traces = |consumer: fn() -> Step| {
        move |second| {
            let own = (second < LATE).then(consumer);
            Vec::from_iter(own.into_iter().chain([request([send([])])]))
        }
    };
    let below_poll = || step("billing", "recv", CONSUMER, 1).over([consume(0)]);
    let answered = || call(server("billing", 20));
    let unanswered =
        move |second| request([late(second, answered(), step("web", "GET", CLIENT, 21))]);
    let is_silent = |answer: &Answer| kind(answer) == SILENT;
    vec![
        case("a consumer stops", stops_at(LATE)).cause("billing", SILENT),
        case_of_many(
            "a consumer with its own traces stops",
            with_own_traces(|| consume(50)),
        )
        .cause("billing", SILENT),
        case_of_many("a consumer below a poll stops", with_own_traces(below_poll))
            .cause("billing", SILENT),
        case("calls succeed at a host of another name", move |second| {
            request([late(
                second,
                answered(),
                step("web", "GET", CLIENT, 21).to("invoices"),
            )])
        })
        .first("billing")
        .and(move |answer| is_silent(answer) && answer.report.minor)
        .needs("moved_callee"),
        case("a server stops to export", unanswered).cause("billing", SILENT),
        case("the next batch is not due", |second| {
            queued((130 - second % 130) * 1000)
        })
        .and(move |answer| answer.causes().is_empty() || !is_silent(answer)),
        case("the callers stop too", move |second| {
            request(late(second, vec![send([consume(50)]), answered()], vec![]))
        })
        .unchanged(),
        case_of_many("a consumer begins to have its own traces", |second| {
            late(
                second,
                vec![queued(50)],
                vec![request([send([])]), consume(50)],
            )
        })
        .unchanged(),
        case("all jobs are now scheduled ahead", |second| {
            request([late(second, send([consume(50)]), scheduled(send([])))])
        })
        .unchanged(),
        case("a consumer stops within a given range", stops_at(520))
            .asking(Question::Halves)
            .first("billing")
            .and(is_silent),
        case("a server stops within a given range", unanswered)
            .asking(Question::Halves)
            .first("billing")
            .and(is_silent),
        case("a backlog is no silence", |second| {
            queued(late(second, 50, 100_000))
        })
        .asking(Question::Halves)
        .and(|answer| answer.causes() == ["orders"] && kind(answer) == QUEUE_TIME)
        .needs("explained_silence"),
        case("the last messages are on their way", stops_at(590))
            .asking(Question::Halves)
            .unchanged(),
    ]
}
