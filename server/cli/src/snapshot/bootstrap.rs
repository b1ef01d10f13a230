//! `quorate snapshot restore --if-first-of`: a restore that may run before every start of every server.
//!
//! It restores only where `serve --join-or-bootstrap` would create an empty cluster. A server that does not respond may
//! hold a cluster's data, so silence never permits a restore.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use futures::future::join_all;
use quorate_server_base::address::{same, split};
use quorate_server_base::authority::{self, Authority, Holder, certificate};
use quorate_server_base::dial::{Outgoing, Policy};
use quorate_server_base::failure::{Failure, warn};
use quorate_server_base::peer_client;
use quorate_server_base::peer_state::{Peer, query};
use quorate_server_config::PeerUrl;
use quorate_server_data_dir::secure::Setup;
use quorate_tls::Connector;
use quorate_types::Error;
use tokio::time::sleep;

use crate::usage;

const RETRY_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Args, Debug, Default)]
pub(super) struct BootstrapFlags {
    /// Comma-separated peer addresses, as in 'serve --join-or-bootstrap'. Restore only on the first of these servers,
    /// and wait until all others respond that they are empty. Do nothing, with exit code 0, on the others, or if the
    /// directory or another server belongs to a cluster
    #[arg(
        long,
        value_name = "HOST:PORT",
        value_delimiter = ',',
        hide_short_help = true,
        requires = "own_peer",
        conflicts_with = "initial_cluster"
    )]
    if_first_of: Vec<PeerUrl>,
    /// This server's peer address, for --if-first-of
    #[arg(
        long,
        value_name = "HOST:PORT",
        hide_short_help = true,
        requires = "if_first_of"
    )]
    own_peer: Option<PeerUrl>,
    /// The --ca-cert-file of the servers in --if-first-of, if they are secure
    #[arg(long, value_name = "FILE", hide_short_help = true, requires_all = ["if_first_of", "peer_ca_key_file"])]
    peer_ca_cert_file: Option<PathBuf>,
    /// Private key of --peer-ca-cert-file
    #[arg(
        long,
        value_name = "FILE",
        hide_short_help = true,
        requires = "peer_ca_cert_file"
    )]
    peer_ca_key_file: Option<PathBuf>,
}

impl BootstrapFlags {
    /// The reason not to restore, if there is one. Waits for the other servers without a time limit.
    pub(super) async fn reason_to_skip(&self, data_dir: &Path) -> Result<Option<String>, Failure> {
        let (Some(own), Some((first, others))) = (&self.own_peer, self.if_first_of.split_first())
        else {
            return Ok(None);
        };
        if !same(own.as_str(), first.as_str()) {
            return Ok(Some(format!("only {} restores", first.address())));
        }
        // This also removes the credentials of a server that stopped before it joined. An unusable directory is left to
        // the server if a cluster exists, and otherwise fails the restore.
        if Setup::begin(data_dir).is_ok_and(|setup| setup.identity.is_some()) {
            return Ok(Some("the directory belongs to a cluster".to_owned()));
        }
        if let (Some(certificates), Some(key)) = (&self.peer_ca_cert_file, &self.peer_ca_key_file) {
            let connector = member_connector(own, certificates, key);
            peer_client::use_tls(Outgoing {
                connector: connector.map_err(usage)?,
                policy: Policy::Always,
                ..Outgoing::default()
            });
        }
        let mut logged = String::new();
        loop {
            let states = join_all(others.iter().map(is_member)).await;
            if let Some(member) = states.iter().position(|state| *state == Ok(true)) {
                let address = others[member].address();
                return Ok(Some(format!("{address} belongs to a cluster")));
            }
            let Some(why) = states.into_iter().find_map(Result::err) else {
                return Ok(None);
            };
            if why != logged {
                warn(format_args!(
                    "waiting, because a restore needs every listed server to be running and empty: {why}"
                ));
                logged = why;
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Presents a member's certificate, which the peer port of a secure server requires. Its key is never stored.
fn member_connector(own: &PeerUrl, certificates: &Path, key: &Path) -> Result<Connector, Error> {
    let now = authority::now();
    let ca = Authority::load(certificates, key, now)?;
    let holder = Holder::Member(vec![split(own.as_str()).0.to_owned()]);
    let key = certificate::new_key()?;
    let issued = certificate::pem([ca.issue(&holder, &key, authority::ROOT_LIFETIME, now)?]);
    Connector::default()
        .with_server_uri_prefix(authority::MEMBER_URI_PREFIX)
        .with_ca_pem(certificate::pem(ca.trusted()).as_bytes())?
        .with_identity_pem(issued.as_bytes(), key.serialize_pem().as_bytes())
}

/// False for an empty server. The error says why the state is unknown.
async fn is_member(url: &PeerUrl) -> Result<bool, String> {
    match Box::pin(query(url.as_str())).await {
        Peer::Empty => Ok(false),
        Peer::Member(_) => Ok(true),
        Peer::Unknown(why) => Err(why),
    }
}
