//! The page as it is written: the part for users, then for each family a table and the text below it.

use super::families::{FAMILIES, Family, place};

/// Lines of every table, above the figures.
pub const MEASURED: &str = "measured";
pub const MACHINE: &str = "machine";
pub const OPTIONS: &str = "options";
const ABOUT: [&str; 3] = [MEASURED, MACHINE, OPTIONS];

/// The last run of a scenario.
pub struct Column {
    pub name: String,
    /// Names of figures and what came out.
    pub cells: Vec<(String, String)>,
}

/// One for each family.
#[derive(Default)]
struct Section {
    columns: Vec<Column>,
    text: String,
}

/// RESULTS.md. Sections, columns and figures that no family knows are not taken over.
pub struct Page {
    head: String,
    sections: Vec<Section>,
}

impl Page {
    pub fn read(text: &str) -> Self {
        let start = |family: &Family| text.find(&format!("\n## {}\n", family.title));
        let first = FAMILIES.iter().filter_map(start).min();
        let (head, rest) = text.split_at(first.unwrap_or(text.len()));
        let parts: Vec<&str> = rest.split("\n## ").collect();
        let sections = FAMILIES.iter().map(|family| {
            let mut parts = parts.iter();
            let part = parts.find_map(|part| part.strip_prefix(family.title)?.strip_prefix('\n'));
            part.map_or_else(Section::default, Section::read)
        });
        Self {
            head: head.trim_end().to_owned(),
            sections: sections.collect(),
        }
    }

    /// In the place of the run before.
    pub fn put(&mut self, column: Column) {
        let section = place(&column.name).and_then(|(at, _)| self.sections.get_mut(at));
        let Some(Section { columns, .. }) = section else {
            return;
        };
        match columns.iter_mut().find(|old| old.name == column.name) {
            Some(old) => *old = column,
            None => columns.push(column),
        }
        columns.sort_by_key(|column| place(&column.name));
    }

    pub fn text(&self) -> String {
        let mut text = format!("{}\n", self.head);
        for (family, section) in FAMILIES.iter().zip(&self.sections) {
            if section.columns.is_empty() && section.text.is_empty() {
                continue;
            }
            text.push_str(&format!("\n## {}\n", family.title));
            if !section.columns.is_empty() {
                text.push_str(&format!("\n{}", section.table(family)));
            }
            if !section.text.is_empty() {
                text.push_str(&format!("\n{}\n", section.text));
            }
        }
        text
    }
}

impl Column {
    fn cell(&self, figure: &str) -> Option<&str> {
        let cell = self.cells.iter().find(|(name, _)| name == figure);
        cell.map(|(_, cell)| cell.as_str())
    }
}

impl Section {
    fn read(text: &str) -> Self {
        let lines: Vec<&str> = text.trim().lines().collect();
        let rows = lines.iter().take_while(|line| line.starts_with('|'));
        let (table, text) = lines.split_at(rows.count());
        let rows: Vec<Vec<&str>> = table.iter().map(|line| cells(line)).collect();
        let names = rows.first().into_iter().flatten().enumerate().skip(1);
        let columns = names.map(|(at, name)| Column {
            name: (*name).to_owned(),
            cells: (rows.iter().skip(2))
                .filter_map(|row| Some((row.first()?, row.get(at)?)))
                .filter(|(_, cell)| !cell.is_empty())
                .map(|(figure, cell)| ((*figure).to_owned(), (*cell).to_owned()))
                .collect(),
        });
        let mut columns: Vec<Column> = columns
            .filter(|column| place(&column.name).is_some())
            .collect();
        columns.sort_by_key(|column| place(&column.name));
        Self {
            columns,
            text: text.join("\n").trim().to_owned(),
        }
    }

    fn table(&self, family: &Family) -> String {
        let names = self.columns.iter().map(|column| column.name.as_str());
        let mut text = line("figure", names);
        text.push_str(&"|---".repeat(self.columns.len() + 1));
        text.push_str("|\n");
        for figure in self.figures(family) {
            let columns = self.columns.iter();
            let cells = columns.map(|column| column.cell(figure).unwrap_or_default());
            text.push_str(&line(figure, cells));
        }
        text
    }

    /// Those of the family that some column has, in its order.
    fn figures(&self, family: &Family) -> Vec<&str> {
        let mut figures: Vec<&str> = Vec::new();
        for wanted in ABOUT.iter().chain(family.figures) {
            let cells = self.columns.iter().flat_map(|column| &column.cells);
            for (name, _) in cells {
                let part = name.rsplit_once(": ").map(|(_, part)| part);
                let is_wanted = name == wanted || part == Some(*wanted);
                if is_wanted && !figures.contains(&name.as_str()) {
                    figures.push(name);
                }
            }
        }
        figures
    }
}

pub fn line<'a>(first: &str, others: impl Iterator<Item = &'a str>) -> String {
    let others: String = others.map(|cell| format!(" {cell} |")).collect();
    format!("| {first} |{others}\n")
}

/// Of a line of a table. A bar that belongs to a text has a backslash before it.
fn cells(line: &str) -> Vec<&str> {
    let bars = line.match_indices('|').map(|(at, _)| at);
    let bars: Vec<usize> = bars.filter(|at| !line[..*at].ends_with('\\')).collect();
    bars.windows(2)
        .map(|pair| line[pair[0] + 1..pair[1]].trim())
        .collect()
}
