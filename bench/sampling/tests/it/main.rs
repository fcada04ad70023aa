//! Short runs with fixed seeds. The full run is in README.md.

use clap::Parser as _;
use vivace_sampling_bench::{
    Arguments, Results, TrialArguments, is_error_target, is_latency_target, run, run_trials,
};

fn results(flags: &str) -> Results {
    let flags = format!("sampling-quality --huge-every 10000 {flags}");
    run(&Arguments::parse_from(flags.split(' '))).unwrap()
}

#[test]
fn keeping_everything_scores_no_error() {
    let results =
        results("--rate 2 --warm-up 0 --hours 1 --partitions 2 --keep 100 --only uniform");
    let quality = &results.variants[0].quality;
    assert!(quality.traces.all > 6000, "{results}");
    let shares = [
        quality.traces,
        quality.spans,
        quality.errors,
        quality.shapes,
    ];
    for share in shares
        .into_iter()
        .chain([quality.quota, quality.p95, quality.complete])
    {
        assert!(share.all > 0 && share.hits == share.all, "{results}");
    }
    assert_eq!(quality.counts.spread, 0.0);
}

#[test]
fn the_default_policies_find_faults_and_keep_rare_shapes() {
    let results = results(
        "--seed 3 --rate 40 --warm-up 1 --hours 1 --partitions 2 --processes 2 --keep 15 --only adaptive --control",
    );
    let (quality, detection) = (&results.variants[0].quality, &results.variants[0].detection);
    let report = format!("{results}\n{}", results.details().join("\n"));
    assert!((0.14..0.16).contains(&quality.traces.ratio()), "{report}");
    let found = [is_latency_target, is_error_target].map(|kinds| detection.in_time(kinds));
    assert!(found[0].all >= 5 && found[1].all >= 1, "{report}");
    assert!(
        found[0].hits + found[1].hits + 1 >= found[0].all + found[1].all,
        "{report}"
    );
    assert!(detection.false_episodes.is_empty(), "{report}");
    assert!(quality.errors.ratio() >= 0.999, "{report}");
    assert!(quality.shapes.ratio() >= 0.99, "{report}");
    assert!(quality.complete.ratio() >= 0.995, "{report}");
    let bias = results.variants[0].controlled_bias.unwrap();
    assert!(
        bias.mean.abs() + 2.0 * bias.standard_error < 0.005,
        "{report}"
    );
    assert!(
        quality.counts.bias.abs() <= 4.0 * quality.counts.standard_error,
        "{report}"
    );
}

#[test]
fn each_planted_fault_gives_one_incident_that_names_its_service() {
    let flags = "sampling-incidents --single 2 --double 1 --rate 25 --wander 0";
    let trials = run_trials(&TrialArguments::parse_from(flags.split(' '))).unwrap();
    assert!(trials.0.iter().all(|one| one.is_right()), "{trials}");
    let episodes: usize = trials.0.iter().map(|one| one.episodes).sum();
    assert!(episodes >= 8, "{trials}");
    let false_causes = trials.0.iter().flat_map(|one| &one.false_causes);
    assert!(false_causes.flatten().count() <= 1, "{trials}");
}
