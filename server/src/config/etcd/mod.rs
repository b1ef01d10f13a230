//! Settings as etcd takes them: its flags, its `ETCD_…` variables, its configuration file.
//!
//! They become the settings of `quorate serve`, with etcd's defaults. What has no counterpart is told, so that
//! nobody relies on it; what must not be ignored is an error.

mod file;
mod flags;
mod line;
mod options;

use std::path::PathBuf;

pub(crate) use self::flags::{FLAGS, Flag, Meaning};
pub(crate) use self::options::EtcdOptions;
use super::{ListenAddress, LogFormat, ServeArguments};

/// Flags for which earlier releases took any value. Those had no TLS, so without it a wrong value is only a warning.
const ONCE_IGNORED: [&str; 9] = [
    "auth-token",
    "auth-token-ttl",
    "bcrypt-cost",
    "cipher-suites",
    "host-whitelist",
    "listen-metrics-urls",
    "self-signed-cert-validity",
    "tls-max-version",
    "tls-min-version",
];

/// A flag, and what it was set to.
type Given = (&'static Flag, String);

/// What an etcd would have been started with.
#[derive(Debug)]
pub(crate) struct EtcdSettings {
    pub(crate) arguments: ServeArguments,
    /// What was asked for and is not there; each a sentence.
    pub(crate) warnings: Vec<String>,
}

/// What a command line asks for.
#[derive(Debug)]
pub(crate) enum EtcdRequest {
    Serve(Box<EtcdSettings>),
    Version,
    Help,
}

impl EtcdRequest {
    /// Reads a command line without the program's name, and the environment. As in etcd, a flag wins over its
    /// variable, and with a configuration file only that counts.
    ///
    /// # Errors
    /// One sentence.
    pub(crate) fn read(
        line: impl IntoIterator<Item = String>,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, String> {
        let mut given = match line::parse(line)? {
            line::Line::Version => return Ok(Self::Version),
            line::Line::Help => return Ok(Self::Help),
            line::Line::Flags(given) => given,
        };
        let mut warnings = Vec::new();
        for (variable, value) in environment {
            let Some(name) = variable.strip_prefix("ETCD_") else {
                continue;
            };
            let name = name.to_lowercase().replace('_', "-");
            match Flag::find(&name) {
                Some(_) if value.is_empty() => {}
                // The first one counts.
                Some(flag) => given.push((flag, line::normal(flag, value)?)),
                None => warnings.push(format!(
                    "ignoring unrecognized environment variable {variable}"
                )),
            }
        }
        if let Some((_, path)) = given.iter().find(|(flag, _)| flag.name == "config-file") {
            let path = PathBuf::from(path);
            if given.len() > 1 {
                warnings.push(format!(
                    "using only the configuration file {}; other flags and environment variables are ignored",
                    path.display()
                ));
            }
            let file = file::read(&path)?;
            given = file.given;
            warnings.extend(file.unknown);
        }
        let settings = EtcdSettings::of(given, warnings)?;
        Ok(Self::Serve(Box::new(settings)))
    }
}

impl EtcdSettings {
    fn of(given: Vec<Given>, mut warnings: Vec<String>) -> Result<Self, String> {
        let mut arguments = ServeArguments {
            from_etcd: true,
            etcd: EtcdOptions {
                strict_reconfig_check: true,
                max_learners: Some(1),
                slow_request: Some(std::time::Duration::from_millis(300)),
                ..EtcdOptions::default()
            },
            ..ServeArguments::default()
        };
        let mut tls_errors = Vec::new();
        // From behind, so that the first one counts.
        for (flag, value) in given.iter().rev() {
            let told = |error| format!("invalid value '{value}' for --{}: {error}", flag.name);
            match flag.meaning {
                Meaning::Sets(_, set) if ONCE_IGNORED.contains(&flag.name) => {
                    tls_errors.extend(set(&mut arguments, value).map_err(told).err());
                }
                Meaning::Sets(_, set) => set(&mut arguments, value).map_err(told)?,
                Meaning::Moot => {}
                Meaning::Absent(instead) if value != flag.default => {
                    warnings.push(format!("--{} has no effect: {instead}", flag.name));
                }
                Meaning::Refused(instead) if value != flag.default => {
                    return Err(format!("--{} is not supported: {instead}", flag.name));
                }
                Meaning::Absent(_) | Meaning::Refused(_) => {}
            }
        }
        let listens = [&arguments.listen_client, &arguments.listen_peer];
        let uses_tls = listens
            .into_iter()
            .flatten()
            .flatten()
            .any(ListenAddress::is_tls);
        for error in tls_errors {
            if uses_tls {
                return Err(error);
            }
            warnings.push(format!("ignoring the {error}"));
        }
        let name = arguments.name.get_or_insert_with(|| "default".to_owned());
        let directory = PathBuf::from(format!("{name}.etcd"));
        arguments.data_dir.get_or_insert(directory);
        let token = || "etcd-cluster".to_owned();
        arguments.initial_cluster_token.get_or_insert_with(token);
        arguments.log_format.get_or_insert(LogFormat::Json);
        Ok(Self {
            arguments,
            warnings,
        })
    }
}

/// The flags that count here, and those that are taken without an effect.
pub(crate) fn help() -> String {
    let (mut supported, mut ignored) = (String::new(), String::new());
    for flag in FLAGS {
        let usage = match flag.default {
            "" => format!("--{}", flag.name),
            default => format!("--{} '{default}'", flag.name),
        };
        match flag.meaning {
            Meaning::Sets(setting, _) => {
                supported += &format!("  {usage:<55} {}\n", setting.replace('_', "-"));
            }
            Meaning::Absent(instead) => ignored += &format!("  {usage:<38} {instead}\n"),
            Meaning::Moot | Meaning::Refused(_) => {}
        }
    }
    format!(
        "Run a Quorate server with etcd's flags, ETCD_* environment variables and configuration file.\n\n\
         Usage: quorate etcd [flags]\n       etcd [flags]\n\n\
         Flags take one dash or two. --config-file FILE reads a YAML file instead of flags and variables.\n\n\
         Supported flags, with their defaults and the equivalent setting in 'quorate serve --help':\n{supported}\n\
         Flags that have no effect, and log a warning if set to anything but the default:\n{ignored}\n\
         Flags for etcd v2 are rejected. Other etcd flags are silently ignored.\n"
    )
}

#[cfg(test)]
mod tests;
