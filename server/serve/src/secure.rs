//! The start of a secure member: whether it is one, and where its credentials come from.
//!
//! The CA is the one in `--ca-cert-file`, in the data directory or in a restored snapshot; or a new one, if the member
//! bootstraps a cluster alone. A member that has a join token gets a certificate now, and the CA with the log.

use std::collections::BTreeSet;

use quorate_server_base::authority::files::Files;
use quorate_server_base::authority::records::Revocations;
use quorate_server_base::authority::{Authority, Holder, JoinToken, certificate, records};
use quorate_server_base::failure::{Failure, failed, usage};
use quorate_server_base::{address, authority};
use quorate_server_config::{CaFiles, Config};
use quorate_server_data_dir::secure::{Enrollment, Setup, Undo};
use quorate_server_data_dir::{Identity, Origin, secure as directory};
use quorate_server_node::tasks::credentials::{Renewal, load_given};
use tokio::runtime::Runtime;

use super::advertised;
use crate::bootstrap::enrollment;
use crate::listener::Addresses;

/// Makes the configuration secure if a flag, the directory or a restored snapshot calls for that. Writes nothing.
///
/// # Errors
/// Another setting contradicts it.
pub(super) fn decide(config: &mut Config) -> Result<(), Failure> {
    let path = &config.data_dir;
    let has_own_tls = config.tls.client.has_certificate() || config.tls.peer.has_certificate();
    let is_secure = config.secure.enabled
        || (config.secure.if_new && !has_own_tls && Identity::of_directory(path).is_none())
        || directory::is_marked(path)
        || (directory::is_freshly_restored(path)
            && records::authority(&directory::stored_catalog(path)?).is_some());
    if is_secure {
        return config.make_secure().map_err(usage);
    }
    if config.secure.shapes_certificate() {
        return Err(usage(
            "'tls-san' and 'cert-lifetime' apply only to a secure member; add --secure",
        ));
    }
    Ok(())
}

/// Writes the member's credentials. With a join token, it also sets the members to join and the role.
///
/// Unless the directory gets an identity before the [`Undo`] is dropped, nothing of this remains.
///
/// # Errors
/// There is no CA for this member, its token is rejected, or the directory cannot be used.
pub(super) fn prepare(
    config: &mut Config,
    addresses: &Addresses,
    runtime: &Runtime,
) -> Result<(Renewal, Undo), Failure> {
    let path = config.data_dir.clone();
    let files = Files::in_directory(&path);
    let setup = Setup::begin(&path)?;
    let is_restored = directory::is_freshly_restored(&path);
    if setup.identity.is_some() && !is_restored && !directory::is_marked(&path) {
        return Err(setup.rejected(
            "it belongs to a cluster that was created without --secure. Either save a snapshot, restore it into a new \
             directory and start that with --secure; or, without downtime, turn on TLS with --cert-file and \
             --peer-cert-file, and run 'quorate auth enable'",
        ));
    }
    let mut authority = known_authority(config.secure.ca.as_ref(), &setup, config, &files)?;
    let has_certificate = authority.is_some() || files.has_member_certificate(authority::now());
    let mut enrolled = setup.enrollment();
    match (config.secure.token(), &setup.identity) {
        // The token's file may be gone, and the token expired.
        (token, Some(identity)) if has_certificate || is_restored => {
            let token = token.and_then(Result::ok);
            let is_foreign = token.is_some_and(|token| token.cluster_id != identity.cluster_id.0);
            if is_foreign && !identity.recovered && !config.force_new_cluster {
                return Err(setup.rejected(format!(
                    "it belongs to cluster {}, but the join token is for another one; to join that cluster, use an \
                     empty directory; to stay in this one, remove the token",
                    identity.cluster_id
                )));
            }
            // Flags that contradict the recorded role win, as at any restart.
            let _ = config.adopt_role(&enrolled.role);
        }
        (Some(token), _) => {
            let token = token.map_err(usage)?;
            config.adopt_role(&token.role).map_err(usage)?;
            enrolled = redeem(&token, &config.name, &setup, &files, runtime)?;
        }
        (None, _) if authority.is_some() => {}
        (None, None) => {}
        (None, Some(_)) => {
            return Err(setup.rejected(
                "it has neither the cluster's CA nor a valid certificate; start once with a new token from 'quorate \
                 token create', or with --ca-cert-file and --ca-key-file",
            ));
        }
    }
    if authority.is_none()
        && (is_restored || (setup.identity.is_none() && !config.secure.has_token()))
    {
        authority = Some(generate(config, &setup)?);
    }
    if config.join.is_empty() && (config.secure.has_token() || authority.is_none()) {
        let contacts = enrolled.contacts.iter();
        config.join = contacts.filter_map(|url| url.parse().ok()).collect();
        advertised::derive_peer_urls(config, addresses);
    }
    setup.mark(&enrolled)?;
    let renewal = Renewal {
        files,
        holder: Holder::Member(hosts(config, addresses)),
        lifetime: config.secure.lifetime(),
        given: config.secure.ca.clone(),
        authority,
    };
    let written = renewal.write(&Revocations::default());
    written.map_err(|error| setup.rejected(error))?;
    Ok((renewal, setup.finish()))
}

/// The CA from the flags, the member's own copy, or the one in its store.
fn known_authority(
    given: Option<&CaFiles>,
    setup: &Setup,
    config: &Config,
    files: &Files,
) -> Result<Option<Authority>, Failure> {
    let own = files.read_authority();
    match (given, own.map_err(|error| setup.rejected(error))?) {
        (Some(given), own) => load_given(given, own.as_ref(), files)
            .map(Some)
            .map_err(usage),
        (None, Some(own)) => Ok(Some(own)),
        (None, None) => Ok(records::authority(&directory::stored_catalog(
            &config.data_dir,
        )?)),
    }
}

/// A new CA, which only a member that starts alone may create: the others would not trust it.
fn generate(config: &Config, setup: &Setup) -> Result<Authority, Failure> {
    let is_alone = match setup.identity.as_ref().map(|identity| identity.origin()) {
        Some(Origin::Together(founders)) => founders.len() == 1,
        Some(_) => true,
        None => {
            let names: BTreeSet<_> = config.initial_cluster.iter().map(|one| &one.name).collect();
            names.len() <= 1
                && config.join.is_empty()
                && config.join_or_bootstrap.is_empty()
                && config.discovery.is_none()
                && config.discovery_srv.is_none()
        }
    };
    if !is_alone {
        return Err(usage(
            "the members of a secure cluster need one CA. To join a running cluster, give --join a token from 'quorate \
             token create'. To start several members at once, create a CA with 'quorate cert create-ca' and give it to \
             each with --ca-cert-file and --ca-key-file. For a cluster without TLS and authentication, set --insecure \
             and not --secure",
        ));
    }
    Authority::generate(authority::now()).map_err(failed)
}

/// Exchanges the token for a certificate, and stores that.
fn redeem(
    token: &JoinToken,
    name: &str,
    setup: &Setup,
    files: &Files,
    runtime: &Runtime,
) -> Result<Enrollment, Failure> {
    let key = certificate::new_key().map_err(failed)?;
    let csr = certificate::signing_request(&key).map_err(failed)?;
    let response = runtime.block_on(Box::pin(enrollment::enroll(token, name, csr)));
    let response = response.map_err(failed)?;
    let enrolled = Enrollment {
        role: token.role.clone(),
        contacts: response.peer_urls,
    };
    setup.mark(&enrolled)?;
    let written = files.write_member(&key, &response.certificate, &response.trusted);
    written.map_err(|error| setup.rejected(error))?;
    Ok(enrolled)
}

/// The names and addresses at which clients may reach this server.
pub(super) fn hosts(config: &Config, addresses: &Addresses) -> Vec<String> {
    let listed = config
        .listen_client
        .iter()
        .map(|address| address.as_str().to_owned());
    let bound = addresses.clients.iter().map(ToString::to_string);
    let urls = advertised::client_urls(config, addresses).into_iter();
    // An edge node has no peer port.
    let peers = (!config.listen_peer.is_empty()).then(|| advertised::peer_urls(config, addresses));
    let urls = urls.chain(peers.unwrap_or_default());
    let urls = urls.chain(listed).chain(bound);
    let hosts = urls
        .filter(|url| !address::is_wildcard(url) && !address::is_unix(url))
        .map(|url| {
            // An advertised URL may have no port.
            let bare = address::bare(&url);
            let host = if authority::is_host_name(bare) {
                bare
            } else {
                address::split(bare).0
            };
            host.to_owned()
        });
    let local = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
    let extra = config.secure.extra_hosts.iter().cloned();
    hosts.chain(local).chain(extra).collect()
}
