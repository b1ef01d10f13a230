//! One kubeconfig file, read by the rules of kubectl's YAML parser.
//!
//! That parser knows merge keys and YAML 1.1's booleans, and takes the last of equal keys.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use quorate_server_base::replacement;
use quorate_server_cli::input_file::read_text;
use quorate_yaml::{Hash, Kind, Node, Repeats, Rules, Yaml, YamlEmitter};
use serde_json::Value;

const MAX_FILE_BYTES: usize = 8 << 20;
const RULES: Rules = Rules {
    // Reading and writing recurse once for each level, also on a thread with a small stack.
    max_depth: 256,
    max_values: 1 << 20,
    max_size: 64 << 20,
    repeats: Repeats::LastWins,
    merges_quoted_key: true,
    only_first: true,
    ..Rules::DEFAULT
};

pub(super) struct File {
    path: PathBuf,
    root: Yaml,
}

/// A part of a file, with the file's path. A missing part is null.
#[derive(Clone, Copy)]
pub(super) struct Entry<'a>(&'a Path, &'a Yaml);

impl File {
    pub(super) fn read(path: PathBuf) -> Result<Self, String> {
        let text = read_text(&path, "kubeconfig", MAX_FILE_BYTES)
            .map_err(|failure| failure.to_string())?;
        let loaded = quorate_yaml::load(&text, &RULES)
            .map_err(|error| format!("{}: line {}: {}", path.display(), error.line, error.why))?;
        Ok(Self {
            path,
            root: loaded.first().map_or(Yaml::Null, typed),
        })
    }

    pub(super) fn root(&self) -> Entry<'_> {
        Entry(&self.path, &self.root)
    }

    /// `kind` is `cluster`, `context` or `user`.
    pub(super) fn find(&self, kind: &str, name: &str) -> Option<Entry<'_>> {
        let mut entries = self.root().list(&format!("{kind}s"));
        Some(
            entries
                .find(|entry| entry.child("name").scalar() == name)?
                .child(kind),
        )
    }

    /// Changes settings of a user's `auth-provider`, under kubectl's lock. The file is written in place, so it keeps
    /// its links, owner and mode.
    pub(super) fn update_auth_provider(
        path: &Path,
        user: &str,
        settings: &[(&str, &str)],
    ) -> Result<(), String> {
        let mut lock = path.as_os_str().to_owned();
        lock.push(".lock");
        std::fs::File::create_new(&lock)
            .map_err(|error| format!("cannot create {}: {error}", lock.display()))?;
        let written = Self::read(path.to_owned()).and_then(|mut file| {
            let config = file
                .auth_provider(user)
                .ok_or("the user has no auth-provider now")?;
            for (key, value) in settings {
                config.replace(Yaml::String((*key).into()), Yaml::String((*value).into()));
            }
            let mut text = String::new();
            YamlEmitter::new(&mut text)
                .dump(&file.root)
                .map_err(|error| error.to_string())?;
            let unfinished = format!(".kubeconfig.{}.part", std::process::id());
            replacement::replace(path, (text + "\n").as_bytes(), 0o600, unfinished)
                .map_err(|error| error.to_string())
        });
        drop(std::fs::remove_file(lock));
        written
    }

    fn auth_provider(&mut self, user: &str) -> Option<&mut Hash> {
        fn child<'a>(parent: &'a mut Yaml, key: &str) -> Option<&'a mut Yaml> {
            parent.as_mut_hash()?.get_mut(&Yaml::String(key.into()))
        }
        let mut users = child(&mut self.root, "users")?.as_mut_vec()?.iter_mut();
        let user = users.find(|entry| Entry(&self.path, entry).child("name").scalar() == user)?;
        ["user", "auth-provider", "config"]
            .into_iter()
            .try_fold(user, child)?
            .as_mut_hash()
    }
}

impl<'a> Entry<'a> {
    pub(super) fn null() -> Self {
        Self(Path::new(""), &Yaml::Null)
    }

    pub(super) fn file(self) -> &'a Path {
        self.0
    }

    pub(super) fn child(self, key: &str) -> Self {
        let value = self
            .1
            .as_hash()
            .and_then(|all| all.get(&Yaml::String(key.into())));
        Self(self.0, value.unwrap_or(&Yaml::Null))
    }

    pub(super) fn list(self, key: &str) -> impl Iterator<Item = Self> + use<'a> {
        let items = self.child(key).1.as_vec().into_iter().flatten();
        items.map(move |item| Self(self.0, item))
    }

    pub(super) fn keys(self) -> impl Iterator<Item = &'a str> {
        self.1
            .as_hash()
            .into_iter()
            .flat_map(|all| all.keys().filter_map(Yaml::as_str))
    }

    /// An empty setting is an absent one.
    pub(super) fn text(self, key: &str) -> Option<&'a str> {
        match self.child(key).1 {
            Yaml::Real(text) | Yaml::String(text) if !text.is_empty() => Some(text),
            _ => None,
        }
    }

    pub(super) fn flag(self, key: &str) -> bool {
        self.child(key).json() == true
    }

    /// Empty unless this is a string, a number or a boolean.
    pub(super) fn scalar(self) -> String {
        match self.1 {
            Yaml::Integer(number) => number.to_string(),
            Yaml::Boolean(value) => value.to_string(),
            Yaml::Real(text) | Yaml::String(text) => text.clone(),
            _ => String::new(),
        }
    }

    pub(super) fn json(self) -> Value {
        let at = |value| Self(self.0, value);
        match self.1 {
            Yaml::Hash(all) => all
                .iter()
                .map(|(key, value)| (at(key).scalar(), at(value).json()))
                .collect(),
            Yaml::Array(all) => all.iter().map(|item| at(item).json()).collect(),
            Yaml::String(text) => text.as_str().into(),
            Yaml::Real(text) if old_boolean(text).is_some() => old_boolean(text).into(),
            _ => self.scalar().parse().unwrap_or_default(),
        }
    }

    pub(super) fn path(self, key: &str) -> Option<PathBuf> {
        Some(self.0.parent()?.join(self.text(key)?))
    }

    pub(super) fn is_inline(self, key: &str) -> bool {
        self.text(&format!("{key}-data")).is_some()
    }

    /// The contents of `KEY-data`, or else of the file that `KEY` names.
    pub(super) fn pem(self, key: &str) -> Result<Option<Vec<u8>>, String> {
        if let Some(data) = self.text(&format!("{key}-data")) {
            let data = BASE64_STANDARD.decode(data.split_whitespace().collect::<String>());
            return data
                .map(Some)
                .map_err(|_| format!("{key}-data is not base64"));
        }
        let text = self
            .path(key)
            .map(|path| read_text(&path, key, MAX_FILE_BYTES));
        let text = text.transpose().map_err(|failure| failure.to_string())?;
        Ok(text.map(String::into_bytes))
    }
}

/// The booleans that only YAML 1.1 has.
fn old_boolean(text: &str) -> Option<bool> {
    match text {
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => Some(true),
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => Some(false),
        _ => None,
    }
}

fn typed(node: &Node) -> Yaml {
    match node.kind() {
        Kind::Scalar(scalar) => match &scalar.text {
            text if !scalar.is_plain() => Yaml::String(text.clone()),
            _ if scalar.spells_null() => Yaml::Null,
            // A real keeps its spelling, and is written back without quotes.
            text if old_boolean(text).is_some() => Yaml::Real(text.clone()),
            text => Yaml::from_str(text),
        },
        Kind::Sequence(items) => Yaml::Array(items.iter().map(typed).collect()),
        Kind::Mapping(entries) => {
            let entries = entries.iter();
            Yaml::Hash(
                entries
                    .map(|(key, value)| (typed(key), typed(value)))
                    .collect(),
            )
        }
    }
}
