//! Bootstrap: derives a member's identity from the flags of its first start.
//!
//! Initial members derive their ids as etcd does, so all get the same ones without communicating. A later member
//! contacts the existing ones ([`joining`]). Initial members that the flags do not name are found by DNS ([`srv`]), or
//! in a list that another cluster keeps ([`gathering`]). With [`automatic`], the other servers' state decides between
//! bootstrapping and joining. A join token is first exchanged for a certificate ([`enrollment`]).

pub(crate) mod automatic;
pub(crate) mod enrollment;
mod gathering;
pub(crate) mod joining;
mod proof;
pub(crate) mod proxy;
pub(crate) mod replacing;
pub(crate) mod restart;
mod srv;

use quorate_raft::{Founding, Node};
use quorate_server_base::voters;
use quorate_server_config::{Config, InitialClusterState, PeerUrl, Role};
use quorate_server_data_dir::{Identity, InitialCluster, Origin};

use self::gathering::Place;

/// The identity of a member whose data directory is empty, and which the others reach at `own`.
///
/// # Errors
/// One sentence.
pub(crate) async fn identity(
    config: &Config,
    initial: Option<&InitialCluster>,
    own: &[String],
) -> Result<Identity, String> {
    let contacts = replacing::contacts(config, None, None, own);
    if config.auto_repair && !contacts.is_empty() {
        return Ok(Box::pin(replacing::identity(&contacts, own, None)).await);
    }
    if !config.join.is_empty() {
        return joining::identity(&config.join, own).await;
    }
    if let Some(initial) = initial {
        return found(initial, config).await;
    }
    let proxied = Box::pin(proxy::discover(config, own)).await?;
    if !proxied.is_empty() {
        return joining::identity(&proxied, own).await;
    }
    if let Some(discovery) = &config.discovery_v2 {
        return match gathering::v2::gather(discovery, &config.name, Some(own)).await? {
            Place::Founder(cluster) => found(&cluster, config).await,
            Place::Surplus(_) if discovery.fallback.role().is_none() => Err(
                "the cluster of --discovery already has all its initial members; join it with --join, or set \
                 --discovery-fallback to proxy"
                    .to_owned(),
            ),
            Place::Surplus(founders) => joining::identity(&founders, own).await,
        };
    }
    if let Some(discovery) = &config.discovery_srv {
        let cluster = srv::cluster(discovery, own, &config.initial_cluster_token).await?;
        return found(&cluster, config).await;
    }
    if let Some(discovery) = &config.discovery {
        return match gathering::gather(discovery, &config.name, own).await? {
            Place::Founder(cluster) => found(&cluster, config).await,
            Place::Surplus(_) if discovery.fallback.role().is_none() => Err(format!(
                "the cluster for discovery token '{}' already has all its initial members; join it with --join, \
                 or set --discovery-fallback to learner or proxy",
                discovery.token
            )),
            Place::Surplus(founders) => joining::identity(&founders, own).await,
        };
    }
    refuse_idle_founder(config.role)?;
    if let Some(advice) = voters::advice(1) {
        tracing::warn!("{advice}");
    }
    Ok(Identity::random())
}

/// The identity of this member, if it may take it: it has not run before, and the listed members that are
/// running are in the same cluster.
///
/// # Errors
/// One sentence.
async fn found(cluster: &InitialCluster, config: &Config) -> Result<Identity, String> {
    if config.auto_repair {
        let own = &cluster.members[&cluster.member_id].peer_urls;
        let mut others = cluster.ask_others().await.into_iter();
        if others.any(|(_, known)| replacing::has_run_before(cluster, &known)) {
            let contacts = replacing::contacts(config, Some(cluster), None, own);
            return Ok(Box::pin(replacing::identity(&contacts, own, None)).await);
        }
    }
    if config.initial_cluster_state == InitialClusterState::Existing {
        return joining::identify_oneself(cluster).await;
    }
    refuse_idle_founder(config.role)?;
    for (url, known) in cluster.ask_others().await {
        if known.cluster_id != cluster.cluster_id {
            return Err(format!(
                "the directory is empty and --initial-cluster would bootstrap a new cluster, but {url} already \
                     runs in cluster {:016x}; check --data-dir. To add this member to that cluster, remove any old \
                     entry with 'quorate member remove' and start with --join instead",
                known.cluster_id
            ));
        }
        if cluster.has_started(&known) {
            return Err(format!(
                "the directory is empty, but {url} reports that member '{}' has already been started, and a \
                     member that lost its log cannot safely vote again; check --data-dir or, if the data is lost, \
                     run 'quorate member remove' and start with --join instead",
                config.name
            ));
        }
    }
    Ok(cluster.identity())
}

/// The member's role: the configured one, or the discovery fallback's if the member joined an existing cluster.
pub(crate) fn role(config: &Config, identity: &Identity) -> Role {
    let fallback = config
        .discovery
        .as_ref()
        .map(|discovery| discovery.fallback);
    let fallback = fallback.or(config.discovery_v2.as_ref().map(|v2| v2.fallback));
    let is_surplus = identity.origin() == Origin::Joined && config.etcd.proxy.is_none();
    let role = fallback.and_then(|fallback| fallback.role());
    role.filter(|_| is_surplus).unwrap_or(config.role)
}

/// Asks an existing cluster to add this member, unless it already has. Does nothing if no member's address is known.
///
/// # Errors
/// One sentence.
pub(crate) async fn join(node: &Node, config: &Config, identity: &Identity) -> Result<(), String> {
    let noted = identity.contacts().iter();
    let noted = noted.filter_map(|url| url.parse::<PeerUrl>().ok());
    let members: Vec<PeerUrl> = config.join.iter().cloned().chain(noted).collect();
    if members.is_empty() {
        return Ok(());
    }
    joining::join(node, config, &members).await
}

/// Rejects an initial member that is not a voter.
fn refuse_idle_founder(role: Role) -> Result<(), String> {
    if role == Role::Voter {
        return Ok(());
    }
    Err(
        "cannot bootstrap a cluster with a non-voting member; remove --role and include voter in --roles, or use \
         --join to join an existing cluster"
            .to_owned(),
    )
}

/// Whether a member without a log bootstraps alone, bootstraps with others, or joins.
pub(crate) fn founding(identity: &Identity) -> Founding {
    match identity.origin() {
        Origin::Alone => Founding::Alone,
        Origin::Together(founders) => Founding::Together(founders),
        Origin::Joined => Founding::Joins,
    }
}
