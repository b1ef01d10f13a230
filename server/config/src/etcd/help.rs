//! The text of `quorate etcd --help`.

use super::flag::{Flag, Meaning};
use super::gates::GATES;

/// Every flag, with its effect or the reason why it has none.
pub fn help() -> String {
    let (mut mapped, mut own, mut absent, mut moot) = <(String, String, String, String)>::default();
    for flag in Flag::all() {
        let usage = match flag.default {
            "" => format!("--{}", flag.name),
            default => format!("--{} '{default}'", flag.name),
        };
        match flag.meaning {
            Meaning::Sets(..) => {
                mapped += &format!("  {usage:<55} {}\n", flag.setting().unwrap_or_default())
            }
            Meaning::Does(effect, _) => own += &format!("  {usage}\n      {effect}\n"),
            Meaning::Absent(reason) => absent += &format!("  {usage}\n      {reason}\n"),
            Meaning::Moot(reason) => moot += &format!("  {usage}\n      {reason}\n"),
        }
    }
    let gates = GATES
        .iter()
        .map(|(name, meaning)| format!("  {name}\n      {meaning}\n"));
    format!(
        "Run a Quorate server with etcd's flags, ETCD_* environment variables and configuration file.\n\n\
         Usage: quorate etcd [flags]\n       etcd [flags]\n\n\
         Flags take one dash or two, and may have the prefix experimental-.\n\n\
         Flags with their defaults and the equivalent setting in 'quorate serve --help':\n{mapped}\n\
         Other flags that take effect:\n{own}\n\
         Flags that have no effect, and log a warning if set to anything but the default:\n{absent}\n\
         Flags that have no meaning here:\n{moot}\n\
         Feature gates:\n{}",
        gates.collect::<String>()
    )
}
