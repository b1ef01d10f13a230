//! `quorate token`: the strings with which servers join a secure cluster.

use std::io::IsTerminal as _;
use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser};
use clap::{Args, Subcommand, ValueEnum as _};
use quorate_proto::v1::{
    self, CreateJoinTokenRequest, ExtendJoinTokenRequest, ListJoinTokensRequest,
    RevokeJoinTokenRequest,
};
use quorate_server_base::address;
use quorate_server_base::authority::{DAY, JoinToken};
use quorate_server_base::failure::warn;
use quorate_server_base::readable::duration;
use quorate_server_config::{PeerUrl, Role};
use serde_json::json;

use super::cert::{call, reach};
use super::output::{Field, Printer};
use super::{Connection, Ending, Required, With, seconds};

pub(super) const EXAMPLES: &str = "\
Examples:
  (umask 077; quorate token create > join-token)
      On the new machine: quorate serve --name two --join-token-file join-token
  quorate token create --role proxy --ttl 10m
  quorate token create --role edge
  quorate token extend 3f9a1c0be472 --ttl 365d
  quorate token revoke 3f9a1c0be472

The cluster must run with --secure. A token admits any number of servers until it expires or is revoked. Every member \
receives all data and the CA's key, so treat a member's token like a root credential.";

/// Keeps the token short enough to copy.
const MAX_ADDRESSES: usize = 5;

#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// Create a join token and print it. It cannot be shown again
    Create(CreateArguments),
    /// List the tokens that have not expired
    List,
    /// Postpone the expiry of a token for edge nodes, which then need no new one
    Extend {
        /// ID of the token, as in 'quorate token list'
        id: String,
        /// How long it is valid from now, at most 3650d. A token that lasts longer stays as it is
        #[arg(long, value_name = "DURATION", value_parser = seconds, default_value = "365d")]
        ttl: Duration,
    },
    /// Revoke a token. Members that have joined with it stay; edge nodes stop serving
    Revoke {
        /// ID of the token, as in 'quorate token list'
        id: String,
    },
}

#[derive(Args, Debug)]
pub struct CreateArguments {
    /// How long the token is valid, at most 30d, or 3650d for edge nodes [default: 1h, or 365d for edge nodes]
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    ttl: Option<Duration>,
    /// Raft role of the servers that join with it, or edge
    #[arg(long, value_name = "ROLE", value_parser = roles(), default_value = "voter")]
    role: String,
    /// Comma-separated client addresses at which the new server reaches the cluster [default: the members' advertised
    /// ones]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    address: Vec<PeerUrl>,
}

impl CreateArguments {
    fn ttl(&self) -> Duration {
        self.ttl.unwrap_or(match self.role == JoinToken::EDGE {
            // Edge nodes need it at every start and renewal.
            true => DAY * 365,
            false => DAY / 24,
        })
    }
}

fn roles() -> PossibleValuesParser {
    let members = Role::value_variants()
        .iter()
        .filter_map(Role::to_possible_value);
    let edge = PossibleValue::new(JoinToken::EDGE).help("An edge node, which is no member");
    PossibleValuesParser::new(members.chain([edge]))
}

pub(super) async fn run(command: With<Required<TokenCommand>>) -> Ending<()> {
    let connection = &command.connection;
    let (server, _) = reach(connection).await?;
    let tokens = match command.arguments.action {
        TokenCommand::Create(create) => {
            let request = CreateJoinTokenRequest {
                ttl_seconds: create.ttl().as_secs(),
                role: create.role.clone(),
            };
            let created = call(connection, server.create_join_token(request)).await?;
            return print_token(created, &create, connection);
        }
        TokenCommand::List => {
            let listing = server.list_join_tokens(ListJoinTokensRequest {});
            call(connection, listing).await?.tokens
        }
        TokenCommand::Extend { id, ttl } => {
            let extending = server.extend_join_token(ExtendJoinTokenRequest {
                id: JoinToken::id_in(&id).to_ascii_lowercase(),
                ttl_seconds: ttl.as_secs(),
            });
            vec![call(connection, extending).await?]
        }
        TokenCommand::Revoke { id } => {
            let id = JoinToken::id_in(&id).to_ascii_lowercase();
            let revoking = server.revoke_join_token(RevokeJoinTokenRequest { id });
            vec![call(connection, revoking).await?]
        }
    };
    Printer::new(connection.output).list(&FIELDS, &tokens)
}

const FIELDS: [Field<v1::JoinToken>; 4] = [
    ("id", |token| json!(token.id)),
    ("role", |token| json!(token.role)),
    ("expires_at_ms", |token| (token.expires * 1_000).into()),
    ("created_by", |token| {
        token.signature.clone().unwrap_or_default().user.into()
    }),
];

/// Only the token goes to stdout, so that it can be redirected.
fn print_token(
    created: v1::CreateJoinTokenResponse,
    arguments: &CreateArguments,
    connection: &Connection,
) -> Ending<()> {
    let given: Vec<_> = arguments.address.iter().map(ToString::to_string).collect();
    let record = created.token.unwrap_or_default();
    let token = JoinToken {
        id: record.id,
        secret: created.secret.into(),
        pin: created.ca_pin,
        cluster_id: created.cluster_id,
        role: record.role,
        addresses: addresses([&given, &created.client_urls, &connection.endpoints]),
    };
    crate::output::protect_stdout()?;
    let json = json!({
        "token": token.encode(),
        "id": token.id,
        "role": token.role,
        "addresses": token.addresses,
        "expires_at_ms": record.expires * 1_000,
    });
    Printer::new(connection.output).raw_or_json(token.encode(), &json)?;
    if std::io::stderr().is_terminal() {
        warn(format_args!(
            "token {} is valid for {}; put it in a file, and run 'quorate {} --join-token-file FILE'",
            token.id,
            duration(arguments.ttl()),
            if token.role == JoinToken::EDGE {
                "edge"
            } else {
                "serve"
            }
        ));
        if token.addresses.iter().all(|one| address::is_local(one)) {
            warn(
                "it works only on this machine; for others, start the servers with routable --listen-client and --listen-peer addresses",
            );
        }
    }
    Ok(())
}

/// The addresses of the first source that has usable ones; loopback addresses only if it has no others.
fn addresses(sources: [&[String]; 3]) -> Vec<String> {
    let usable = |urls: &[String]| {
        let all = urls.iter().map(|url| address::bare(url.trim()).to_owned());
        let mut all: Vec<_> = all
            .filter(|one| address::defect(one, false).is_none())
            .collect();
        if all.iter().any(|one| !address::is_local(one)) {
            all.retain(|one| !address::is_local(one));
        }
        all.truncate(MAX_ADDRESSES);
        (!all.is_empty()).then_some(all)
    };
    sources.into_iter().find_map(usable).unwrap_or_default()
}
