//! Tables without borders, one line a row.

use std::io::{self, Write};

use comfy_table::{CellAlignment, ColumnConstraint, ContentArrangement, Row, presets};
use console::Style;

use crate::text::{Screen, clean};

/// A heading, and how its cells are laid out.
#[derive(Clone, Copy)]
pub enum Column<'h> {
    /// Cut if the terminal is too narrow.
    Text(&'h str),
    /// Never cut.
    Whole(&'h str),
    Number(&'h str),
}

pub fn write(
    columns: &[Column<'_>],
    rows: impl IntoIterator<Item = Vec<String>>,
    screen: Screen,
    out: &mut dyn Write,
) -> io::Result<()> {
    let line = |cells: Vec<String>| {
        let mut row = Row::from(cells.iter().map(|cell| clean(cell)));
        row.max_height(1);
        row
    };
    let headings = columns.iter().map(|column| match column {
        Column::Text(heading) | Column::Whole(heading) | Column::Number(heading) => {
            (*heading).to_owned()
        }
    });
    let mut table = comfy_table::Table::new();
    table
        .load_style(presets::NOTHING)
        .set_truncation_indicator("…");
    // No cell has this delimiter, so text is cut at the edge and not at the last space.
    table
        .set_delimiter('\0')
        .set_header(line(headings.collect()));
    table.add_rows(rows.into_iter().map(line));
    if let Some(width) = screen.columns.and_then(|width| u16::try_from(width).ok()) {
        table
            .set_content_arrangement(ContentArrangement::Dynamic)
            .set_width(width);
    }
    for (index, (column, kind)) in table.column_iter_mut().zip(columns).enumerate() {
        column.set_padding((if index == 0 { 0 } else { 2 }, 0));
        if !matches!(kind, Column::Text(_)) {
            column.set_constraint(ColumnConstraint::ContentWidth);
        }
        if matches!(kind, Column::Number(_)) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    for (index, text) in table.lines().enumerate() {
        let text = screen.line(text.trim_end());
        match index {
            0 => writeln!(out, "{}", screen.paint(Style::new().bold(), &text))?,
            _ => writeln!(out, "{text}")?,
        }
    }
    Ok(())
}
