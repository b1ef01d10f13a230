//! The call graph in Graphviz's DOT language.

use std::fmt::Write;

use crate::view::Graph;

/// Edges with at least this error ratio are red.
const FAILING: f64 = 0.05;

/// A digraph with an edge per caller and service. Edges without calls are dashed.
#[must_use]
pub fn render(graph: &Graph) -> String {
    let mut text = "digraph calls {\n  rankdir=LR;\n  node [shape=box];\n".to_owned();
    for edge in &graph.edges {
        let style = match edge.figures.error_ratio {
            _ if edge.figures.calls == 0 => ", style=dashed",
            Some(FAILING..) => ", color=red",
            _ => "",
        };
        let [from, to, label] =
            [edge.caller_label(), &edge.service, &edge.figures.summary()].map(quoted);
        let _ = writeln!(text, "  {from} -> {to} [label={label}{style}];");
    }
    text + "}"
}

/// Valid names need no escaping, but this does not rely on the server for that.
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.escape_default())
}
