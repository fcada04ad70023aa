use std::path::PathBuf;

use clap::ValueEnum;

use super::families::{FAMILIES, place};
use super::*;
use crate::scenario::{Measured, Scenario, Target};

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
    assert_eq!(place("steady-process-4000"), place("steady"));
    assert_eq!(place("full-http-2"), None);
}

#[test]
fn a_run_takes_the_place_of_the_one_before() -> Result<(), Error> {
    let folder = tempfile::tempdir().map_err(Error::io("folder"))?;
    let path = folder.path().join("RESULTS.md");
    let both = [
        one(Scenario::FullHttp, "ack p99", 4.0),
        one(Scenario::Everyday, "ack p99", 12.0),
    ];
    let first = written(&path, "", &both)?;
    let expected = "# Results\n\n## Everyday load\n\n\
        | figure | everyday | full-http |\n|---|---|---|\n\
        | measured | 2026-11-27, abc, 1 run | 2026-11-27, abc, 1 run |\n\
        | machine | 2 × Intel Xeon @ 2.00GHz, 24 GiB, Linux 6.18.44 | 2 × Intel Xeon @ 2.00GHz, 24 GiB, Linux 6.18.44 |\n\
        | ack p99, ms | 12 | 4 |\n";
    assert_eq!(first, expected);
    assert_eq!(written(&path, "", &both)?, first);

    let head = first.replace("# Results\n", "# Results\n\nOne machine.\n");
    let by_hand = format!("{head}\nThe disk limits it.\n\nNothing else.\n\n## Gone\n\nOld.\n");
    fs::write(&path, by_hand).map_err(Error::io("write"))?;
    let again = [
        one(Scenario::Everyday, "small: ack p99", 8.0),
        one(Scenario::Start, "start to ready", 9.0),
    ];
    let second = written(&path, "--seconds 5", &again)?;
    assert!(
        second.starts_with("# Results\n\nOne machine.\n\n## Everyday load\n"),
        "{second}"
    );
    let rows = "| options | `--seconds 5` |  |\n| small: ack p99, ms | 8 |  |\n| ack p99, ms |  | 4 |\n\n\
        The disk limits it.\n\nNothing else.\n\n## Start\n";
    assert!(second.contains(rows), "{second}");
    assert!(!second.contains("Gone"), "{second}");
    assert_eq!(written(&path, "--seconds 5", &again)?, second);
    Ok(())
}

#[test]
fn columns_and_tables_can_be_deleted_by_hand() {
    let page = |table: &str| {
        format!("# Results\n\n## Method\n\n| by hand |\n\n## Start\n\n{table}Text.\n")
    };
    let rewritten = |table: &str| Page::read(&page(table)).text();
    assert_eq!(rewritten(""), page(""));
    assert_eq!(rewritten("| figure |\n|---|\n| measured |\n\n"), page(""));
    let ragged =
        "|figure| start |\n|---|---|---|\n| options | `a\\|b`|\n| spans in the log | |\n\n";
    let tidy = "| figure | start |\n|---|---|\n| options | `a\\|b` |\n\n";
    assert_eq!(rewritten(ragged), page(tidy));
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
fn a_command_is_told_by_what_decides_figures() {
    let deciding = |line: &str| deciding(line.split_whitespace().map(str::to_owned));
    let line =
        "--only everyday --seconds 15 --results=bench/RESULTS.md --repeat 3 --data /mnt --shards=9";
    assert_eq!(deciding(line), "--seconds 15 --shards=9");
    assert_eq!(deciding("--only"), "");
    for line in [
        "--baseline /old/vivace --shards=9",
        "--baseline=/old --shards=9",
    ] {
        assert_eq!(deciding(line), "--baseline … --shards=9");
    }
}
