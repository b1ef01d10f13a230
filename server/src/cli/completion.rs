//! `quorate completion`: scripts that complete commands, flags and their values in a shell.

use clap::{Args, Command};
use clap_complete::Shell;
use quorate_server_base::failure::Failure;
use quorate_server_cli::output::{Format, Printer};

pub(super) const EXAMPLES: &str = "\
Examples:
  source <(quorate completion bash)
      Add this line to ~/.bashrc
  source <(quorate completion zsh)
      Add this line to ~/.zshrc, after compinit
  quorate completion fish | source
      Add this line to ~/.config/fish/config.fish

The deb and rpm packages install the scripts for these three shells.";

#[derive(Args, Debug)]
pub(super) struct CompletionArguments {
    /// Shell to print the script for: bash, zsh, fish, elvish or powershell
    #[arg(ignore_case = true, hide_possible_values = true)]
    shell: Shell,
}

pub(super) fn run(arguments: &CompletionArguments) -> Result<(), Failure> {
    // clap_complete offers hidden commands too, and clap cannot remove one.
    let all = super::command();
    let visible = all.get_subcommands().filter(|one| !one.is_hide_set());
    let mut root = Command::new("quorate")
        .version(env!("CARGO_PKG_VERSION"))
        .subcommands(visible.cloned());
    // It also panics if it cannot write, as to a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(arguments.shell, &mut root, "quorate", &mut script);
    Printer::new(Format::Table).raw(script.trim_ascii_end())
}
