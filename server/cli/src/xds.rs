//! `quorate xds status`: the xDS clients of all members, and the updates that they have rejected.

use clap::Subcommand;
use futures::future::join_all;
use http::StatusCode;
use quorate_proto::etcdserverpb::{Member, MemberListRequest};
use quorate_server_admin::Admin;
use quorate_server_base::failure::Failure;
use quorate_server_base::printable::printable;
use quorate_server_diagnosis::authority;
use quorate_xds::clients::{XdsClient, XdsClients};
use serde_json::json;

use super::admin::{query_with, service_key};
use super::auth::warn_if_filtered;
use super::output::{Field, Format, Printer};
use super::reach::connect;
use super::{Connection, Ending, Required, With, failed};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate xds status
      List the Envoys and gRPC clients of all members; those that rejected an update come first on each
  quorate xds status shop/orders --output json
      Only the clients that use that service, with every detail

Exits with 1 if a client has rejected an update, or a member's clients could not be listed.";

const MAX_RESPONSE_BYTES: usize = 64 << 20;

#[derive(Debug, Subcommand)]
pub enum Action {
    /// List the connected xDS clients, and the updates that they have rejected
    #[command(after_help = EXAMPLES)]
    Status {
        /// Only the clients that use this service
        service: Option<String>,
    },
}

pub(super) async fn run(command: With<Required<Action>>) -> Ending<()> {
    let (connection, Action::Status { service }) = (command.connection, command.arguments.action);
    let mut parameters = url::form_urlencoded::Serializer::new(String::new());
    if let Some(name) = service {
        let key = service_key(&connection, &name)?;
        parameters.append_pair("service", &format!("{}/{}", key.namespace, key.name));
    }
    let path = format!("/v1/xds/clients?{}", parameters.finish());
    let listing = query_with(&connection, |channel| async move {
        let request = MemberListRequest::default();
        let listed = channel.member_list(request).await?;
        Ok((channel, listed))
    });
    let (channel, listed) = listing.await?;
    let answering = listed.header.map(|header| header.member_id);
    let parts = join_all(listed.members.iter().map(|member| {
        // The endpoint may be a proxy, behind which the advertised address cannot be reached.
        let open = (Some(member.id) == answering).then(|| channel.clone());
        clients_of(&connection, member, open, &path)
    }));

    let (mut clients, mut problems, mut filtered) = (Vec::new(), Vec::new(), false);
    for (member, part) in listed.members.iter().zip(parts.await) {
        let name = printable(&member.name, 64);
        match part {
            Ok(part) => {
                if part.total > part.clients.len() {
                    let (shown, total) = (part.clients.len(), part.total);
                    eprintln!(
                        "warning: showing {shown} of the {total} clients of member {name}; name a service to see fewer"
                    );
                }
                filtered |= part.filtered;
                clients.extend(
                    part.clients
                        .into_iter()
                        .map(|client| (name.clone(), client)),
                );
            }
            Err(why) => problems.push(format!(
                "cannot list the clients of member {name}: {}",
                printable(&why, 512)
            )),
        }
    }
    warn_if_filtered(filtered);
    print(&Printer::new(connection.output), &clients)?;
    let rejecting = clients
        .iter()
        .filter(|(_, client)| !client.rejected.is_empty())
        .count();
    if rejecting > 0 {
        problems.push(format!("clients that have rejected an update: {rejecting}; they keep their previous configuration"));
    }
    if problems.is_empty() {
        return Ok(());
    }
    Err(failed(problems.join("; ")))
}

/// Queries one member, on the `open` channel or at its advertised addresses.
async fn clients_of(
    connection: &Connection,
    member: &Member,
    open: Option<Admin>,
    path: &str,
) -> Result<XdsClients, String> {
    let querying = async {
        if let Some(channel) = open {
            return get(channel, path).await;
        }
        let mut error = "it advertises no client address".to_owned();
        for url in &member.client_ur_ls {
            match connect(connection, authority(url)).await {
                Ok(channel) => return get(channel, path).await,
                Err(why) => error = why,
            }
        }
        Err(error)
    };
    let timeout = connection.request_timeout;
    let response = tokio::time::timeout(timeout, querying).await;
    response.map_err(|_| format!("no response within {timeout:?}"))?
}

/// A request to the HTTP API on a gRPC channel, which adds TLS and the credentials.
async fn get(channel: Admin, path: &str) -> Result<XdsClients, String> {
    let response = channel.get(path, MAX_RESPONSE_BYTES).await;
    let (status, body) = response.map_err(|error| error.to_string())?;
    match status {
        StatusCode::OK => serde_json::from_slice(&body).map_err(|error| error.to_string()),
        status => Err(super::http_api::message(status, &body)),
    }
}

fn print(printer: &Printer, clients: &[(String, XdsClient)]) -> Result<(), Failure> {
    if printer.format() == Format::Json {
        let clients = clients.iter().map(|(member, client)| {
            let mut object = json!(client);
            object["member"] = json!(member);
            object
        });
        return printer.json(&clients.collect());
    }
    printer.list(&FIELDS, clients)
}

/// The columns of a client, which comes with the name of its member.
const FIELDS: [Field<(String, XdsClient)>; 7] = [
    ("node", |(_, client)| json!(client.node)),
    ("kind", |(_, client)| json!(client.kind)),
    ("member", |(member, _)| json!(member)),
    ("address", |(_, client)| json!(client.address)),
    ("services", |(_, client)| json!(client.services)),
    ("state", |(_, client)| json!(client.state)),
    ("detail", |(_, client)| detail(client).into()),
];

/// The gravest of a client's problems.
fn detail(client: &XdsClient) -> Option<String> {
    if let Some(it) = client.rejected.first() {
        return Some(format!("{} {}: {}", it.r#type, it.name, it.error));
    }
    let about = |problem: &str, name: Option<&String>| Some(format!("{problem} {}", name?));
    about("may not discover", client.denied.first())
        .or_else(|| about("no such gateway:", client.missing_gateway.as_ref()))
        .or_else(|| about("no complete view of", client.waiting.first()))
        .or_else(|| client.omitted.first().cloned())
}
