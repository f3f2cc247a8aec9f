//! Draws titled boxes side by side, or below each other if the terminal is too narrow.

use super::layout::OutputLayout;
use crate::display::printable;

#[derive(Debug)]
pub(crate) struct TextBox {
    pub(crate) title: String,
    pub(crate) lines: Vec<String>,
}

pub(super) fn render(boxes: &[TextBox], layout: OutputLayout) -> String {
    let height = boxes.iter().map(|text_box| text_box.lines.len()).max().unwrap_or(0);
    let drawn: Vec<_> = boxes.iter().map(|text_box| text_box.draw(height)).collect();
    let row = |row: usize| drawn.iter().map(|lines| &*lines[row]).collect::<Vec<_>>().join("  ");
    let lines: Vec<_> = if layout.is_too_narrow_for(row(0).chars().count()) {
        boxes.iter().flat_map(|text_box| text_box.draw(text_box.lines.len())).collect()
    } else {
        (0..height + 2).map(row).collect()
    };
    lines.join("\n")
}

impl TextBox {
    /// Returns the top edge, `height` lines and the bottom edge.
    fn draw(&self, height: usize) -> Vec<String> {
        let title = format!(" {} ", printable::line(&self.title));
        let mut lines: Vec<_> = self.lines.iter().map(|line| printable::line(line)).collect();
        lines.resize(height, "".into());
        let width =
            lines.iter().map(|line| line.chars().count()).fold(title.chars().count(), usize::max);
        let mut drawn = vec![format!("┌─{title:─<width$}─┐")];
        drawn.extend(lines.iter().map(|line| format!("│ {line:width$} │")));
        drawn.push(format!("└─{:─<width$}─┘", ""));
        drawn
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boxes_are_stacked_only_if_they_do_not_fit() {
        let boxes = [
            TextBox { title: "a".into(), lines: vec!["n1".into(), "node2".into()] },
            TextBox { title: "bb".into(), lines: vec!["n3".into()] },
        ];
        let draw = |width| render(&boxes, OutputLayout { width: Some(width), wide: false });
        let wide = [
            "┌─ a ───┐  ┌─ bb ─┐",
            "│ n1    │  │ n3   │",
            "│ node2 │  │      │",
            "└───────┘  └──────┘",
        ];
        assert_eq!(draw(19), wide.join("\n"));
        assert_eq!(
            draw(18),
            "┌─ a ───┐\n│ n1    │\n│ node2 │\n└───────┘\n┌─ bb ─┐\n│ n3   │\n└──────┘"
        );
    }
}
