//! A command line as Go's `flag` package reads it.

use super::Given;
use super::flags::Flag;
use crate::config::file::near_misses;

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
            version = value.as_deref().is_none_or(is_true);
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

/// A switch as `true` or `false`, whatever way Go takes it.
pub(super) fn normal(flag: &Flag, value: String) -> Result<String, String> {
    if !flag.is_switch {
        return Ok(value);
    }
    let is_false = matches!(
        value.as_str(),
        "0" | "f" | "F" | "false" | "False" | "FALSE"
    );
    if !is_true(&value) && !is_false {
        return Err(format!(
            "invalid value '{value}' for --{}: expected true or false",
            flag.name
        ));
    }
    Ok((!is_false).to_string())
}

fn is_true(value: &str) -> bool {
    matches!(value, "1" | "t" | "T" | "true" | "True" | "TRUE")
}

pub(super) fn unknown(name: &str) -> String {
    let known: Vec<String> = Flag::names().map(str::to_owned).collect();
    let near = near_misses(name, &known);
    let advice = if near.is_empty() {
        "see 'etcd --help'".to_owned()
    } else {
        format!("did you mean {}?", near.join(" or "))
    };
    format!("unknown etcd flag '{name}': {advice}")
}
