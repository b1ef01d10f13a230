//! Makes a message name the flags, variables or keys that the user of `quorate etcd` gave.
//!
//! The rest of the server knows only the flags of `quorate serve`, and names those.

use std::collections::BTreeMap;

use super::file;
use super::flag::{Flag, Given};

/// The user's spelling of each flag's name. It is empty for `quorate serve`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spelling(BTreeMap<String, String>);

impl Spelling {
    pub(super) fn of(given: &[Given], from_file: bool) -> Self {
        let mut names = BTreeMap::from([("join".to_owned(), "'quorate serve --join'".to_owned())]);
        for flag in Flag::all() {
            let spelled = match given.iter().rfind(|given| given.flag.name == flag.name) {
                Some(given) => given.source.clone(),
                None if from_file => format!("'{}'", file::key_of(flag.name)),
                None => format!("--{}", flag.name),
            };
            names.extend(flag.setting().map(|setting| (setting, spelled.clone())));
            names.insert(flag.name.to_owned(), spelled);
        }
        Self(names)
    }

    /// Replaces each `--flag` and `'setting-name'`, except in a command that the message suggests.
    pub fn apply(&self, message: &str) -> String {
        let mut in_command = false;
        let words = message.split(' ').map(|word| {
            let bare = word.trim_start_matches('(');
            let bare = bare.trim_end_matches([',', '.', ';', ':', ')']);
            in_command |= ["'quorate", "'etcdctl", "'etcdutl"].contains(&word);
            if in_command {
                in_command = !bare.ends_with('\'');
                return word.to_owned();
            }
            let quoted = bare
                .strip_prefix('\'')
                .and_then(|rest| rest.strip_suffix('\''));
            // A single word in quotes may be the user's text.
            let quoted = quoted.filter(|name| name.contains('-'));
            match bare
                .strip_prefix("--")
                .or(quoted)
                .and_then(|name| self.0.get(name))
            {
                Some(spelled) => word.replacen(bare, spelled, 1),
                None => word.to_owned(),
            }
        });
        words.collect::<Vec<_>>().join(" ")
    }
}
