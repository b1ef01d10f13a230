//! The settings that front ends add to `quorate serve`. They come from flags, variables and the file as all others do,
//! and stay text until their front end reads them.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};

use clap::{Arg, ArgMatches, Args, Command};
use quorate_server_base::failure::{Exit, Failure};

use crate::ListenAddress;

/// The flags of the front ends, and the values that were given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FrontEndSettings {
    pub(crate) flags: Vec<Arg>,
    /// The given values, by flag name.
    values: BTreeMap<String, Vec<OsString>>,
}

/// A front end's own port for HTTP. It has the client port's TLS settings, threads and limit on connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FrontEndPort {
    /// The port's name in the ready file and the banner.
    pub name: &'static str,
    /// The kind of client that connects to the port. Error messages name it together with `flag`.
    pub purpose: &'static str,
    pub flag: &'static str,
    pub addresses: Vec<ListenAddress>,
}

impl FrontEndSettings {
    /// The flags that a struct of arguments defines.
    pub fn flags_of<A: Args>() -> Vec<Arg> {
        let command = A::augment_args(Command::new(""));
        // Without a place of their own, they follow the other flags of their heading.
        let flags = command.get_arguments().cloned();
        flags.map(|flag| flag.display_order(None)).collect()
    }

    /// The values that a command line has for these flags, which its command must define.
    pub fn read(flags: &[Arg], matches: &ArgMatches) -> Self {
        let given = |flag: &Arg| {
            let values = matches.get_raw(flag.get_id().as_str())?;
            Some((
                flag.get_long()?.to_owned(),
                values.map(OsStr::to_owned).collect(),
            ))
        };
        Self {
            values: flags.iter().filter_map(given).collect(),
            flags: flags.to_vec(),
        }
    }

    /// Only the values.
    #[must_use]
    pub fn without_flags(self) -> Self {
        Self {
            flags: Vec::new(),
            ..self
        }
    }

    /// Merges two layers of settings: `below` supplies the values that are unset here.
    pub(crate) fn over(self, mut below: Self) -> Self {
        below.values.extend(self.values);
        Self {
            values: below.values,
            ..self
        }
    }

    /// The values of one front end's flags.
    ///
    /// # Errors
    /// The flags contradict each other.
    pub fn parse<A: Args>(&self) -> Result<A, Failure> {
        let command = A::augment_args(Command::new("serve").no_binary_name(true));
        let mut line = Vec::new();
        for name in command.get_arguments().filter_map(Arg::get_long) {
            for value in self.values.get(name).into_iter().flatten() {
                line.push([OsStr::new(&format!("--{name}")), value].join(OsStr::new("=")));
            }
        }
        let matches = command
            .mut_args(|flag| flag.env(None))
            .try_get_matches_from(line);
        let parsed = matches.and_then(|matches| A::from_arg_matches(&matches));
        parsed.map_err(|error| Failure::new(Exit::Usage, error))
    }
}
