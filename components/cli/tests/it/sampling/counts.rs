//! What is counted for each policy, and limits.

use serde_json::{Value, json};

use crate::sampling::support::{count, request, run, span};

const SET: &str = r#"
- {name: probes, type: drop, drop: {drop_sub_policy: [{name: p, type: ottl_condition, ottl_condition: {span: ['name == "probe"']}}]}}
- {name: failed, type: status_code, status_code: {status_codes: [ERROR]}}
- {name: unused, type: always_sample, mode: "off"}
- {name: trial, type: always_sample, mode: shadow}
- {name: floor, type: probabilistic, probabilistic: {sampling_percentage: 5}}
"#;

/// The floor keeps the first id, and none of the others.
const IDS: [u128; 3] = [
    0xb24891917b121dc54e5a3a26d18a669a,
    0x61c12c05003e181aa962740fe4ba40d5,
    0xc7eec61bbf9703c096fabb7b1ba95a54,
];

fn file() -> String {
    let spans = [
        span(IDS[0], 0, "a", true),
        span(IDS[1], 1, "a", true),
        span(IDS[1], 1, "b", false),
        span(IDS[2], 2, "a", false),
        span(4, 3, "probe", true),
    ];
    request(spans).to_string()
}

#[test]
fn matched_won_and_only() {
    let report = run(SET, &[file().as_bytes()], &["--json", "--traces"], b"").json();
    let of_policy = |policy: &Value| ["matched", "won", "only"].map(|key| count(&policy[key]));
    let counts = Vec::from_iter(report["policies"].as_array().unwrap().iter().map(of_policy));
    let expected = [
        [(1, 1), (1, 1), (1, 1)],
        [(3, 4), (2, 3), (1, 2)],
        [(0, 0), (0, 0), (0, 0)],
        [(4, 5), (0, 0), (1, 1)],
        [(4, 5), (0, 0), (0, 0)],
    ];
    assert_eq!(counts, expected);
    assert_eq!(
        (count(&report["kept"]), count(&report["dropped"])),
        ((2, 3), (2, 2))
    );
    let last = json!({"trace_id": format!("{:032x}", 4), "decision": "dropped", "policy": "probes", "probability": 0.0, "spans": 1});
    assert_eq!(report["traces"][3], last);
}

#[test]
fn an_aggregate_sees_the_spans_of_all_files() {
    let set = "{name: two, type: traceql_condition, body: {query: '{} | by(name) | count() = 2'}}";
    let file = |id: &str, names: [&str; 2]| {
        let spans = (1..).zip(names).map(|(trace, name)| {
            let mut span = span(trace, 0, name, false);
            span["spanId"] = id.repeat(16).into();
            span
        });
        request(spans).to_string()
    };
    let files = [file("1", ["a", "a"]), file("2", ["a", "b"])];
    let files = files.each_ref().map(|text| text.as_bytes());
    let report = run(set, &files, &["--json"], b"").json();
    assert_eq!(count(&report["kept"]), (1, 2));
}

#[test]
fn the_text_has_traces_policies_and_totals() {
    let output = run(SET, &[file().as_bytes()], &["--traces"], b"");
    let expected = "\
TRACE ID                          DECISION  POLICY  PROBABILITY  SPANS
b24891917b121dc54e5a3a26d18a669a  kept      failed       1.0000      1
61c12c05003e181aa962740fe4ba40d5  kept      failed       1.0000      2
c7eec61bbf9703c096fabb7b1ba95a54  dropped   floor        0.0500      1
00000000000000000000000000000004  dropped   probes       0.0000      1

POLICY  TYPE           ACTION         MATCHED    WON   ONLY
probes  drop           drop             1 (1)  1 (1)  1 (1)
failed  status_code    keep             3 (4)  2 (3)  1 (2)
unused  always_sample  off              0 (0)  0 (0)  0 (0)
trial   always_sample  keep (shadow)    4 (5)  0 (0)  1 (1)
floor   probabilistic  keep             4 (5)  0 (0)  0 (0)

TOTAL    TRACES       %  SPANS       %
read          4  100.00      5  100.00
kept          2   50.00      3   60.00
dropped       2   50.00      2   40.00
";
    assert!(
        output.out.starts_with(expected),
        "{}{}",
        output.out,
        output.err
    );
}

/// 100 traces a second for two minutes, newest first, each in a request of its own.
fn traffic() -> String {
    let mut random = fastrand::Rng::with_seed(7);
    let line = |index: u64| {
        format!(
            "{}\n",
            request([span(random.u128(1..), index / 100, "a", false)])
        )
    };
    (0..12_000).rev().map(line).collect()
}

#[test]
fn limits_follow_the_end_times() {
    let set = "[{name: some, type: always_sample, limit: {traces_per_second: 10}}]";
    let file = traffic();
    let report = run(set, &[file.as_bytes()], &["--json"], b"").json();
    assert!((1140..1260).contains(&count(&report["kept"]).0), "{report}");
    assert_eq!(
        (&report["steps"], &report["limits"][0]["limited_steps"]),
        (&json!(120), &json!(120))
    );
    let text = run(set, &[file.as_bytes()], &[], b"").out;
    assert!(
        text.contains("steps of one second of the traces' end times"),
        "{text}"
    );
}

#[test]
fn head_sampling_comes_before_the_policies() {
    let set = "head: {percentage: 25}\npolicies: [{name: floor, type: probabilistic, probabilistic: {sampling_percentage: 10}}]";
    let report = run(set, &[traffic().as_bytes()], &["--json"], b"").json();
    let by_head = count(&report["dropped_by_head"]).0;
    assert!((8800..9200).contains(&by_head), "{report}");
    assert_eq!(count(&report["policies"][0]["matched"]).0, 12_000 - by_head);
    assert!((1060..1340).contains(&count(&report["kept"]).0), "{report}");
    assert_eq!(report["policies"][0]["only"], report["kept"]);
}

#[test]
fn keep_has_its_policies_and_diversity_keeps_one_trace_of_each_shape() {
    let name = |number| {
        if number % 1000 == 999 {
            "rare"
        } else {
            "usual"
        }
    };
    let spans = (0..3000).map(|number| span(number + 1, number as u64 / 100, name(number), false));
    let file = request(spans).to_string();
    // The trace IDs are counters.
    let report = run("keep: 5%", &[file.as_bytes()], &["--json"], b"").json();
    let diversity = &report["policies"][2];
    assert_eq!(
        (&diversity["name"], count(&diversity["won"])),
        (&json!("diversity"), (2, 2))
    );
    assert!((100..200).contains(&count(&report["kept"]).0), "{report}");
}
