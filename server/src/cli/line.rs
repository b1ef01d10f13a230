//! Normalizes a command line and its environment variables before clap parses them, for every command at once.
//!
//! - The connection and output flags may precede the command.
//! - Lists, booleans and enum values may have any spelling that [`canonical`] knows.
//! - A negative number is a value, and an empty variable is unset.

use std::ffi::OsString;

use clap::{Arg, Args, Command};
use quorate_server_cli::Connection;
use quorate_server_config::canonical;
use quorate_types::input;

/// A normalized command line.
pub(super) struct Line {
    /// The arguments, starting with the program's name.
    pub(super) arguments: Vec<OsString>,
    /// The command that the arguments select, such as `quorate member add`.
    pub(super) command: String,
    /// The command's flags that take their value from a variable, each with the variable's name.
    pub(super) variables: Vec<(String, String)>,
}

impl Line {
    /// A warning for each `--flag=~/path`, in which a shell leaves the tilde as it is.
    pub(super) fn unexpanded_homes(&self) -> impl Iterator<Item = String> {
        let own = self.arguments.iter().take_while(|word| *word != "--");
        own.filter_map(|word| {
            let (flag, value) = word.to_str()?.strip_prefix("--")?.split_once('=')?;
            value.starts_with("~/").then(|| {
                format!("the ~ in --{flag} names a directory called ~; for your home, write a space instead of the =")
            })
        })
    }

    /// Normalizes a command line. Unrecognized arguments stay as they are, for clap to report.
    pub(super) fn normalize(root: &Command, line: impl IntoIterator<Item = OsString>) -> Self {
        let connection = Connection::augment_args(Command::new("connection"));
        let mut line = line.into_iter().peekable();
        let mut arguments = Vec::from_iter(line.next());
        let (mut path, mut command) = (vec![root], root);
        let (mut early, mut given) = (Vec::new(), Vec::new());
        let mut end_of_command = arguments.len();
        // The arguments of `quorate etcd`, and those after `--`, have another grammar.
        while !command.get_arguments().any(Arg::is_trailing_var_arg_set)
            && let Some(word) = line.next_if(|word| word != "--")
        {
            if let Some(subcommand) = command.find_subcommand(&word) {
                command = subcommand;
                path.push(command);
                arguments.push(word);
                end_of_command = arguments.len();
                continue;
            }
            let Some(flag) = word.to_str().and_then(|word| word.strip_prefix("--")) else {
                arguments.push(word);
                continue;
            };
            let (name, inline) = match flag.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (flag, None),
            };
            let own = path.iter().find_map(|command| find(command, name));
            let (argument, destination) = match (own, find(&connection, name)) {
                (Some(own), _) => (own, &mut arguments),
                (None, Some(global)) if command.has_subcommands() => (global, &mut early),
                _ => {
                    arguments.push(word);
                    continue;
                }
            };
            given.push(argument.get_id());
            if let Some(value) = inline {
                destination.push(format!("--{name}={}", canonical(argument, value)).into());
                continue;
            }
            let is_value = |next: &OsString| {
                argument.get_action().takes_values()
                    && (next == "-" || !next.as_encoded_bytes().starts_with(b"-"))
            };
            let value = line.next_if(is_value).map(|value| match value.to_str() {
                Some(text) => canonical(argument, text).into(),
                None => value,
            });
            destination.push(word);
            destination.extend(value);
        }
        arguments.extend(line);
        if path.len() > 1 {
            arguments.splice(end_of_command..end_of_command, early);
        }
        let flags = path.iter().flat_map(|command| command.get_arguments());
        let variables = flags
            .filter(|flag| !given.contains(&flag.get_id()))
            .filter_map(|flag| {
                let variable = flag.get_env()?.to_str()?;
                Some((format!("--{}", flag.get_long()?), variable.to_owned()))
            });
        let names: Vec<&str> = path.iter().map(|command| command.get_name()).collect();
        Self {
            arguments,
            command: names.join(" "),
            variables: variables.collect(),
        }
    }
}

fn find<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|argument| {
        let aliases = argument.get_all_aliases().unwrap_or_default();
        argument.get_long() == Some(name) || aliases.contains(&name)
    })
}

/// Makes a command and its subcommands accept negative numbers and read normalized variables.
pub(super) fn relax(command: Command) -> Command {
    command
        .allow_negative_numbers(true)
        .mut_args(normalize_variable)
        .mut_subcommands(relax)
}

fn normalize_variable(argument: Arg) -> Arg {
    let Some(value) = argument.get_env().and_then(|name| std::env::var(name).ok()) else {
        return argument;
    };
    // The empty token is a valid one, and the IDs of existing clusters may be derived from it.
    if argument.get_id() == "initial_cluster_token" {
        return argument;
    }
    if input::trim(&value).is_empty() {
        return argument.env(None);
    }
    match canonical(&argument, &value) {
        same if same == value => argument,
        // clap reads variables itself, so the new spelling can reach it only as a default.
        spelling => argument.env(None).default_value(&*spelling.leak()),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::super::CommandLine;
    use super::*;

    fn normalized(line: &str) -> String {
        let words = line.split('|').map(OsString::from);
        let line = Line::normalize(&CommandLine::command(), words);
        let words = line.arguments.join(std::ffi::OsStr::new("|"));
        words.into_string().unwrap()
    }

    #[test]
    fn connection_flags_move_behind_the_last_subcommand() {
        assert_eq!(
            normalized("q|--endpoints|get|--output=JSON|snapshot|--namespace|n|save|file"),
            "q|snapshot|save|--endpoints|get|--output=json|--namespace|n|file"
        );
    }

    #[test]
    fn only_values_of_list_and_enum_flags_change() {
        assert_eq!(
            normalized("q|put|a, b,|JSON|--output|JSON|--endpoints|a:1, b:2,"),
            "q|put|a, b,|JSON|--output|json|--endpoints|a:1,b:2"
        );
        for same in [
            "q|lock|l|--|tool|--output|JSON",
            "q|etcd|--output|JSON",
            "q|serve|--name| a, |--lease-reads|--zone=A",
            "q|get|k|--endpoints|,",
        ] {
            assert_eq!(normalized(same), same);
        }
    }
}
