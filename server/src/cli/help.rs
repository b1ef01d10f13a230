//! The list of commands in `quorate --help`, grouped by subject. clap has only one heading for all of them.

use std::fmt::Write;

use clap::Command;
use clap::builder::StyledStr;

/// Commands that are not named here are listed last, under "Other".
const GROUPS: [(&str, &str); 9] = [
    ("Server", "serve edge etcd"),
    (
        "Service discovery",
        "services instances why register deregister persistent sync bridge override audit",
    ),
    (
        "Traffic",
        "policy rollout top graph alerts gateway envoy xds",
    ),
    ("Keys and leases", "get put del watch lease"),
    ("Configuration", "config"),
    ("Coordination", "lock elect locks queue barrier once"),
    (
        "Cluster",
        "status doctor member resize wait slots cluster-version link",
    ),
    (
        "Security",
        "login logout user role sso auth quota cert token",
    ),
    ("Storage", "snapshot mirror standby compact defrag"),
];

/// Replaces the root command's list of subcommands with the grouped one.
pub(super) fn grouped(root: Command) -> Command {
    let visible = root.get_subcommands().filter(|one| !one.is_hide_set());
    let mut remaining: Vec<&Command> = visible.collect();
    let lengths = remaining.iter().map(|one| one.get_name().len());
    let width = lengths.max().unwrap_or(0);
    let mut groups = Vec::new();
    for (heading, names) in GROUPS {
        let commands = names.split(' ').filter_map(|name| {
            let index = remaining.iter().position(|one| one.get_name() == name)?;
            Some(remaining.remove(index))
        });
        groups.push((heading, commands.collect()));
    }
    groups.push(("Other", remaining));

    let styles = root.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let mut template = StyledStr::from("{about-with-newline}\n{usage-heading} {usage}\n\n");
    for (heading, commands) in groups {
        let _ = writeln!(template, "{header}{heading}:{header:#}");
        for command in commands {
            let name = command.get_name();
            let about = command.get_about().cloned().unwrap_or_default();
            let _ = writeln!(template, "  {literal}{name:width$}{literal:#}  {about}");
        }
        template.push_str("\n");
    }
    let _ = write!(
        template,
        "{header}Options:{header:#}\n{{options}}{{after-help}}"
    );
    root.help_template(template)
}
