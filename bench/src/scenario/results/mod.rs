//! RESULTS.md: one page with the last run of each scenario.

mod families;
mod page;

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use self::page::{Column, LOAD, MACHINE, MEASURED, OPTIONS, Page};
use super::Error;
use super::machine::Machine;
use super::summary::{Row, Summary, Table, Target, number};

/// What a page begins with where there is none.
const HEAD: &str = "# Results\n";
/// Options with a value that the page tells otherwise, or that do not decide figures.
const ASIDE: [&str; 8] = [
    "--only",
    "--repeat",
    "--results",
    "--commit",
    "--data",
    "--moto-python",
    "--kafka-home",
    "--collector",
];

/// Puts these runs in the place of earlier ones of the same scenarios. Everything else on the page stays.
///
/// # Errors
/// The file cannot be read or written.
pub fn rewrite(
    path: &Path,
    machine: &Machine,
    options: &str,
    summaries: &[Summary],
) -> Result<(), Error> {
    let old = match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => HEAD.to_owned(),
        other => other.map_err(Error::io(path.display().to_string()))?,
    };
    let mut page = Page::read(&old);
    for summary in summaries {
        page.put(column(machine, options, summary));
    }
    fs::write(path, page.text()).map_err(Error::io(path.display().to_string()))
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
        (LOAD.to_owned(), machine.load_before.clone()),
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
    cells.extend(summary.table.iter().flat_map(wide));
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

/// The median, the lowest and highest run, and how the median stands to its target.
fn figure(row: &Row) -> String {
    let (low, high) = (number(row.low), number(row.high));
    let mut text = number(row.median);
    if low != high {
        text.push_str(&format!(" ({low}–{high})"));
    }
    let (Some(target), Some(reached)) = (row.target, row.reached()) else {
        return text;
    };
    let (sign, wanted) = match (target, reached) {
        (Target::AtMost(most), true) => ("≤", most),
        (Target::AtMost(most), false) => (">", most),
        (Target::AtLeast(least), true) => ("≥", least),
        (Target::AtLeast(least), false) => ("<", least),
    };
    let text = format!("{text} {sign} {}", number(wanted));
    if reached { text } else { format!("**{text}**") }
}

/// Figures of a table, each named after its line and its column. A line is known by its note, if it has one.
fn wide(table: &Table) -> impl Iterator<Item = (String, String)> {
    table.rows.iter().flat_map(|row| {
        let name = match row.note.trim_end() {
            "" => row.name.clone(),
            note => code(note),
        };
        let values = table.columns.iter().skip(1).zip(&row.values);
        values.filter_map(move |(column, value)| {
            Some((format!("{name}, {column}"), number((*value)?)))
        })
    })
}

/// Bars are columns in tables, even in code.
fn code(text: &str) -> String {
    format!("`{}`", text.replace('|', "\\|"))
}

#[cfg(test)]
mod tests;
