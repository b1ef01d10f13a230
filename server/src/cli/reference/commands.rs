//! Generates and checks `docs/reference/cli.md`.

use clap::{Arg, Command};

use super::markdown::{inline, notes, table};
use super::{arguments, default_and_description, root};

const INTRODUCTION: &str = "\
<!-- Generated from the help texts by server/src/cli/reference/commands.rs. Run `make docs` to update it. -->

# Command line

The `quorate` binary is both the server and its command-line client. Results go to stdout; errors and progress go to
stderr.

Tables are for people: they show times, durations and sizes with units, and lease IDs in hexadecimal. Scripts should use
`--output json`, which has the exact numbers. Work that takes long shows its progress: on a terminal as a live line, and
otherwise as a plain line after 5 seconds and then every 10.

";

#[test]
fn reference_page_is_current() {
    let root = root();
    let mut page = INTRODUCTION.to_owned();
    let commands = || root.get_subcommands().filter(|one| !one.is_hide_set());
    let index = commands().map(|command| {
        let name = command.get_name();
        [format!("[`{name}`](#quorate-{name})"), about(command)]
    });
    page += &table(["Command", "Description"], index);
    page += "## Common options\n\nEvery command that connects to a server takes these options, after its name and subcommand.\n\n";
    let common = arguments(root.find_subcommand("status").unwrap());
    page += &options(common.filter(|argument| is_common(argument)));
    page +=
        "## Exit codes\n\nThe server's exit codes are under [`quorate serve`](#quorate-serve).\n\n";
    page += &notes(&root.get_after_help().unwrap().to_string());
    for command in commands() {
        page += &section(command, "##");
    }
    expect_test::expect_file!["../../../../docs/reference/cli.md"]
        .assert_eq(&format!("{}\n", page.trim_end()));
}

/// One command, followed by its subcommands.
fn section(command: &Command, level: &str) -> String {
    let name = command.get_bin_name().unwrap();
    let usage = command.clone().render_usage().to_string();
    let usage = usage.trim_start_matches("Usage: ");
    let mut text = format!(
        "{level} {name}\n\n{}\n\n```text\n{usage}\n```\n\n",
        about(command)
    );
    match name {
        "quorate serve" => {
            text += "The options are listed in [Configuration](configuration.md).\n\n"
        }
        "quorate etcd" => text += "The flags are listed in [etcd's flags](etcd-flags.md).\n\n",
        _ => {
            let mut own = arguments(command)
                .filter(|argument| !is_common(argument))
                .peekable();
            if own.peek().is_some() {
                text += &options(own);
            }
        }
    }
    if let Some(after) = command.get_after_help() {
        text += &notes(&after.to_string());
    }
    for subcommand in command.get_subcommands() {
        text += &section(subcommand, "###");
    }
    text
}

fn about(command: &Command) -> String {
    format!("{}.", inline(&command.get_about().unwrap().to_string()))
}

fn is_common(argument: &Arg) -> bool {
    argument.get_help_heading() == Some("Connection and output")
}

/// A table of arguments, the positional ones first.
fn options<'a>(arguments: impl Iterator<Item = &'a Arg>) -> String {
    let mut arguments: Vec<&Arg> = arguments.collect();
    arguments.sort_by_key(|argument| !argument.is_positional());
    let rows = arguments.into_iter().map(|argument| {
        let mut name = format!("`{argument}`");
        if let Some(short) = argument.get_short() {
            name += &format!(", `-{short}`");
        }
        if let Some(variable) = argument.get_env() {
            name += &format!("<br>`${}`", variable.display());
        }
        let [default, description] = default_and_description(argument);
        [name, default, description]
    });
    table(["Argument", "Default", "Description"], rows)
}
