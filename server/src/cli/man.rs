//! `quorate man`: writes a manual page for each command, from its help.

use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::{Args, Command};
use clap_mangen::Man;
use clap_mangen::roff::{Roff, bold, roman};
use quorate_server_base::failure::{Exit, Failure};

#[derive(Args, Debug)]
pub(super) struct ManArguments {
    /// Directory for quorate.1 and the pages of the commands. It is created if necessary
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
}

pub(super) fn run(arguments: &ManArguments) -> Result<(), Failure> {
    let mut root = super::command().disable_help_subcommand(true);
    root.build();
    let written = fs::create_dir_all(&arguments.out).and_then(|()| write(&root, &arguments.out));
    written.map_err(|error| {
        let directory = arguments.out.display();
        Failure::new(
            Exit::Failed,
            format!("cannot write to {directory}: {error}; check --out and its permissions"),
        )
    })
}

/// Writes the pages of a command and its subcommands.
fn write(command: &Command, directory: &Path) -> io::Result<()> {
    // clap_mangen's own synopsis lacks the values of flags, and the `--` before a wrapped command.
    let usage = command.clone().render_usage().to_string();
    let usage = usage.trim_start_matches("Usage: ").to_owned();
    let man = Man::new(command.clone().override_usage(usage))
        // Without a date the pages are reproducible. An unquoted empty one would shift the other fields.
        .date("\"\"")
        .source(concat!("Quorate ", env!("CARGO_PKG_VERSION")))
        .manual("Quorate Manual");
    let mut page = Vec::new();
    man.render_title(&mut page)?;
    man.render_name_section(&mut page)?;
    man.render_synopsis_section(&mut page)?;
    man.render_description_section(&mut page)?;
    man.render_options_section(&mut page)?;
    if command.has_subcommands() {
        man.render_subcommands_section(&mut page)?;
    }
    closing_sections(command).to_writer(&mut page)?;
    fs::write(directory.join(man.get_filename()), page)?;
    let mut visible = command.get_subcommands().filter(|one| !one.is_hide_set());
    visible.try_for_each(|subcommand| write(subcommand, directory))
}

/// The text after the options. clap_mangen would reflow its examples and exit codes, under the heading EXTRA.
fn closing_sections(command: &Command) -> Roff {
    let mut roff = Roff::new();
    let text = command.get_after_help().map(ToString::to_string);
    let mut section = "";
    for block in text.iter().flat_map(|text| text.split("\n\n")) {
        let (heading, body) = match block.split_once(":\n") {
            Some(("Examples", lines)) => ("EXAMPLES", lines),
            Some((title, _)) if title.starts_with("Exit codes") => ("EXIT STATUS", block),
            _ => ("NOTES", block),
        };
        if std::mem::replace(&mut section, heading) == heading {
            roff.control("PP", []);
        } else {
            roff.control("SH", [heading]);
        }
        roff.control(if heading == "NOTES" { "fi" } else { "nf" }, []);
        for line in body.lines() {
            roff.text([roman(line)]);
        }
    }
    let name = command.get_display_name().unwrap_or_default();
    let parent = name.strip_suffix(command.get_name());
    if let Some(parent) = parent.and_then(|parent| parent.strip_suffix('-')) {
        roff.control("SH", ["SEE ALSO"]);
        roff.text([bold(parent), roman("(1)")]);
    }
    roff
}
