//! `quorate edge` has the settings of `quorate serve`, of which it shows and accepts only those that apply to it.

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};
use quorate_server_serve::edge;

use crate::front_ends;

const ABOUT: &str = "Run an edge node: a server without a disk that holds sessions and forwards the rest to a cluster";
const JOIN: &str = "Comma-separated client addresses of members, of which one is enough; or a token from 'quorate token create --role edge'";
const TOKEN_FILE: &str =
    "File with a token from 'quorate token create --role edge'. It is read again at each renewal";
const TLS_SAN: &str = "With a join token: comma-separated further DNS names and IP addresses for this edge node's certificate";
const LIFETIME: &str =
    "With a join token: lifetime of this edge node's certificate, from 3s to 7d [default: 24h]";
const NAME: &str =
    "Name of this edge node, as shown by 'quorate status' [default: the host's name]";
const ZONE: &str = "Failure domain of this edge node, as shown by 'quorate status' [default: none]";
const ADVERTISE: &str = "Comma-separated URLs at which clients reach this edge node. Set this when listening on 0.0.0.0 or behind NAT [default: derived from --listen-client]";
const HELP: &str = "\
Examples:
  quorate edge --join 10.0.0.1:2379 --listen-dns 127.0.0.1:8600 --listen-consul 127.0.0.1:8500
      Be this host's local agent, with clients on 127.0.0.1:2379
  quorate edge --join 10.0.0.1:2379 --listen-client 10.0.0.9:2379 --take-clients --insecure
      Take sessions off the members of an open cluster
  quorate edge --join-token-file edge-token
      Join a cluster that runs with --secure

It waits until a member responds. Signals and exit codes are those of 'quorate serve'.";

/// The flags beside those of `ServeArguments`.
pub(super) fn flags() -> Vec<Arg> {
    [front_ends::edge_flags(), edge::flags()].concat()
}

pub(super) fn command(serve: Command) -> Command {
    let shared = serve.mut_args(|flag| match flag.get_long().unwrap_or_default() {
        "join" => flag.help(JOIN).long_help(None),
        "join-token-file" => flag.help(TOKEN_FILE).long_help(None),
        "tls-san" => flag.help(TLS_SAN).long_help(None),
        "cert-lifetime" => flag.help(LIFETIME).long_help(None),
        "name" => flag.help(NAME).long_help(None),
        "zone" => flag.help(ZONE).long_help(None),
        "advertise-client" => flag.help(ADVERTISE).long_help(None),
        name if edge::SHARED_FLAGS.split(' ').any(|shared| shared == name) => flag,
        _ => flag.hide(true).env(None),
    });
    shared
        .args(flags())
        .about(ABOUT)
        .long_about(None)
        .after_help(HELP)
}

/// Rejects a flag that only a member has.
pub(super) fn check(command: &Command, given: &ArgMatches) -> Result<(), clap::Error> {
    let is_given =
        |flag: &&Arg| given.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine);
    let mut hidden = command.get_arguments().filter(|flag| flag.is_hide_set());
    hidden
        .find(is_given)
        .and_then(Arg::get_long)
        .map_or(Ok(()), |name| {
            let why = format!("only a member has --{name}; remove it, or run 'quorate serve'\n");
            Err(clap::Error::raw(ErrorKind::ArgumentConflict, why))
        })
}
