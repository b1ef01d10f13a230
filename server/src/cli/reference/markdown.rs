//! Converts help text to Markdown.

/// A table, followed by an empty line. The cells are Markdown.
pub(super) fn table<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let mut table = format!("| {} |\n|{}\n", header.join(" | "), "---|".repeat(N));
    for row in rows {
        let cells = row.map(|cell| cell.replace('|', "\\|"));
        table += &format!("| {} |\n", cells.join(" | "));
    }
    table + "\n"
}

/// Plain text on one line. Quoted commands, flags and words that Markdown would interpret become code spans.
pub(super) fn inline(text: &str) -> String {
    if let Some((before, rest)) = text.split_once("'quorate ")
        && let Some((command, after)) = rest.split_once('\'')
    {
        return format!("{}`quorate {command}`{}", inline(before), inline(after));
    }
    let words = text.split(' ').map(|word| {
        let bare = word.trim_end_matches([',', '.', ';', ':']);
        let is_code = bare.starts_with('-') || bare.contains(['_', '*', '/', '<', '[', '=', '\\']);
        if is_code {
            format!("`{bare}`{}", &word[bare.len()..])
        } else {
            word.to_owned()
        }
    });
    words.collect::<Vec<_>>().join(" ")
}

/// The text that follows a command's options: examples, exit codes and paragraphs.
pub(super) fn notes(text: &str) -> String {
    let blocks = text
        .split("\n\n")
        .map(|block| match block.split_once(":\n") {
            Some(("Examples", lines)) => examples(lines),
            Some((title, lines)) if title.starts_with("Exit codes") => exit_codes(title, lines),
            _ => format!("{}\n\n", inline(block)),
        });
    blocks.collect()
}

/// Moves the indented explanation under each example into a comment above it.
fn examples(text: &str) -> String {
    let mut examples: Vec<String> = Vec::new();
    for line in text.lines() {
        match (line.strip_prefix("      "), examples.last_mut()) {
            (Some(rest), Some(last)) if last.ends_with('\\') => *last += &format!("\n    {rest}"),
            (Some(explanation), Some(last)) => *last = format!("# {explanation}\n{last}"),
            _ => examples.push(line.trim_start().to_owned()),
        }
    }
    // Not `sh`: the documentation tests run those blocks, and these examples name programs that do not exist.
    format!("```text\n{}\n```\n\n", examples.join("\n\n"))
}

fn exit_codes(title: &str, text: &str) -> String {
    let text = text.replace("\n     ", " ");
    let rows = text.lines().map(|line| {
        let (code, meaning) = line.trim_start().split_once("  ").unwrap();
        [code.to_owned(), inline(meaning)]
    });
    format!("{title}:\n\n{}", table(["Code", "Meaning"], rows))
}

#[test]
fn text_that_markdown_would_interpret_is_escaped() {
    let cell = inline("See 'quorate get a|b', --zone, _etcd._tcp or <name>; * is a|b.");
    assert_eq!(
        table(["Help"], [[cell]]),
        "| Help |\n|---|\n| See `quorate get a\\|b`, `--zone`, `_etcd._tcp` or `<name>`; `*` is a\\|b. |\n\n"
    );
}
