//! How much randomized tests try. `./test.sh all` and `cargo test` use the defaults. `./test.sh` is a *reduced run*: a tenth as
//! many inputs, from other seeds. The soak runs the defaults again and again with new seeds.

use std::fmt::Debug;
use std::ops::{Div, Range};
use std::panic::{AssertUnwindSafe, Location, catch_unwind, resume_unwind};
use std::str::FromStr;

use crate::Result;
use crate::report::{append, current_test};

/// Names the file to which tests append their binary, their name and how many seeds they take. The soak repeats those tests.
const REPORT: &str = "VIVACE_TEST_SEEDS";
/// Makes a run reduced, and names the file to which the affected tests append their name. `./test.sh rest` runs those in full.
const REDUCED: &str = "VIVACE_TEST_REDUCED";
/// What a reduced run divides the number of seeds and inputs by.
const REDUCTION: u8 = 10;
/// The first seed of a reduced run. It is above all default seeds, so that CI runs no test twice with the same one.
const FIRST_REDUCED_SEED: u64 = 120_000;

/// Whether this is a reduced run. If so, the test is reported as not having run in full.
fn reduces_this_test() -> bool {
    append(REDUCED, &current_test())
}

/// Panics on anything but a number, so that a typo does not turn a long run into a short one.
fn number<T: FromStr<Err: Debug>>(variable: &str) -> Option<T> {
    let text = std::env::var(variable).ok()?;
    match text.parse() {
        Ok(number) => Some(number),
        Err(error) => panic!("{variable}={text} is not a valid number: {error:?}"),
    }
}

/// How many random inputs a test tries: `VIVACE_FUZZ_ITERATIONS`, else `default`, or fewer in a reduced run.
pub fn fuzz_iterations<T>(default: T) -> T
where
    T: FromStr<Err: Debug> + From<u8> + Div<Output = T> + Ord,
{
    number("VIVACE_FUZZ_ITERATIONS").unwrap_or_else(|| match reduces_this_test() {
        true => (default / REDUCTION.into()).max(1.into()),
        false => default,
    })
}

/// The one seed to replay: `VIVACE_SIM_SEED`.
pub fn replayed_seed() -> Option<u64> {
    number("VIVACE_SIM_SEED")
}

/// The seeds of a simulation: the replayed one, or else `VIVACE_SIM_SEEDS` (or `default`) of them from `VIVACE_SIM_FIRST` (or 0) on.
///
/// # Panics
/// Unless the caller is in the test's top-level module, by which the soak finds the test.
#[track_caller]
pub fn seeds(default: u64) -> Range<u64> {
    let seeds = range(default);
    report(seeds.end - seeds.start);
    seeds
}

/// The seed of a test that draws all its inputs from one generator: the replayed one, or else `default` plus `VIVACE_SIM_FIRST`.
/// Panics as [`seeds`] does.
#[track_caller]
pub fn fuzz_seed(default: u64) -> u64 {
    report(1);
    let first = number("VIVACE_SIM_FIRST").or(reduces_this_test().then_some(FIRST_REDUCED_SEED));
    replayed_seed().unwrap_or(default.wrapping_add(first.unwrap_or(0)))
}

/// Whether the environment has chosen the seeds. They need not reach every case that the default ones are asserted to reach.
pub fn has_other_seeds() -> bool {
    ["VIVACE_SIM_SEED", "VIVACE_SIM_SEEDS", "VIVACE_SIM_FIRST"]
        .iter()
        .any(|name| std::env::var_os(name).is_some())
        || reduces_this_test()
}

fn range(default: u64) -> Range<u64> {
    if let Some(seed) = replayed_seed() {
        return seed..seed + 1;
    }
    let (first, count) = match default > 1 && reduces_this_test() {
        true => (FIRST_REDUCED_SEED, default.div_ceil(REDUCTION.into())),
        false => (0, default),
    };
    let first = number("VIVACE_SIM_FIRST").unwrap_or(first);
    first..first + number("VIVACE_SIM_SEEDS").unwrap_or(count)
}

/// The [`seeds`] of one of `parts` tests that share them. Each test gets the same number, rounded up, and a replayed seed.
#[track_caller]
pub fn seeds_of_part(default: u64, part: u64, parts: u64) -> Vec<u64> {
    let seeds = match replayed_seed() {
        Some(seed) => vec![seed],
        None => share(range(default), part, parts),
    };
    report(seeds.len() as u64);
    seeds
}

#[track_caller]
fn report(count: u64) {
    let variable = |name| std::env::var(name).ok();
    let Some((binary, test)) = variable("NEXTEST_BINARY_ID").zip(variable("NEXTEST_TEST_NAME"))
    else {
        return;
    };
    let file = Location::caller().file();
    assert!(
        is_in_module_of(&test, file),
        "the soak would not find {test}: it takes its seeds in {file}. Take them in the test's top-level module, and pass them on"
    );
    append(REPORT, &format!("{binary} {test} {count}"));
}

/// Whether the test is in the top-level module that the file belongs to. `tests_in` of .ci/soak.sh relies on it.
fn is_in_module_of(test: &str, file: &str) -> bool {
    let mut path = file.trim_end_matches(".rs").split('/');
    let module = match path.find(|name| matches!(*name, "src" | "tests")) {
        Some("tests") => path.nth(1),
        _ => path.next(),
    };
    matches!(module, Some("lib" | "main")) || module == test.split("::").next()
}

fn share(seeds: Range<u64>, part: u64, parts: u64) -> Vec<u64> {
    let rounds = seeds.start / parts..seeds.end.div_ceil(parts);
    rounds.map(|round| round * parts + part).collect()
}

/// Runs a simulation for each seed. The first error or panic ends the loop and says how to replay it.
pub fn for_each_seed(
    seeds: impl IntoIterator<Item = u64>,
    mut run: impl FnMut(u64) -> Result,
) -> Result {
    for seed in seeds {
        match catch_unwind(AssertUnwindSafe(|| run(seed))) {
            Ok(outcome) => outcome.map_err(|error| format!("VIVACE_SIM_SEED={seed}: {error}"))?,
            Err(panic) => {
                eprintln!("VIVACE_SIM_SEED={seed} replays this failure");
                resume_unwind(panic);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::child;

    #[test]
    fn a_reduced_run_has_fewer_and_other_seeds_and_reports_the_test() -> Result {
        let Some(file) = child::argument() else {
            let file = tempfile::NamedTempFile::new()?;
            let mut command = child::command_without_environment(file.path())?;
            return child::run(command.env(REDUCED, file.path()));
        };
        assert_eq!(range(1), 0..1);
        assert_eq!(std::fs::read_to_string(&file)?, "");
        assert_eq!(range(25), 120_000..120_003);
        assert_eq!([fuzz_iterations(500), fuzz_iterations(5)], [50, 1]);
        assert!(has_other_seeds());
        let line = current_test() + "\n";
        assert_eq!(std::fs::read_to_string(&file)?, line.repeat(4));
        Ok(())
    }

    #[test]
    fn parts_cover_all_seeds_once() {
        let mut all: Vec<u64> = (0..4).flat_map(|part| share(8..18, part, 4)).collect();
        all.sort_unstable();
        assert_eq!(all, (8..20).collect::<Vec<_>>());
    }

    #[test]
    fn a_test_is_found_by_its_top_level_module() {
        for (test, file, is_found) in [
            ("crashes::any", "a/tests/sim/crashes.rs", true),
            ("crashes::any", "a/tests/it/crashes/world.rs", true),
            ("disk::sim::tests::any", "a/src/disk/sim/tests.rs", true),
            ("tests::any", "a/src/tests.rs", true),
            ("tests::any", "a/src/lib.rs", true),
            ("crashes::any", "a/tests/it/support.rs", false),
            ("crashes_too::any", "a/tests/it/crashes.rs", false),
        ] {
            assert_eq!(is_in_module_of(test, file), is_found, "{test} in {file}");
        }
    }

    #[test]
    fn an_error_names_its_seed() {
        // Fixed seeds: the message names one.
        let outcome = for_each_seed(0..9, |seed| match seed {
            3.. => Err("lost".into()),
            _ => Ok(()),
        });
        assert_eq!(outcome.unwrap_err().to_string(), "VIVACE_SIM_SEED=3: lost");
    }
}
