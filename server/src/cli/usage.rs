//! A wrong command line, told in one line: what is wrong, what was probably meant, where to read.

use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use quorate_server_base::failure::{Exit, Failure};

use super::line::Line;

/// The commands and flags that destroy data in bulk. None is suggested for a mistyped one.
const DESTRUCTIVE: [&str; 8] = [
    "compact",
    "del",
    "delete",
    "purge",
    "--discard-writes",
    "--force-new-cluster",
    "--prune",
    "--purge",
];

/// Prints what clap has to say: help and version on stdout, a mistake as one line on stderr.
pub(super) fn report(error: &clap::Error, line: &Line) -> ExitCode {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            // A closed pipe is the reader's choice.
            drop(error.print());
            ExitCode::SUCCESS
        }
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            drop(error.print());
            ExitCode::from(Exit::Usage as u8)
        }
        _ => Failure::new(Exit::Usage, one_line(error, line)).report(),
    }
}

fn one_line(error: &clap::Error, given: &Line) -> String {
    let rendered = error.render().to_string();
    // The first paragraph says what is wrong; usage and tips follow.
    let paragraph: Vec<&str> = rendered
        .lines()
        .take_while(|line| !line.is_empty())
        .collect();
    let mut line = paragraph.join(" ");
    if let Some(bare) = line.strip_prefix("error: ") {
        line = bare.to_owned();
    }
    if let Some(variable) = variable_of(error, given) {
        line = format!("{variable}: {line}");
    }
    let suggested = [
        ContextKind::SuggestedArg,
        ContextKind::SuggestedSubcommand,
        ContextKind::SuggestedValue,
    ]
    .into_iter()
    .find_map(|kind| suggestion(error.get(kind)?));
    if let Some(name) = suggested {
        line.push_str(&format!("; did you mean '{name}'?"));
    } else if error.kind() == ErrorKind::UnknownArgument
        && !line.contains("'-")
        && rendered.contains("-- <COMMAND>")
    {
        line.push_str("; put '--' before the command to run");
    }
    format!("{line} (see '{} --help')", given.command)
}

/// The environment variable that an invalid value comes from.
fn variable_of<'a>(error: &clap::Error, line: &'a Line) -> Option<&'a str> {
    error.get(ContextKind::InvalidValue)?;
    let usage = error.get(ContextKind::InvalidArg)?.to_string();
    let flag = usage.split([' ', '[']).next()?;
    let (_, variable) = line.variables.iter().find(|(other, _)| other == flag)?;
    Some(variable.as_str())
}

fn suggestion(value: &ContextValue) -> Option<&str> {
    let names = match value {
        ContextValue::String(name) => std::slice::from_ref(name),
        ContextValue::Strings(names) => names,
        _ => return None,
    };
    // The likeliest comes last.
    names
        .iter()
        .map(String::as_str)
        .rfind(|name| !DESTRUCTIVE.contains(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(line: &[&str]) -> String {
        let (line, command) = super::super::parse(line.iter().map(Into::into));
        one_line(&command.unwrap_err(), &line)
    }

    #[test]
    fn a_mistyped_flag_is_one_line_with_a_suggestion() {
        let line = told(&["quorate", "serve", "--lisen-client", "x"]);
        assert!(line.contains("'--lisen-client'"), "{line}");
        assert!(line.contains("did you mean '--listen-client'"), "{line}");
        assert!(!line.contains('\n'), "{line}");
    }

    #[test]
    fn a_wrong_value_names_the_flag_and_what_is_expected() {
        let line = told(&["quorate", "serve", "--listen-client", "2379"]);
        assert!(line.contains("--listen-client"), "{line}");
        assert!(line.contains("HOST:PORT"), "{line}");
    }

    #[test]
    fn an_error_points_to_the_help_of_its_command() {
        let line = told(&["quorate", "--output", "json", "member", "add", "--bogus"]);
        assert!(
            line.ends_with("(see 'quorate member add --help')"),
            "{line}"
        );
    }

    #[test]
    fn a_command_without_its_separator_gets_a_hint() {
        let line = told(&["quorate", "lock", "x", "echo", "hi"]);
        assert!(line.contains("put '--' before"), "{line}");
    }

    #[test]
    fn a_destructive_command_is_never_suggested() {
        for line in [
            &["quorate", "queue", "purg", "q"][..],
            &["quorate", "dl", "key"],
            &["quorate", "config", "push", ".", "--prun"],
        ] {
            let line = told(line);
            assert!(
                DESTRUCTIVE
                    .iter()
                    .all(|name| !line.contains(&format!("mean '{name}'"))),
                "{line}"
            );
        }
    }

    #[test]
    fn a_mistyped_command_gets_a_suggestion() {
        let line = told(&["quorate", "serv"]);
        assert!(line.contains("did you mean 'serve'"), "{line}");
    }
}
