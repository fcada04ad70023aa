use std::path::PathBuf;

use clap::ValueEnum;

use super::families::{FAMILIES, place};
use super::*;
use crate::scenario::{Measured, Scenario, TableRow, Target};

/// Bytes of RESULTS.md at most: it is one page.
const PAGE: usize = 28_000;

fn one(scenario: Scenario, name: &str, value: f64) -> Summary {
    let measured = Measured::new(name, "ms", value).target(Some(Target::AtMost(10.0)));
    Summary::new(scenario, &[vec![measured]])
}

fn machine() -> Machine {
    Machine {
        cpu: "Intel(R) Xeon(R) Processor @ 2.00GHz".into(),
        cpus: 2,
        memory_gib: 23.5,
        kernel: "6.18.44-generic".into(),
        commit: "abc".into(),
        date: "2026-11-27".into(),
        load_before: "0.10".into(),
    }
}

fn written(path: &Path, options: &str, summaries: &[Summary]) -> Result<String, Error> {
    rewrite(path, &machine(), options, summaries)?;
    fs::read_to_string(path).map_err(Error::io("read"))
}

/// RESULTS.md and SCALE.md with only these runs.
pub fn page_with(summaries: &[Summary]) -> (String, String) {
    let folder = tempfile::tempdir().expect("a folder");
    let page = written(&folder.path().join("RESULTS.md"), "", summaries).expect("the page");
    let details = fs::read_to_string(folder.path().join(details::FILE));
    (page, details.expect("the details"))
}

#[test]
fn concurrent_runs_keep_each_others_columns() -> Result<(), Error> {
    let folder = tempfile::tempdir().map_err(Error::io("folder"))?;
    let path = &folder.path().join("RESULTS.md");
    let all = Scenario::value_variants();
    std::thread::scope(|scope| {
        for scenario in all {
            scope.spawn(move || written(path, "", &[one(*scenario, "x", 1.0)]).expect("a page"));
        }
    });
    let page = written(path, "", &[])?;
    assert_eq!(page.matches("abc, 1 run").count(), all.len(), "{page}");
    Ok(())
}

#[test]
fn the_page_is_short_and_as_the_writer_leaves_it() -> Result<(), Error> {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("RESULTS.md");
    let text = fs::read_to_string(path).map_err(Error::io("RESULTS.md"))?;
    assert!(text.len() <= PAGE, "{} bytes", text.len());
    // Unknown sections, scenarios and figures would be gone.
    assert_eq!(Page::read(&text).text(), text);
    Ok(())
}

#[test]
fn every_scenario_has_one_place() {
    for scenario in Scenario::value_variants() {
        let families = FAMILIES.iter();
        let of = families.filter(|family| family.scenarios.contains(scenario));
        assert_eq!(of.count(), 1, "{}", scenario.name());
    }
    assert_eq!(place("queries-600000-3"), place("queries"));
    assert_eq!(place("rate-http-2"), None);
}

#[test]
fn a_run_takes_the_place_of_the_one_before() -> Result<(), Error> {
    let folder = tempfile::tempdir().map_err(Error::io("folder"))?;
    let path = folder.path().join("RESULTS.md");
    let both = [
        one(Scenario::FullHttp, "ack p99", 4.0),
        one(Scenario::RateHttp, "ack p99", 12.0),
    ];
    let first = written(&path, "", &both)?;
    let expected = "# Results\n\n## Ingest\n\n\
        | figure | rate-http | full-http |\n|---|---|---|\n\
        | measured | 2026-11-27, abc, 1 run | 2026-11-27, abc, 1 run |\n\
        | machine | 2 × Intel Xeon @ 2.00GHz, 24 GiB, Linux 6.18.44 | 2 × Intel Xeon @ 2.00GHz, 24 GiB, Linux 6.18.44 |\n\
        | load average before | 0.10 | 0.10 |\n\
        | ack p99, ms | 12 | 4 |\n";
    assert_eq!(first, expected);
    assert_eq!(written(&path, "", &both)?, first);

    let head = first.replace("# Results\n", "# Results\n\nOne machine.\n");
    let by_hand = format!("{head}\nThe disk limits it.\n\nNothing else.\n\n## Gone\n\nOld.\n");
    fs::write(&path, by_hand).map_err(Error::io("write"))?;
    let again = [
        one(Scenario::RateHttp, "ack p50", 8.0),
        one(Scenario::Start, "start to ready", 9.0),
    ];
    let second = written(&path, "--seconds 5", &again)?;
    assert!(
        second.starts_with("# Results\n\nOne machine.\n\n## Ingest\n"),
        "{second}"
    );
    let rows = "| options | `--seconds 5` |  |\n| ack p50, ms | 8 |  |\n| ack p99, ms |  | 4 |\n\n\
        The disk limits it.\n\nNothing else.\n\n## Start\n";
    assert!(second.contains(rows), "{second}");
    assert!(!second.contains("Gone"), "{second}");
    assert_eq!(written(&path, "--seconds 5", &again)?, second);
    Ok(())
}

#[test]
fn the_main_figures_follow_the_runs() -> Result<(), Error> {
    let folder = tempfile::tempdir().map_err(Error::io("folder"))?;
    let path = folder.path().join("RESULTS.md");
    let head = "# Results\n\n## Current figures\n\n| old | 1 |\n\n## Method\n\n| by hand |\n";
    fs::write(&path, head).map_err(Error::io("write"))?;
    for value in [3.0, 4.0] {
        let run = one(Scenario::Steady, "ack p99", value).named("steady-process-50000");
        let text = written(&path, "", &[run])?;
        let expected = format!(
            "# Results\n\n## Current figures\n\n| figure | value | measured |\n|---|---|---|\n\
             | There: acknowledgement p99, ms | {value} | 2026-11-27, abc, 1 run |\n\n\
             ## Method\n\n| by hand |\n\n## Steady state\n"
        );
        assert!(text.starts_with(&expected), "{text}");
    }
    Ok(())
}

#[test]
fn figures_stand_in_the_order_of_their_family() -> Result<(), Error> {
    let folder = tempfile::tempdir().map_err(Error::io("folder"))?;
    let path = folder.path().join("RESULTS.md");
    let run = |value: f64| {
        vec![
            Measured::new("1 shard: peak RSS", "MiB", value),
            Measured::new("1 shard: CPU", "us/span", 2.0),
            Measured::new("2 shards: CPU", "us/span", value),
            Measured::new("not on the page", "", 1.0),
            Measured::new("2 shards, limited by side: ceiling", "spans/s", value)
                .target(Some(Target::AtLeast(1.8))),
        ]
    };
    let runs = [run(1.0), run(1.9), run(3.0)];
    let text = written(&path, "", &[Summary::new(Scenario::Cores, &runs)])?;
    let expected = "| 1 shard: CPU, us/span | 2 |\n\
        | 2 shards: CPU, us/span | 1.90 (1–3) |\n\
        | 1 shard: peak RSS, MiB | 1.90 (1–3) |\n\
        | 2 shards, limited by side: ceiling, spans/s | 1.90 (1–3) |\n";
    assert!(text.ends_with(expected), "{text}");
    assert_eq!(Page::read(&text).text(), text);
    Ok(())
}

#[test]
fn queries_are_named_by_their_text() -> Result<(), Error> {
    let folder = tempfile::tempdir().map_err(Error::io("folder"))?;
    let path = folder.path().join("RESULTS.md");
    let table = Table {
        columns: vec!["query", "p50 ms", "cold ms", "text"],
        rows: vec![TableRow {
            name: "rate".into(),
            values: vec![Some(1.5), None],
            note: "{} | rate() ".into(),
        }],
    };
    let summary = Summary::new(Scenario::Queries, &[vec![]]).with_table(table);
    let both = [
        summary.clone().named("queries-3-1"),
        summary.named("queries-3-2"),
    ];
    let text = written(&path, "", &both)?;
    assert!(
        text.contains("| figure | queries-3-1 | queries-3-2 |\n"),
        "{text}"
    );
    assert!(
        text.ends_with("| `{} \\| rate()`, p50 ms | 1.50 | 1.50 |\n"),
        "{text}"
    );
    assert_eq!(written(&path, "", &both)?, text);
    Ok(())
}

#[test]
fn a_command_is_told_by_what_decides_figures() {
    let deciding = |line: &str| deciding(line.split_whitespace().map(str::to_owned));
    let line =
        "--only fair --seconds 15 --results=bench/RESULTS.md --repeat 3 --data /mnt --rate=9";
    assert_eq!(deciding(line), "--seconds 15 --rate=9");
    assert_eq!(deciding("--only"), "");
    for line in [
        "--baseline /old/vivace --rate=9",
        "--baseline=/old --rate=9",
    ] {
        assert_eq!(deciding(line), "--baseline … --rate=9");
    }
}
