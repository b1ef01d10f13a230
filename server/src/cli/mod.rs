//! The command line: which command was asked for, and running it.
//!
//! `serve` is the server; the client commands and the agents have crates of their own.

mod completion;
mod edge;
mod etcd;
mod help;
mod line;
mod man;
#[cfg(test)]
mod reference;
mod usage;
mod version;

use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use quorate_server_agents::AgentCommand;
use quorate_server_base::failure::{Failure, no_resources};
use quorate_server_cli::ClientCommand;
use quorate_server_config::{Config, FrontEndSettings, ServeArguments, misspelt_variables};
use quorate_server_serve as serve;
use quorate_server_serve::log_output::LogOutput;
use quorate_server_serve::logging;

use self::line::Line;
use crate::front_ends;

/// A service registry and coordination server, compatible with the etcd v3 gRPC API
#[derive(Debug, Parser)]
#[command(name = "quorate", version, max_term_width = 100)]
#[command(subcommand_required = true, arg_required_else_help = true)]
#[command(after_help = CLIENT_EXIT_CODES)]
struct CommandLine {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(after_help = SERVE_EXAMPLES)]
    Serve(Box<ServeArguments>),
    Edge(Box<ServeArguments>),
    /// Run a server with etcd's flags, ETCD_* variables and configuration file
    ///
    /// The binary does the same when it is invoked under the name etcd. 'quorate etcd --help' lists the flags.
    #[command(disable_help_flag = true)]
    Etcd {
        /// etcd flags, with one dash or two
        #[arg(
            trailing_var_arg = true,
            allow_hyphen_values = true,
            value_name = "FLAG"
        )]
        line: Vec<OsString>,
    },
    #[command(flatten)]
    Client(Box<ClientCommand>),
    #[command(flatten)]
    Agent(Box<AgentCommand>),
    /// Show the version of this program; 'quorate status' shows those of the servers
    Version(version::VersionArguments),
    /// Print a shell completion script
    #[command(after_help = completion::EXAMPLES)]
    Completion(completion::CompletionArguments),
    /// Write the manual pages
    #[command(hide = true)]
    Man(man::ManArguments),
}

const CLIENT_EXIT_CODES: &str = "\
Exit codes of client commands:
  0  Success
  1  Any failure not listed below
  2  Invalid flag or argument, including a file that is not a snapshot
  4  The data directory for 'quorate snapshot restore' is not empty or is unusable
  5  A snapshot cannot be read or written, or is corrupt
  6  Key, lease, lock, instance, member, override or election leader not found
  7  No server is reachable, or the cluster has no leader
  8  A lock or leadership was not acquired, a request or wait timed out, or a change needs --yes
  9  The lock or leadership was lost while the wrapped command ran, or a kept-alive lease ended
 10  'quorate doctor' or 'quorate bridge status' found a problem
 11  The rollout that --wait waited for was rolled back or aborted
 12  The rollout that --wait waited for is paused
127  The wrapped command could not be started

Once 'quorate lock', 'quorate elect' or 'quorate register' has started a command, it exits with that command's \
exit code, or with 128 plus the number of the signal that killed it.

The connection and output flags of a client command may also come before the command. A DURATION is a number of \
seconds, or has units, such as 500ms or 1m30s.

Run 'quorate COMMAND --help' for a command's options and examples.";

const SERVE_EXAMPLES: &str = "\
Examples:
  quorate serve
      Run a single member with data in ./quorate.data and clients on 127.0.0.1:2379
  quorate serve --secure --name one --listen-client 10.0.0.1:2379 --listen-peer 10.0.0.1:2380
      Accept clients and members from other machines, with TLS and authentication
  quorate serve --join-token-file token --listen-client 10.0.0.2:2379 --listen-peer 10.0.0.2:2380 --name two
      Join that cluster with the output of 'quorate token create'
  quorate serve --listen-client 127.0.0.1:0 --listen-peer 127.0.0.1:0 --ready-file ready.json
      For tests: pick free ports and write them to ready.json
  quorate serve --insecure --name one --listen-peer 10.0.0.1:2380 --listen-client 10.0.0.1:2379 \\
      --initial-cluster one=10.0.0.1:2380,two=10.0.0.2:2380,three=10.0.0.3:2380
      Bootstrap three open members on a trusted network: run this on each, with its own name and listen addresses
  QUORATE_LOG_FORMAT=json quorate serve --config /etc/quorate.toml
      Read settings from a file, and override one with an environment variable

Flags take precedence over environment variables, and environment variables over the configuration file. An \
empty variable is unset. A DURATION needs a unit, such as 500ms, 1.5s, 1m30s or 7d. A SIZE is a number of bytes, or \
has a unit, such as 512MiB, 8Gi or 1.5GB.

On SIGTERM or SIGINT, or when the member is removed from its cluster, the server finishes in-flight requests \
and exits. A second signal makes it exit immediately, with 128 plus the signal's number.

Exit codes of the server:
  0  Clean shutdown
  1  Any failure not listed below
  2  Invalid flag, environment variable or configuration file, or settings that are unsafe
  3  Cannot listen on an address
  4  Bootstrap failed, or the data directory is unusable: not writable, not Quorate's,
     in a newer format, in use by another process, or left by a removed member
  5  Stored data cannot be read or written, is corrupt, or was deleted";

/// Runs a command line, the program's name first.
pub(crate) fn run(line: impl IntoIterator<Item = OsString>) -> ExitCode {
    let mut line = line.into_iter().peekable();
    if line.peek().is_some_and(|program| etcd::is_name(program)) {
        return etcd::run(line.skip(1));
    }
    let (line, command) = parse(line);
    let command = match command {
        Ok(command) => command,
        Err(error) => return usage::report(&error, &line),
    };
    line.unexpanded_homes()
        .for_each(quorate_server_base::failure::warn);
    match command {
        Command::Serve(arguments) => run_server(*arguments, misspelt(), serve::run),
        Command::Edge(arguments) => run_server(*arguments, misspelt(), serve::edge::run),
        Command::Etcd { line } => etcd::run(line),
        Command::Client(command) => {
            check_client_variables();
            quorate_server_cli::run(*command)
        }
        Command::Agent(command) => {
            check_client_variables();
            quorate_server_agents::run(*command)
        }
        Command::Version(arguments) => exit_code(version::run(&arguments)),
        Command::Completion(arguments) => exit_code(completion::run(&arguments)),
        Command::Man(arguments) => exit_code(man::run(&arguments)),
    }
}

fn misspelt() -> Vec<String> {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    misspelt_variables(&edge::flags(), names)
}

fn check_client_variables() {
    quorate_server_cli::check_variables(&ServeArguments::setting_names(&edge::flags()));
}

/// The whole command line, with the flags of the front ends.
fn command() -> clap::Command {
    CommandLine::command().mut_subcommands(|command| match command.get_name() {
        "serve" => command.args(front_ends::flags()),
        "edge" => edge::command(command),
        _ => command,
    })
}

fn exit_code(outcome: Result<(), Failure>) -> ExitCode {
    outcome.map_or_else(|failure| failure.report(), |()| ExitCode::SUCCESS)
}

fn parse(line: impl IntoIterator<Item = OsString>) -> (Line, Result<Command, clap::Error>) {
    let root = command();
    let line = Line::normalize(&root, line);
    let mut root = line::relax(root);
    let matches = root.try_get_matches_from_mut(&line.arguments);
    let matches = matches.map_err(|error| with_arranged_help(error, &line));
    let parsed = matches.and_then(|matches| {
        let mut command = CommandLine::from_arg_matches(&matches)?.command;
        match (&mut command, matches.subcommand()) {
            (Command::Serve(arguments), Some((_, given))) => {
                arguments.front_ends = FrontEndSettings::read(&front_ends::flags(), given);
            }
            (Command::Edge(arguments), Some((name, given))) => {
                root.find_subcommand(name)
                    .map_or(Ok(()), |edge| edge::check(edge, given))?;
                arguments.front_ends = FrontEndSettings::read(&edge::flags(), given);
            }
            _ => {}
        }
        Ok(command)
    });
    (line, parsed)
}

/// Parses the line again if it asks for help, so that no other command pays for the layout.
fn with_arranged_help(error: clap::Error, line: &Line) -> clap::Error {
    let is_short = match error.kind() {
        ErrorKind::DisplayHelp => help::is_short(&line.arguments),
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => true,
        _ => return error,
    };
    let root = line::relax(help::arrange(command(), is_short));
    let again = root.try_get_matches_from(&line.arguments);
    again.err().unwrap_or(error)
}

type Run = fn(Config, Vec<Box<dyn quorate_server_api::FrontEnd>>) -> Result<(), Failure>;

/// Runs a server to its end; `warnings` are the first it logs.
fn run_server(arguments: ServeArguments, mut warnings: Vec<String>, run: Run) -> ExitCode {
    let spelling = arguments.etcd.spelling.clone();
    let outcome = Config::resolve(arguments).and_then(|config| {
        let output = LogOutput::open(
            &config.etcd.log_targets,
            config.etcd.log_rotation,
            &mut warnings,
        );
        let output = Arc::new(output.map_err(no_resources)?);
        logging::start(
            config.log_format,
            &config.log_level,
            config.from_etcd,
            Arc::clone(&output),
        );
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        let (repairs, started) = (config.auto_repair, std::time::Instant::now());
        let outcome = run(config, front_ends::all());
        output.finish();
        if repairs && let Err(failure) = &outcome {
            serve::repair::restart(failure, started);
        }
        outcome
    });
    let Err(failure) = outcome else {
        return ExitCode::SUCCESS;
    };
    let (exit, message) = (failure.exit(), spelling.apply(&failure.to_string()));
    serve::log_output::print_within(Duration::from_secs(1), move || {
        let _ = Failure::new(exit, message).report();
    });
    ExitCode::from(exit as u8)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        CommandLine::command().debug_assert();
    }
}
