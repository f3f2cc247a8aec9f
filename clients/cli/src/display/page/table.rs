//! Renders tables that adapt to the terminal width.

use comfy_table::presets::NOTHING;
use comfy_table::{ColumnConstraint, ContentArrangement, Width};
use unicode_width::UnicodeWidthStr;

use super::layout::OutputLayout;
use crate::display::printable;

/// The space between two columns.
const GAP: usize = 2;

/// A table with one object per row. The first column holds the identifier that commands accept as
/// an argument.
#[derive(Debug)]
pub(crate) struct Table {
    header: Vec<&'static str>,
    pub(super) rows: Vec<Vec<String>>,
    droppable: Vec<&'static str>,
    wide: Vec<&'static str>,
    when_empty: Option<&'static str>,
}

/// Creates a table from column titles and rows.
pub(crate) fn rows<const N: usize>(
    header: [&'static str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> Table {
    let rows = rows.into_iter().map(Vec::from).collect();
    Table { header: header.into(), rows, droppable: Vec::new(), wide: Vec::new(), when_empty: None }
}

impl Table {
    /// Sets the columns to drop, in this order, when the terminal is too narrow.
    pub(crate) fn droppable(self, columns: impl Into<Vec<&'static str>>) -> Self {
        Self { droppable: columns.into(), ..self }
    }

    /// The columns to show with `-o wide` only.
    pub(crate) fn wide(self, columns: impl Into<Vec<&'static str>>) -> Self {
        Self { wide: columns.into(), ..self }
    }

    /// Sets the message to print instead of an empty table.
    pub(crate) fn when_empty(self, sentence: &'static str) -> Self {
        Self { when_empty: Some(sentence), ..self }
    }

    pub(super) fn names(&self) -> String {
        let names = self.rows.iter().filter_map(|row| row.first());
        names.map(|name| printable::line(name)).collect::<Vec<_>>().join("\n")
    }

    pub(super) fn render(&self, layout: OutputLayout) -> String {
        if let (Some(sentence), []) = (self.when_empty, &self.rows[..]) {
            return sentence.to_owned();
        }
        let mut visible = self.header.clone();
        if !layout.wide {
            visible.retain(|column| !self.wide.contains(column));
            let mut spare = self.droppable.iter();
            while layout.is_too_narrow_for(total(&widths(&self.cells(&visible))))
                && let Some(column) = spare.next()
            {
                visible.retain(|known| known != column);
            }
        }
        let cells = self.cells(&visible);
        let Some((header, rows)) = cells.split_first() else { return String::new() };
        let words = longest_words(&cells);
        if layout.is_too_narrow_for(total(&words)) {
            return records(header, rows, layout);
        }
        let mut table = plain();
        table.set_header(header).add_rows(rows);
        if layout.is_too_narrow_for(total(&widths(&cells))) {
            table.set_content_arrangement(ContentArrangement::Dynamic);
            table.set_width(layout.width.unwrap_or(u16::MAX));
            for (column, word) in table.column_iter_mut().zip(words) {
                column.set_constraint(ColumnConstraint::LowerBoundary(fixed(word)));
            }
        }
        text(table)
    }

    /// Returns the header and the rows, restricted to the columns in `visible`.
    fn cells(&self, visible: &[&str]) -> Vec<Vec<String>> {
        let header = self.header.iter().map(ToString::to_string).collect();
        let is_shown = |index: usize| visible.contains(&self.header[index]);
        let line = |row: &Vec<String>| {
            let cells = row.iter().enumerate().filter(|(index, _)| is_shown(*index));
            cells.map(|(_, cell)| printable::line(cell).into_owned()).collect()
        };
        [&header].into_iter().chain(&self.rows).map(line).collect()
    }
}

/// Renders each row as a name-value list, for terminals too narrow for even one word per column.
fn records(header: &[String], rows: &[Vec<String>], layout: OutputLayout) -> String {
    let record = |row: &Vec<String>| {
        let columns = header.iter().cloned().zip(row.iter().cloned());
        facts(&columns.collect::<Vec<_>>(), layout)
    };
    rows.iter().map(record).collect::<Vec<_>>().join("\n\n")
}

/// Renders name-value pairs, one per line. Long values wrap only between words, so that tokens and
/// fingerprints can be copied.
pub(super) fn facts(facts: &[(String, String)], layout: OutputLayout) -> String {
    let cells: Vec<Vec<String>> = facts
        .iter()
        .map(|(name, value)| vec![name.clone(), printable::lines(value).into_owned()])
        .collect();
    let mut table = plain();
    table.add_rows(&cells);
    let widths = widths(&cells);
    if layout.is_too_narrow_for(total(&widths))
        && let Some(column) = table.column_mut(1)
    {
        let left = usize::from(layout.width.unwrap_or(u16::MAX)).saturating_sub(widths[0] + GAP);
        let width = fixed(left.max(longest_words(&cells)[1]));
        column.set_constraint(ColumnConstraint::Absolute(width));
    }
    text(table)
}

fn plain() -> comfy_table::Table {
    let mut table = comfy_table::Table::new();
    table.load_style(NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table
}

/// Renders a table without left padding.
fn text(mut table: comfy_table::Table) -> String {
    for column in table.column_iter_mut() {
        column.set_padding((0, u16::try_from(GAP).expect("the column gap fits in a u16")));
    }
    table.trim_fmt()
}

/// Returns the column width for text of the given width, including padding.
fn fixed(width: usize) -> Width {
    Width::Fixed(u16::try_from(width + GAP).unwrap_or(u16::MAX))
}

fn total(widths: &[usize]) -> usize {
    widths.iter().sum::<usize>() + GAP * widths.len().saturating_sub(1)
}

/// The width of each column when nothing is wrapped.
fn widths(cells: &[Vec<String>]) -> Vec<usize> {
    longest(cells, |cell| cell.lines().map(UnicodeWidthStr::width).max())
}

fn longest_words(cells: &[Vec<String>]) -> Vec<usize> {
    longest(cells, |cell| cell.split_whitespace().map(UnicodeWidthStr::width).max())
}

fn longest(cells: &[Vec<String>], width: impl Fn(&str) -> Option<usize>) -> Vec<usize> {
    let columns = cells.first().map_or(0, Vec::len);
    let widest = |column: usize| cells.iter().filter_map(|row| width(&row[column])).max();
    (0..columns).map(|column| widest(column).unwrap_or(0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes() -> Table {
        let row = |id: &str, name: &str, hsm: &str| {
            [id, name, "https://kms-1.example:8443", hsm, "1234567"].map(str::to_owned)
        };
        let header = ["NODE", "NAME", "ADDRESS", "HSM", "APPLIED"];
        let broken = "pkcs11 unhealthy (the token does not answer)";
        let rows = rows(header, [row("1", "kms-1", "embedded healthy"), row("2", "鍵", broken)]);
        rows.droppable(["APPLIED", "ADDRESS"])
    }

    fn window(width: u16) -> OutputLayout {
        OutputLayout { width: Some(width), wide: false }
    }

    fn widest_line(text: &str) -> usize {
        text.lines().map(UnicodeWidthStr::width).max().unwrap_or(0)
    }

    #[test]
    fn no_table_is_wider_than_its_window() {
        for width in 40..150 {
            for wide in [false, true] {
                let text = nodes().render(OutputLayout { width: Some(width), wide });
                assert!(widest_line(&text) <= usize::from(width), "{width}:\n{text}");
                assert!(text.contains("NODE") && text.contains("kms"), "{width}:\n{text}");
            }
        }
    }

    #[test]
    fn columns_are_dropped_in_order_and_only_on_a_terminal() {
        let piped = nodes().render(OutputLayout::default());
        let header = piped.lines().next().unwrap();
        let columns: Vec<_> = header.split_whitespace().collect();
        assert_eq!(columns, ["NODE", "NAME", "ADDRESS", "HSM", "APPLIED"]);
        assert_eq!(piped.lines().count(), 3, "nothing is wrapped");
        assert_eq!(nodes().render(window(200)), piped);
        let narrower = nodes().render(window(u16::try_from(widest_line(&piped) - 1).unwrap()));
        assert!(!narrower.contains("APPLIED") && narrower.contains("ADDRESS"), "{narrower}");
        let narrow = nodes().render(window(60));
        assert!(!narrow.contains("ADDRESS") && narrow.contains("HSM"), "{narrow}");
    }

    #[test]
    fn no_word_is_broken() {
        for width in 40..150 {
            let text = nodes().render(OutputLayout { width: Some(width), wide: true });
            let words = ["https://kms-1.example:8443", "unhealthy", "APPLIED", "answer)"];
            assert!(words.iter().all(|word| text.contains(word)), "{width}:\n{text}");
        }
        let narrow = nodes().render(OutputLayout { width: Some(40), wide: true });
        assert_eq!(
            narrow.lines().next(),
            Some("NODE     1"),
            "each row must be printed as a name-value list"
        );
    }

    #[test]
    fn wide_columns_are_shown_only_in_wide_format() {
        let table = nodes().wide(["HSM"]);
        assert!(!table.render(OutputLayout::default()).contains("HSM"));
        assert!(table.render(OutputLayout { width: None, wide: true }).contains("HSM"));
    }

    #[test]
    fn facts_are_wrapped_between_words() {
        let token = "sj.".to_owned() + &"0123456789abcdef".repeat(8);
        let all = [
            ("token".to_owned(), token.clone()),
            ("note".to_owned(), "some words that do not fit into one line".to_owned()),
        ];
        let text = facts(&all[1..], window(30));
        assert!(widest_line(&text) <= 30 && text.lines().count() > 1, "{text}");
        assert!(text.lines().skip(1).all(|line| line.starts_with("      ")), "{text}");
        assert!(facts(&all, window(30)).contains(&token), "a token can be copied");
        assert_eq!(facts(&all, OutputLayout::default()).lines().count(), 2);
    }

    #[test]
    fn newline_in_a_value_does_not_add_a_row() {
        let table = rows(["NAME", "STATE"], [["a\nb".to_owned(), "x".to_owned()]]);
        assert_eq!(table.render(OutputLayout::default()).lines().count(), 2);
    }
}
