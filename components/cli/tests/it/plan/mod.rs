//! The command, from its arguments to what it prints and writes.

use serde_json::Value;

/// The exit code, and what was printed.
fn run(line: &str) -> (u8, String) {
    let arguments: Vec<_> = line.split_whitespace().map(str::to_owned).collect();
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let code = vivace_cli::plan::run(&arguments, &mut out, &mut err);
    (code, String::from_utf8([out, err].concat()).unwrap())
}

fn plan(line: &str) -> Value {
    let (code, text) = run(&format!("{line} --json"));
    assert_eq!(code, 0, "{line}: {text}");
    // A warning may follow.
    serde_json::from_str(text.lines().next().unwrap()).unwrap()
}

fn of(plan: &Value, target: &str, key: &str) -> u64 {
    let mut components = plan["components"].as_array().unwrap().iter();
    let found = components.find(|one| one["target"] == target);
    found.map_or(0, |one| one[key].as_u64().unwrap())
}

fn cpus(plan: &Value, target: &str) -> u64 {
    of(plan, target, "replicas") * of(plan, target, "cpus")
}

#[test]
fn a_million_spans_are_sized_by_the_measured_costs() {
    let plan = plan("--spans-per-second 1M --retention 2w --headroom 0");
    let kafka = &plan["kafka"];
    assert_eq!(
        [
            &kafka["partitions"],
            &kafka["bytes_per_second"],
            &kafka["cpus"]
        ],
        [19, 360_154_412, 4]
    );
    assert_eq!(
        plan["bucket_bytes"].as_u64().unwrap() / 1_000_000_000_000,
        114
    );
    let live =
        ["replicas", "cpus", "memory_gib", "disk_gib"].map(|key| of(&plan, "live-store", key));
    assert_eq!(live, [38, 2, 3, 27]);
    assert_eq!(
        (cpus(&plan, "distributor"), cpus(&plan, "compactor")),
        (6, 1)
    );
    let builder = ["replicas", "cpus", "memory_gib"].map(|key| of(&plan, "block-builder", key));
    assert_eq!(builder, [19, 2, 3]);
    assert_eq!(cpus(&plan, "sampler"), 0);
}

#[test]
fn a_large_tenant_needs_larger_builders_and_small_tenants_need_compactors() {
    for (tenants, all, builder_gib, compacting) in [(1, 70, 5, 1), (50, 71, 2, 18)] {
        let plan = plan(&format!("--spans-per-second 1M --tenants {tenants}"));
        let components = plan["components"].as_array().unwrap().iter();
        let processes: u64 = components
            .map(|one| one["replicas"].as_u64().unwrap())
            .sum();
        assert_eq!((processes, &plan["kafka"]["partitions"]), (all, &19.into()));
        assert_eq!(of(&plan, "block-builder", "memory_gib"), builder_gib);
        assert_eq!(cpus(&plan, "compactor"), compacting);
    }
}

#[test]
fn every_process_fits_on_the_given_machines_and_they_hold_all() {
    assert!(plan("--spans-per-second 1M")["machines"].is_null());
    for (cpus, gib, keep) in [(48, 192, 100), (16, 64, 100), (4, 8, 100), (1, 4, 10)] {
        let size = format!("--machine-cpus {cpus} --machine-memory {gib}Gi");
        let plan = plan(&format!("--spans-per-second 1M --keep {keep}% {size}"));
        let machines = plan["machines"].as_u64().unwrap();
        for (key, most) in [("cpus", cpus), ("memory_gib", gib)] {
            let mut all = 0;
            for one in plan["components"].as_array().unwrap() {
                assert!(one[key].as_u64().unwrap() <= most, "{size}: {one}");
                all += one[key].as_u64().unwrap() * one["replicas"].as_u64().unwrap();
            }
            assert!(all <= machines * most, "{size}: {machines}");
        }
        assert!(cpus < 48 || machines == 4, "{machines}");
    }
    let three = plan("--spans-per-second 20k --mode scalable --machine-cpus 7500m");
    assert_eq!(three["machines"], 3);
}

#[test]
fn one_process_costs_what_was_measured_for_its_requests() {
    for (spans, expected) in [(2000, 24), (500, 24), (100, 34), (10, 83)] {
        let line = "--spans-per-second 1e6 --mode single --headroom 0 --queries-per-second 0";
        let plan = plan(&format!("{line} --spans-per-request {spans}"));
        assert_eq!(cpus(&plan, "all"), expected, "{spans}");
    }
    let measured = plan(
        "--spans-per-second 1M --mode single --headroom 0 --queries-per-second 0 --span-bytes 408",
    );
    assert_eq!(cpus(&measured, "all"), 18);
    let warns = |rate| {
        run(&format!(
            "--mode single --queries-per-second 0 --spans-per-second {rate}"
        ))
        .1
        .contains("Warning")
    };
    assert!(warns("200k") && !warns("50k"));
    let local = plan("--spans-per-second 50k");
    let remote = plan("--spans-per-second 50k --object-store");
    assert!(local["kafka"].is_null());
    assert!(of(&local, "all", "disk_gib") << 30 > local["bucket_bytes"].as_u64().unwrap());
    assert_eq!(
        (of(&remote, "all", "disk_gib"), &remote["ingest_log_gib"]),
        (93, &61.into())
    );
}

#[test]
fn three_processes_take_twenty_thousand_spans_in_two_gib_each() {
    let line = "--mode scalable-single-binary --spans-per-second";
    let size = |plan: &Value| {
        ["replicas", "cpus", "memory_gib"].map(|key| of(plan, "scalable-single-binary", key))
    };
    let plain = plan(&format!("{line} 20k"));
    assert_eq!(size(&plain), [3, 2, 2]);
    assert_eq!(plain["kafka"]["partitions"], 1);
    let values = run(&format!("{line} 20k --values -")).1;
    let part = "mode: scalable-single-binary\ntempo:\n  resources:\n    requests: {cpu: 2, memory: 2Gi}\n    limits: {cpu: 2, memory: 2Gi}\npersistence:\n  size: 10Gi\noverrides:";
    assert!(values.contains(part), "{values}");

    assert_eq!(size(&plan(&format!("{line} 125k"))), [3, 8, 6]);
    let warns = |rate| run(&format!("{line} {rate}")).1.contains("Warning");
    assert!(warns("125k") && !warns("20k"));
    assert!(warns("125k --json") && warns("125k --values -"));

    // What is stored has to fit into one partition.
    let (code, text) = run(&format!("{line} 200k"));
    assert!(code == 2 && text.contains("--mode distributed"), "{text}");
    let [_, cpus, memory] = size(&plan(&format!("{line} 600k --keep 5%")));
    assert!(cpus > 2 && memory > 2, "{cpus} {memory}");
}

#[test]
fn sampling_shrinks_what_is_stored_and_not_what_is_received() {
    let (all, tenth) = (
        plan("--spans-per-second 1M"),
        plan("--spans-per-second 1M --keep 10%"),
    );
    assert!(cpus(&tenth, "sampler-gateway") >= cpus(&all, "distributor"));
    assert_eq!(tenth["kafka"]["partitions"], 2);
    assert_eq!(tenth["rate_limit_bytes"], all["rate_limit_bytes"]);
    let partitions = tenth["kafka"]["adaptive_partitions"].as_u64().unwrap();
    assert!(partitions >= 8 && partitions.is_multiple_of(cpus(&tenth, "sampler")));
}

#[test]
fn requests_grow_with_tenants_and_have_a_price() {
    assert!(plan("--spans-per-second 1k")["requests_per_day"].is_null());
    let requests = |line: &str| {
        let plan = plan(&format!("--spans-per-second 1k {line}"));
        let of = |key: &str| plan["requests_per_day"][key].as_f64().unwrap();
        let dollars = (of("put") + of("list")) * 5e-6 + of("get") * 4e-7;
        assert!((of("dollars") - dollars).abs() < 0.01, "{line}");
        of("put")
    };
    assert!(requests("--object-store") > 0.0);
    // 288 sections a day, each with a block for each tenant.
    let blocks = 288.0 * 50.0;
    let writes = requests("--mode cluster --tenants 50") / blocks;
    assert!((5.0..10.0).contains(&writes), "{writes}");
    assert!(requests("--mode cluster") < blocks);
    let text = run("--spans-per-second 1M --tenants 50").1;
    assert!(text.contains(" LIST and ") && text.contains("--tenants 50"));
}

#[test]
fn values_are_written() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("values.yaml");
    let line = "--spans-per-second 1M --retention 30d --values";
    assert_eq!(run(&format!("{line} {}", file.display())).0, 0);
    let values = std::fs::read_to_string(&file).unwrap();
    assert_eq!(values, run(&format!("{line} -")).1);
    for part in [
        "retention: 720h\n",
        "liveStore:\n  replicas: 19\n",
        "blockBuilder:\n  resources:",
        "sampler:\n  enabled: false",
    ] {
        assert!(values.contains(part), "{part}: {values}");
    }
    let (code, text) = run(&format!("{line} {}", file.join("below").display()));
    assert!(code == 1 && text.contains("failed to write"), "{text}");
}

#[test]
fn values_name_their_mode_and_only_a_retention_that_was_given() {
    for (rate, mode) in [("5k", "monolithic"), ("1M", "distributed")] {
        let values = run(&format!("--spans-per-second {rate} --values -")).1;
        assert!(values.contains(&format!("\nmode: {mode}\n")), "{values}");
        assert!(!values.contains("  retention:"), "{values}");
        assert_eq!(
            values.contains("max_traces_per_user"),
            mode == "distributed"
        );
        let text = run(&format!("--spans-per-second {rate}")).1;
        assert_eq!(
            text.contains("max_traces_per_user: "),
            mode == "distributed"
        );
        assert_eq!(values.contains("\ntempo:\n"), mode == "monolithic");
    }
}

#[test]
fn what_cannot_be_planned_says_why() {
    for (line, words) in [
        ("", "--spans-per-second"),
        ("--spans-per-second 0", "at least 1"),
        ("--spans-per-second -5", "such as 50000"),
        ("--spans-per-second 1k --retention 14", "with a unit"),
        ("--spans-per-second 1k --keep 10", "such as 25%"),
        ("--spans-per-second 1e9", "several clusters"),
        ("--spans-per-second 1e8 --mode single", "--mode distributed"),
        ("--spans-per-second 1k --machine-memory 64", "with a unit"),
        (
            "--spans-per-second 1M --machine-memory 1GiB",
            "needs 1 CPU and 2 GiB",
        ),
    ] {
        let (code, text) = run(line);
        assert!(code == 2 && text.contains(words), "{line}: {text}");
    }
}

#[test]
fn any_input_gives_a_plan_or_an_error() {
    let mut random = fastrand::Rng::with_seed(1);
    let numbers = ["1", "1.5", "7", "50k", "1e6", "1e12"];
    let flags: [(&str, &[&str]); 12] = [
        ("machine-cpus", &["1", "64", "4096", "4096"]),
        ("machine-memory", &["4GiB", "1TiB", "1000TiB", "1000TiB"]),
        ("tenants", &numbers),
        ("spans-per-second", &numbers),
        ("span-bytes", &numbers),
        ("spans-per-request", &numbers),
        ("spans-per-trace", &numbers),
        ("queries-per-second", &["0", "1e-300", "1", "1e12"]),
        ("retention", &["1h", "100y", "9999999999999999999w"]),
        ("keep", &["1e-300", "1%", "1"]),
        ("headroom", &["0", "1000%"]),
        ("mode", &["auto", "single", "scalable", "cluster"]),
    ];
    let mut plans = 0;
    for _ in 0..2000 {
        let words = flags
            .map(|(flag, values)| format!("--{flag} {}", values[random.usize(..values.len())]));
        let (code, text) = run(&words.join(" "));
        assert!(
            matches!(code, 0 | 2) && !text.contains("NaN"),
            "{words:?}: {text}"
        );
        plans += usize::from(code == 0);
    }
    assert!(plans > 200, "{plans}");
}

#[test]
fn a_fraction_is_echoed_as_a_percentage() {
    let (code, text) = run("--spans-per-second 1k --keep 0.1");
    assert!(code == 0 && text.contains("--keep 10%"), "{text}");
}
