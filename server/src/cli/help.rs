//! The layout of the help: commands grouped by subject, and a `-h` that fits on a screen. `--help` has everything.

use std::ffi::OsString;
use std::fmt::Write;

use clap::builder::StyledStr;
use clap::{Arg, Command};

/// A heading, the commands that `-h` describes, and those that it only names. clap has one heading for all commands.
type Group = (&'static str, &'static str, &'static str);

const ROOT_GROUPS: [Group; 9] = [
    ("Server", "serve edge etcd", ""),
    (
        "Service discovery",
        "services instances why register",
        "deregister persistent sync bridge override audit",
    ),
    (
        "Traffic",
        "policy rollout top",
        "graph alerts gateway envoy xds",
    ),
    ("Keys and leases", "get put del watch lease", ""),
    ("Configuration", "config", ""),
    (
        "Coordination",
        "lock elect",
        "locks queue schedule partitions once barrier",
    ),
    (
        "Cluster",
        "status doctor member",
        "resize wait slots cluster-version link",
    ),
    (
        "Security",
        "login logout user role",
        "sso auth quota cert token",
    ),
    ("Storage", "snapshot", "mirror standby compact defrag"),
];

const CONFIG_GROUPS: [Group; 3] = [
    (
        "Documents",
        "publish push pull list search get versions diff status revert delete watch",
        "",
    ),
    (
        "Approval and releases of documents",
        "require-approval approve discard release pause resume promote abort",
        "",
    ),
    (
        "Plain keys under a prefix",
        "export import history rollback",
        "",
    ),
];

const CONNECTION: &str = "Connection and output";
const USUAL_CONNECTION_FLAGS: &str = "endpoints namespace output credentials user";
/// The flags that `-h` shows for `serve` and `edge`.
const USUAL_SERVER_FLAGS: &str = "config data-dir name listen-client listen-peer advertise-client initial-cluster join \
    secure join-token-file take-clients listen-dns backup-to log-level";
/// The flags that `-h` hides for the commands that register an instance.
const RARE_FLAGS: &str = "rise fall probe-ca probe-server-name probe-skip-verify probe-cert probe-key admin delta \
    envoy-threads envoy-log-level";
const SHORT_EXAMPLES: usize = 3;

/// Whether a command line that asks for help does so with `-h`.
pub(super) fn is_short(line: &[OsString]) -> bool {
    let mut words = line.iter();
    let first = words.find(|word| *word == "-h" || *word == "--help");
    first.is_some_and(|word| word == "-h")
}

/// Lays out the help of the root command and of all below it, as `-h` or as `--help` shows it.
pub(super) fn arrange(root: Command, is_short: bool) -> Command {
    let root = if is_short { shorten(root) } else { root };
    let root = root.mut_subcommands(|command| match command.get_name() {
        "config" => grouped(command, &CONFIG_GROUPS, is_short),
        _ => command,
    });
    grouped(root, &ROOT_GROUPS, is_short)
}

fn shorten(command: Command) -> Command {
    let is_server = matches!(command.get_name(), "serve" | "edge");
    let is_in = |list: &str, flag: &Arg| list.split(' ').any(|name| flag.get_long() == Some(name));
    let mut closing = first_examples(&command);
    closing += "--help shows all flags, their environment variables, and more explanation.";
    command
        .mut_args(|flag| {
            let is_unusual = if is_server {
                !is_in(USUAL_SERVER_FLAGS, &flag)
            } else if flag.get_help_heading() == Some(CONNECTION) {
                !is_in(USUAL_CONNECTION_FLAGS, &flag)
            } else {
                is_in(RARE_FLAGS, &flag)
            };
            let is_hidden = is_unusual || flag.is_hide_set();
            let flag = flag.hide(is_hidden).hide_env(true);
            if is_server {
                flag.help_heading(None)
            } else {
                flag
            }
        })
        .after_help(closing)
        .mut_subcommands(shorten)
}

/// The start of a command's list of examples and an empty line, or nothing.
fn first_examples(command: &Command) -> String {
    let text = command.get_after_help().map(ToString::to_string);
    let Some(list) = text
        .as_ref()
        .and_then(|all| all.strip_prefix("Examples:\n"))
    else {
        return String::new();
    };
    // An example's description, and the rest of a long command, are indented further.
    let mut started = 0;
    let lines = list.lines().take_while(|line| {
        started += usize::from(!line.starts_with("   "));
        !line.is_empty() && started <= SHORT_EXAMPLES
    });
    format!("Examples:\n{}\n\n", Vec::from_iter(lines).join("\n"))
}

/// Replaces a command's list of subcommands with the grouped one. Those in no group are listed last.
fn grouped(parent: Command, groups: &[Group], is_short: bool) -> Command {
    let visible = parent.get_subcommands().filter(|one| !one.is_hide_set());
    let mut remaining: Vec<&Command> = visible.collect();
    let lengths = remaining.iter().map(|one| one.get_name().len());
    let width = lengths.max().unwrap_or(0);
    let mut take = |names: &str| {
        Vec::from_iter(names.split(' ').filter_map(|name| {
            let index = remaining.iter().position(|one| one.get_name() == name)?;
            Some(remaining.remove(index))
        }))
    };
    let mut lists = Vec::new();
    for &(heading, usual, others) in groups {
        let (mut described, mut named) = (take(usual), take(others));
        if !is_short {
            described.append(&mut named);
        }
        lists.push((heading, described, named));
    }
    if !remaining.is_empty() {
        lists.push(("Other", remaining, Vec::new()));
    }

    let styles = parent.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let mut template = StyledStr::from("{about-with-newline}\n{usage-heading} {usage}\n\n");
    for (heading, described, named) in lists {
        let _ = writeln!(template, "{header}{heading}:{header:#}");
        for command in described {
            let name = command.get_name();
            let about = command.get_about().cloned().unwrap_or_default();
            let _ = writeln!(template, "  {literal}{name:width$}{literal:#}  {about}");
        }
        if !named.is_empty() {
            let names = Vec::from_iter(named.iter().map(|one| one.get_name())).join(", ");
            let _ = writeln!(template, "  also: {literal}{names}{literal:#}");
        }
        template.push_str(if is_short { "" } else { "\n" });
    }
    let _ = write!(
        template,
        "{header}Options:{header:#}\n{{options}}{{after-help}}"
    );
    parent.help_template(template)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn help(path: &[&str], flag: &str) -> String {
        let line = [&["quorate"], path, &[flag]].concat();
        let (_, parsed) = super::super::parse(line.iter().map(Into::into));
        parsed.unwrap_err().to_string()
    }

    #[test]
    fn every_short_help_fits_on_a_screen() {
        fn check(command: &mut Command, too_long: &mut Vec<String>) {
            let text = command.render_help().to_string();
            if text.lines().count() > 60 {
                too_long.push(text);
            }
            command
                .get_subcommands_mut()
                .for_each(|one| check(one, too_long));
        }
        let root = super::super::command().disable_help_subcommand(true);
        let mut root = arrange(root, true).term_width(100);
        root.build();
        let mut too_long = Vec::new();
        check(&mut root, &mut too_long);
        assert!(too_long.is_empty(), "{}", too_long.join("\n"));
    }

    #[test]
    fn the_usual_flags_exist() {
        let all = ["serve", "edge", "status"].map(|name| help(&[name], "-h"));
        let usual = [USUAL_SERVER_FLAGS, USUAL_CONNECTION_FLAGS].join(" ");
        for flag in usual.split(' ') {
            let entry = format!("--{flag}");
            let starts = |line: &str| line.split_whitespace().take(2).any(|word| word == entry);
            assert!(all.concat().lines().any(starts), "{flag}");
        }
    }

    #[test]
    fn only_the_long_help_has_the_rare_flags_and_the_exit_codes() {
        for (path, rare) in [
            (&[][..], "Exit codes"),
            (&["serve"], "--election-timeout"),
            (&["edge"], "--max-connections"),
            (&["config", "publish"], "--tls-server-name"),
        ] {
            assert!(help(path, "--help").contains(rare), "{path:?}");
            assert!(!help(path, "-h").contains(rare), "{path:?}");
        }
    }

    #[test]
    fn config_lists_documents_and_keys_apart() {
        for text in ["-h", "--help"].map(|flag| help(&["config"], flag)) {
            let (documents, keys) = text.split_once("Plain keys under a prefix:").unwrap();
            assert!(documents.contains("  publish ") && keys.contains("  rollback "));
            assert!(!text.contains("Other:"), "{text}");
        }
    }
}
