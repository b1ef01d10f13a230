//! A command line as Go's `flag` package reads it.

use quorate_types::input;

use super::flag::{Flag, Given, Kind};
use crate::file::suggestion;

/// What a command line says.
#[derive(Debug)]
pub(super) enum Line {
    /// In their order.
    Flags(Vec<Given>),
    Version,
    Help,
}

/// Reads a command line without the program's name.
///
/// # Errors
/// One sentence.
pub(super) fn parse(line: impl IntoIterator<Item = String>) -> Result<Line, String> {
    let mut given = Vec::new();
    let mut version = false;
    let mut line = line.into_iter().peekable();
    while let Some(argument) = line.next() {
        if argument == "--" && line.peek().is_none() {
            break;
        }
        let dashes = argument.bytes().take_while(|byte| *byte == b'-').count();
        let (name, value) = match argument[dashes..].split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (&argument[dashes..], None),
        };
        if !(1..=2).contains(&dashes) || name.is_empty() {
            return Err(match argument.as_str() {
                "gateway" | "grpc-proxy" => {
                    format!(
                        "'etcd {argument}' is not supported: connect clients to the members directly"
                    )
                }
                _ => format!("'{argument}' is not a valid flag: flags begin with - or --"),
            });
        }
        if matches!(name, "h" | "help") {
            return Ok(Line::Help);
        }
        if name == "version" {
            version = value
                .as_deref()
                .is_none_or(|value| input::boolean(value) == Ok(true));
            continue;
        }
        let flag = Flag::find(name).ok_or_else(|| unknown(name))?;
        let value = match value {
            Some(value) => value,
            None if matches!(flag.kind, Kind::Switch | Kind::Obsolete) => "true".to_owned(),
            None => line
                .next()
                .ok_or_else(|| format!("--{name} requires a value"))?,
        };
        given.push(Given::new(flag, format!("--{name}"), value));
    }
    Ok(if version {
        Line::Version
    } else {
        Line::Flags(given)
    })
}

fn unknown(name: &str) -> String {
    format!("unknown etcd flag '{name}': {}", advice(name))
}

/// The next step after a name that is no flag's.
pub(super) fn advice(name: &str) -> String {
    let known: Vec<String> = Flag::all().map(|flag| flag.name.to_owned()).collect();
    suggestion(name, &known).unwrap_or_else(|| "see 'etcd --help'".to_owned())
}
