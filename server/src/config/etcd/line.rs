//! A command line as Go's `flag` package reads it.

use quorate_types::input;

use super::Given;
use super::flags::Flag;
use crate::config::file::suggestion;

/// What a command line says.
#[derive(Debug)]
pub(super) enum Line {
    /// The last of each flag counts, so that comes first.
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
    let mut line = line.into_iter();
    while let Some(argument) = line.next() {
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
            None if flag.is_switch => "true".to_owned(),
            None => line
                .next()
                .ok_or_else(|| format!("--{name} requires a value"))?,
        };
        given.push((flag, normal(flag, value)?));
    }
    given.reverse();
    Ok(if version {
        Line::Version
    } else {
        Line::Flags(given)
    })
}

/// A switch as `true` or `false`, in whichever way it is spelled.
pub(super) fn normal(flag: &Flag, value: String) -> Result<String, String> {
    if !flag.is_switch {
        return Ok(value);
    }
    input::boolean(&value)
        .map(|value| value.to_string())
        .map_err(|cause| format!("invalid value '{value}' for --{}: {cause}", flag.name))
}

pub(super) fn unknown(name: &str) -> String {
    let known: Vec<String> = Flag::names().map(str::to_owned).collect();
    let advice = suggestion(name, &known).unwrap_or_else(|| "see 'etcd --help'".to_owned());
    format!("unknown etcd flag '{name}': {advice}")
}
