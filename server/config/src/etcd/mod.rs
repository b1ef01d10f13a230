//! Settings as etcd takes them: its flags, its `ETCD_…` variables, its configuration file.
//!
//! [`line`] and [`file`] collect the values. The tables in [`effective`] and [`inert`] give each flag's type and
//! meaning, and [`settings`] turns them into the settings of `quorate serve`.

mod effective;
mod file;
mod flag;
mod gates;
mod go;
mod help;
mod inert;
mod line;
mod options;
mod read;
mod settings;
mod spelling;
mod tls;
mod yaml;

use std::path::Path;

pub use self::file::key_of;
use self::flag::Given;
pub use self::flag::{Flag, Meaning};
pub use self::gates::GATES;
pub use self::help::help;
pub use self::options::{EtcdOptions, LogRotation, LogTarget};
use self::settings::EtcdSettings;

const INSECURE: &str = "QUORATE_INSECURE";

/// The action that an etcd command line requests.
#[derive(Debug)]
pub enum EtcdRequest {
    Serve(Box<EtcdSettings>),
    Version,
    Help,
}

impl EtcdRequest {
    /// Reads a command line without the program's name, and the environment. A flag wins over its variable, and with a
    /// configuration file only that counts.
    ///
    /// # Errors
    /// One sentence.
    pub fn read(
        line: impl IntoIterator<Item = String>,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, String> {
        let flags = match line::parse(line)? {
            line::Line::Version => return Ok(Self::Version),
            line::Line::Help => return Ok(Self::Help),
            line::Line::Flags(given) => given,
        };
        let mut warnings = Vec::new();
        let environment = Vec::from_iter(environment);
        // etcd has no such flag.
        let insecure = environment
            .iter()
            .find(|(name, value)| name == INSECURE && !value.is_empty());
        let insecure = insecure
            .map(|(_, value)| quorate_types::input::boolean(value))
            .transpose();
        let insecure = insecure.map_err(|error| format!("{INSECURE}: {error}"))?;
        let mut given = variables(environment, &mut warnings);
        let shadowed = given.iter().filter_map(|variable| {
            let flag = flags
                .iter()
                .find(|flag| flag.flag.name == variable.flag.name)?;
            Some(format!(
                "etcd would not start: {} and {} are both set; using the flag",
                flag.source, variable.source
            ))
        });
        let shadowed: Vec<String> = shadowed.collect();
        given.extend(flags);
        let file = given
            .iter()
            .rfind(|one| one.flag.name == "config-file" && !one.text.is_empty());
        let file = file.map(|file| file.text.clone());
        match &file {
            Some(path) => {
                if given.len() > 1 {
                    warnings.push(format!(
                        "using only the configuration file {path}; other flags and environment variables are ignored"
                    ));
                }
                given = file::read(Path::new(path), &mut warnings)?;
            }
            None => warnings.extend(shadowed),
        }
        let mut settings = EtcdSettings::of(&given, file.is_some(), warnings)?;
        settings.arguments.insecure = insecure;
        Ok(Self::Serve(Box::new(settings)))
    }
}

/// The `ETCD_*` variables that are not empty.
fn variables(
    environment: impl IntoIterator<Item = (String, String)>,
    warnings: &mut Vec<String>,
) -> Vec<Given> {
    let mut given = Vec::new();
    for (variable, value) in environment {
        let Some(name) = variable.strip_prefix("ETCD_") else {
            continue;
        };
        match Flag::find(&super::file::kebab_case(name)) {
            Some(_) if value.is_empty() => {}
            Some(flag) => given.push(Given::new(flag, variable, value)),
            None => warnings.push(format!(
                "ignoring unrecognized environment variable {variable}"
            )),
        }
    }
    given
}

#[cfg(test)]
mod tests;
