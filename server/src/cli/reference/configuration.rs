//! Generates and checks `docs/reference/configuration.md`.

use clap::Arg;
use quorate_server_config::{Config, ServeArguments};

use super::markdown::table;
use super::{arguments, default_and_description, root};

const INTRODUCTION: &str = "\
<!-- Generated from the flag definitions by server/src/cli/reference/configuration.rs. Run `make docs` to update it. -->

# Configuration

This page lists the settings of `quorate serve`; those of `quorate etcd` are in [etcd's flags](etcd-flags.md). For
examples and exit codes, see [Command line](cli.md#quorate-serve).

Each setting is taken from the first of these that sets it:

1. the command-line flag;
2. the environment variable;
3. the TOML file named by `--config`;
4. the default.

Settings are read once, at startup. `--join`, `--join-or-bootstrap`, `--initial-cluster`, `--discovery`,
`--discovery-srv` and `--discovery-token` are mutually exclusive.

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

#[test]
fn reference_page_is_current() {
    let root = root();
    let settings: Vec<&Arg> = arguments(root.find_subcommand("serve").unwrap()).collect();
    let page = format!(
        "{INTRODUCTION}```toml\n{EXAMPLE_FILE}```\n\n{}\n",
        serve_flags(&settings).trim_end()
    );
    expect_test::expect_file!["../../../../docs/reference/configuration.md"].assert_eq(&page);
}

#[test]
fn the_example_file_is_valid() {
    Config::resolve(quorate_server_config::parse_file(EXAMPLE_FILE, &[]).unwrap()).unwrap();
}

/// One table for each heading of `quorate serve --help`.
fn serve_flags(settings: &[&Arg]) -> String {
    let keys = ServeArguments::setting_names(&crate::front_ends::flags());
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
