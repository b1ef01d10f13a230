//! Generates the reference pages for the command line and the configuration from clap's definitions.
//!
//! The pages use each argument's raw help text, never clap's rendered help, which depends on the terminal's width
//! and on the environment.

mod commands;
mod configuration;
mod etcd_flags;
mod markdown;

use clap::{Arg, Command};

use self::markdown::inline;

/// The `quorate` command, with global options and full names propagated to its subcommands.
fn root() -> Command {
    let mut root = super::command().disable_help_subcommand(true);
    root.build();
    root
}

/// A command's arguments, without `--help` and `--version`.
fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    // An edge node rejects its hidden flags.
    let is_edge = command.get_name() == "edge";
    let all = command
        .get_arguments()
        .filter(move |argument| !(is_edge && argument.is_hide_set()));
    all.filter(|argument| !matches!(argument.get_long(), Some("help" | "version")))
}

/// The table cells for an argument's default and description.
fn default_and_description(argument: &Arg) -> [String; 2] {
    let help = argument.get_long_help().or(argument.get_help());
    let help = help.unwrap_or_else(|| panic!("{argument} has no help"));
    let help = help.to_string();
    let takes_value = argument.get_action().takes_values();
    // Defaults that clap does not apply are written at the end of the help.
    let (text, default) = match help.rsplit_once(" [default: ") {
        Some((text, default)) => (text, default_cell(default.trim_end_matches(']'))),
        None => match argument.get_default_values() {
            [default] if takes_value => (&*help, default_cell(&default.to_string_lossy())),
            _ => (&*help, String::new()),
        },
    };
    let mut description = format!("{}.", inline(text));
    for value in argument.get_possible_values() {
        if let Some(help) = value.get_help() {
            description += &format!("<br>`{}`: {}.", value.get_name(), inline(&help.to_string()));
        }
    }
    [default, description]
}

/// A literal value as a code span; a description of the default as text.
fn default_cell(default: &str) -> String {
    if matches!(default, "" | "none") || default.contains(' ') {
        inline(default)
    } else {
        format!("`{default}`")
    }
}
