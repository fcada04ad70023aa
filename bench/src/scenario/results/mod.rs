//! RESULTS.md: the last run of each scenario. Targets and baselines are only on the screen and in the JSON.

mod details;
mod families;
mod page;

use std::fs::{self, File};
use std::path::Path;

use self::page::{Column, MACHINE, MEASURED, OPTIONS, Page};
use super::Error;
use super::machine::Machine;
use super::summary::{Row, Summary, number};

/// What a page begins with where there is none.
const HEAD: &str = "# Results\n";
/// Options with a value that the page tells otherwise, or that do not decide figures.
const ASIDE: [&str; 13] = [
    "--only",
    "--repeat",
    "--results",
    "--commit",
    "--data",
    "--kafka-home",
    "--collector",
    "--minio",
    "--binary",
    "--tempo",
    "--scale-keep",
    "--chdb-python",
    "--browser-python",
];

/// Puts these runs in the place of earlier ones of the same scenarios. Everything else on the page stays. Several processes may do
/// so at once. The long tables of `scale` go to a page of their own in the same folder.
///
/// # Errors
/// The file cannot be read or written.
pub fn rewrite(
    path: &Path,
    machine: &Machine,
    options: &str,
    summaries: &[Summary],
) -> Result<(), Error> {
    let locked = File::options().create(true).append(true).open(path);
    let locked = locked.map_err(Error::at(path))?;
    locked.lock().map_err(Error::at(path))?;
    let old = fs::read_to_string(path).map_err(Error::at(path))?;
    let mut page = Page::read(if old.is_empty() { HEAD } else { &old });
    for summary in summaries {
        page.put(column(machine, options, summary));
    }
    fs::write(path, page.text()).map_err(Error::at(path))?;
    let about = format!(
        "{}, {}, {}.",
        machine.date,
        machine.commit,
        hardware(machine)
    );
    let path = path.with_file_name(details::FILE);
    match details::text(&about, summaries) {
        Some(text) => fs::write(&path, text).map_err(Error::at(&path)),
        None => Ok(()),
    }
}

/// Those words of a command line that decide figures.
pub fn deciding(words: impl IntoIterator<Item = String>) -> String {
    let mut kept = Vec::new();
    let mut words = words.into_iter();
    while let Some(word) = words.next() {
        let (name, value) = match word.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (word.as_str(), None),
        };
        match (ASIDE.contains(&name), value) {
            (true, None) => drop(words.next()),
            (true, Some(_)) => {}
            // It runs beside the measured binary. Which one it is decides no figure of the page.
            (false, _) if name.ends_with("-baseline") => {
                if value.is_none() {
                    words.next();
                }
                kept.push("--baseline …".to_owned());
            }
            (false, _) => kept.push(word),
        }
    }
    kept.join(" ")
}

fn column(machine: &Machine, options: &str, summary: &Summary) -> Column {
    let times = if summary.runs == 1 { "run" } else { "runs" };
    let measured = format!(
        "{}, {}, {} {times}",
        machine.date, machine.commit, summary.runs
    );
    let mut cells = vec![
        (MEASURED.to_owned(), measured),
        (MACHINE.to_owned(), hardware(machine)),
    ];
    if !options.is_empty() {
        cells.push((OPTIONS.to_owned(), code(options)));
    }
    cells.extend(summary.rows.iter().map(|row| {
        let name = match row.unit {
            "" => row.name.clone(),
            unit => format!("{}, {unit}", row.name),
        };
        (name, figure(row))
    }));
    Column {
        name: summary.scenario.clone(),
        cells,
    }
}

fn hardware(machine: &Machine) -> String {
    let mut cpu = machine.cpu.clone();
    for word in ["(R)", "(TM)", " Processor", " CPU"] {
        cpu = cpu.replace(word, "");
    }
    let kernel = machine.kernel.split('-').next().unwrap_or_default();
    let (cpus, memory) = (machine.cpus, machine.memory_gib);
    format!("{cpus} × {cpu}, {memory:.0} GiB, Linux {kernel}")
}

/// The median, and the lowest and highest run.
fn figure(row: &Row) -> String {
    let (median, low, high) = (number(row.median), number(row.low), number(row.high));
    match low == high {
        true => median,
        false => format!("{median} ({low}–{high})"),
    }
}

/// Bars are columns in tables, even in code.
fn code(text: &str) -> String {
    format!("`{}`", text.replace('|', "\\|"))
}

#[cfg(test)]
pub(super) mod tests;
