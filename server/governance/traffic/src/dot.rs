//! The call graph in Graphviz's DOT language.

use std::fmt::Write;

use crate::view::{Graph, percent};

/// A digraph with an edge per caller and service. Unhealthy edges are red, and those without calls dashed. A dotted
/// edge leads from a service to each other region that takes some of its calls.
#[must_use]
pub fn render(graph: &Graph) -> String {
    let mut text = "digraph calls {\n  rankdir=LR;\n  node [shape=box];\n".to_owned();
    for edge in &graph.edges {
        let figures = &edge.figures;
        let style = match figures.calls {
            _ if figures.problem.is_some() => ", color=red",
            0 => ", style=dashed",
            _ => "",
        };
        let [from, to, label] =
            [edge.caller_label(), &edge.service, &figures.summary()].map(quoted);
        let _ = writeln!(text, "  {from} -> {to} [label={label}{style}];");
    }
    for remote in &graph.remote {
        let (region, share) = (format!("region {}", remote.region), percent(remote.share));
        let [from, to, label] = [&*remote.service, &region, &share].map(quoted);
        let _ = writeln!(text, "  {to} [shape=ellipse];");
        let _ = writeln!(text, "  {from} -> {to} [label={label}, style=dotted];");
    }
    text + "}"
}

/// Valid names need no escaping, but this does not rely on the server for that.
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.escape_default())
}
