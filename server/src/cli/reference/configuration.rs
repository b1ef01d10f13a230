//! Generates and checks `docs/reference/configuration.md`.

use clap::Arg;

use super::markdown::{inline, table};
use super::{arguments, default_and_description, root};
use crate::config::{Config, ETCD_FLAGS, EtcdMeaning, ServeArguments};

const INTRODUCTION: &str = "\
<!-- Generated from the flag definitions by server/src/cli/reference/configuration.rs. Run `make docs` to update it. -->

# Configuration

This page lists the settings of `quorate serve`, then the [etcd flags](#etcd-flags) that `quorate etcd` accepts. For
examples and exit codes, see [Command line](cli.md#quorate-serve).

Each setting is taken from the first of these that sets it:

1. the command-line flag;
2. the environment variable;
3. the TOML file named by `--config`;
4. the default.

Settings are read once, at startup. `--join`, `--join-or-bootstrap`, `--initial-cluster`, `--discovery-srv` and
`--discovery-token` are mutually exclusive.

[Input forms](input-forms.md) describes how to write a `DURATION`, a `SIZE` and the other values. A `BOOL` flag alone
means `true`. An empty variable is unset, and a variable whose name is close to a setting's, such as `QUORATE_DATADIR`,
logs a warning.

In the file, a value is a string with the same syntax as the flag's, or a TOML number, boolean or array of strings.
An unknown key in the file is an error. An example file:

";

const EXAMPLE_FILE: &str = r#"name = "one"
data-dir = "/var/lib/quorate"
listen-client = ["10.0.0.1:2379", "127.0.0.1:2379"]
listen-peer = ["10.0.0.1:2380"]
initial-cluster = ["one=10.0.0.1:2380", "two=10.0.0.2:2380", "three=10.0.0.3:2380"]
auto-compaction-retention = "1h"
auto-promote = true
max-connections = 20000
quota = "2GiB"
"#;

const ETCD_INTRODUCTION: &str = "\
## etcd flags

`quorate etcd`, or the binary invoked under the name `etcd`, is configured as etcd is, and does not read `QUORATE_*`
variables. See also [Migrating from etcd](../guides/migrating-from-etcd.md).

- Flags take one dash or two, and any flag may have the prefix `experimental-`. An unknown flag is an error.
- Each flag has an environment variable: `--data-dir` is `ETCD_DATA_DIR`. The flag takes precedence. An unknown `ETCD_*`
  variable logs a warning.
- `--config-file` names a YAML file in etcd's format. With it, all other flags and variables are ignored. An unknown key
  logs a warning.
- Numbers without a unit have etcd's units: `--heartbeat-interval` and `--election-timeout` are in milliseconds, and sizes
  are in bytes. A `--quota-backend-bytes` of 0 selects the default of `--quota`, and a negative value disables the quota.
- Advertised URLs that are not set are derived as for `quorate serve`.
- Only `https://` in a listen URL turns [TLS](../operations/tls.md) on. Without it, the TLS flags log a warning, and
  **the port has no encryption**.

";

#[test]
fn reference_page_is_current() {
    let root = root();
    let settings: Vec<&Arg> = arguments(root.find_subcommand("serve").unwrap()).collect();
    let page = format!(
        "{INTRODUCTION}```toml\n{EXAMPLE_FILE}```\n\n{}{ETCD_INTRODUCTION}{}",
        serve_flags(&settings),
        etcd_flags(&settings)
    );
    expect_test::expect_file!["../../../../docs/reference/configuration.md"].assert_eq(&page);
}

#[test]
fn the_example_file_is_valid() {
    Config::resolve(crate::config::parse_file(EXAMPLE_FILE).unwrap()).unwrap();
}

/// One table for each heading of `quorate serve --help`.
fn serve_flags(settings: &[&Arg]) -> String {
    let keys = ServeArguments::setting_names();
    let mut headings = vec![None];
    for setting in settings {
        if !headings.contains(&setting.get_help_heading()) {
            headings.push(setting.get_help_heading());
        }
    }
    let sections = headings.into_iter().map(|heading| {
        let group = settings
            .iter()
            .filter(|setting| setting.get_help_heading() == heading);
        let rows = group.map(|setting| {
            let mut names = format!("`{setting}`");
            if let Some(variable) = setting.get_env() {
                names += &format!("<br>`{}`", variable.display());
            }
            if let Some(key) = keys.iter().find(|key| setting.get_long() == Some(key)) {
                names += &format!("<br>`{key}`");
            }
            let [default, description] = default_and_description(setting);
            [names, default, description]
        });
        let table = table(["Flag, variable, TOML key", "Default", "Description"], rows);
        format!("## {}\n\n{table}", heading.unwrap_or("General"))
    });
    sections.collect()
}

/// etcd's flags, grouped by how they are handled.
fn etcd_flags(settings: &[&Arg]) -> String {
    let (mut supported, mut warned, mut rejected) = (Vec::new(), Vec::new(), Vec::new());
    let mut ignored = String::new();
    // `--config-file` is read before the table is consulted, and the introduction describes it.
    for flag in ETCD_FLAGS.iter().filter(|flag| flag.name != "config-file") {
        let name = format!("`--{}`", flag.name);
        let default = match flag.default {
            "" => String::new(),
            default => format!("`{default}`"),
        };
        match flag.meaning {
            EtcdMeaning::Sets(field, _) => {
                let setting = settings.iter().find(|setting| setting.get_id() == field);
                let long = setting.and_then(|setting| setting.get_long());
                let long = long.unwrap_or_else(|| panic!("{name} maps to unknown setting {field}"));
                supported.push([name, default, format!("`--{long}`")]);
            }
            EtcdMeaning::Absent(reason) => warned.push([name, default, inline(reason)]),
            EtcdMeaning::Refused(reason) => rejected.push([name, default, inline(reason)]),
            EtcdMeaning::Moot => ignored += &format!("- {name}\n"),
        }
    }
    format!(
        "### Supported\n\n{}\
         ### Ignored with a warning\n\n\
         Any value but the default logs a warning, and the server starts.\n\n{}\
         ### Rejected\n\nAny value but the default stops the server from starting, with exit code 2.\n\n{}\
         ### Ignored silently\n\nThese flags are accepted and have no effect.\n\n{ignored}",
        table(["etcd flag", "Default", "`quorate serve` flag"], supported),
        table(["etcd flag", "Default", "Reason"], warned),
        table(["etcd flag", "Default", "Reason"], rejected),
    )
}
