//! `quorate bridge`: copies instances between Quorate and a running Consul, Nacos or Eureka, in both directions.
//!
//! Each round reads both registries whole and writes the difference. The copies are marked with their origin and
//! outlive the process, so any process can take over at any time.
//!
//! - `plan`, `report`: which copies change, and what the status shows. They do no I/O;
//! - `registry`: what a side must offer; `cluster` is Quorate's, and `consul`, `eureka` and `nacos` use `http`;
//! - `copier`: the rounds; `side`: their writes, and the renewals; `configs`: Nacos's configurations; `leader`: which process works;
//! - `arguments`: the flags; `name`: reserving the bridge's name; `status`, `metrics`: the report's outputs.

mod arguments;
mod cluster;
mod configs;
mod consul;
mod copier;
mod eureka;
mod http;
mod leader;
mod metrics;
mod nacos;
mod name;
mod plan;
mod registry;
mod report;
mod side;
mod status;

use std::collections::BTreeSet;

use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_cli::elect::default_value;
use quorate_server_cli::job::Signals;
use quorate_server_cli::{Context, Ending, With, failure, held};
use quorate_types::ServiceKey;
use quorate_types::origin::BRIDGE;
use serde_json::json;

pub(super) use self::arguments::{BridgeArguments, EXAMPLES};
use self::arguments::{Command, Kind, OldArguments, RemoveArguments, RunArguments};
use self::cluster::Cluster;
use self::copier::Copier;
use self::plan::{Entry, Listing, plan};
use self::registry::{Registry, Trouble, each};

/// One bridge, of any number of processes.
struct Bridge<'a> {
    context: &'a Context,
    kind: Kind,
    name: String,
    /// The mark on its copies.
    origin: String,
}

impl<'a> Bridge<'a> {
    fn new(context: &'a Context, old: &OldArguments) -> Self {
        let name = old.name(&context.connection.namespace);
        Self {
            context,
            kind: old.kind,
            origin: format!("{BRIDGE}{name}"),
            name,
        }
    }

    fn namespace(&self) -> &str {
        &self.context.connection.namespace
    }

    fn election_name(&self) -> String {
        prefix(self.context, "leaders") + &self.name
    }

    fn configs_prefix(&self) -> String {
        format!("{}{}/", prefix(self.context, "configs"), self.name)
    }
}

/// The start of the keys of a namespace's bridges.
fn prefix(context: &Context, subject: &str) -> String {
    let namespace = context.connection.namespace.replace('/', "%2F");
    format!("/_quorate/bridge/{subject}/{namespace}/")
}

pub(super) async fn run(mut with: With<BridgeArguments>) -> Ending {
    let key = ServiceKey::new(&with.connection.namespace, "any");
    with.connection.namespace = key.map_err(|error| failure(&error))?.namespace().into();
    let command = async |context: &Context, given: BridgeArguments| match given.action {
        Command::Run(arguments) => Box::pin(copy(context, &arguments)).await,
        Command::Status { name, wait } => {
            Box::pin(status::run(context, name.as_deref(), wait)).await
        }
        Command::Remove(arguments) => Box::pin(remove(context, &arguments)).await,
    };
    with.run(command).await
}

async fn copy(context: &Context, arguments: &RunArguments) -> Ending {
    let bridge = Bridge::new(context, &arguments.old);
    let old = arguments.old.open(&bridge, &arguments.urls)?;
    if bridge.kind == Kind::Nacos && arguments.keep.as_duration() > nacos::CLIENT_EXPIRY {
        warn(format_args!(
            "while no process runs, Nacos drops the copies after {:?}, before --keep ends, unless its \
             nacos.naming.client.expired.time is raised",
            nacos::CLIENT_EXPIRY
        ));
    }
    let copier = Copier::new(&bridge, &old, arguments);
    if let Some(address) = &arguments.metrics_listen {
        metrics::serve(address, copier.report.subscribe()).await?;
    }
    let mut signals = Signals::catch()?;
    tokio::select! {
        Err(failure) = Box::pin(leader::run(&bridge, &copier, arguments.ttl)) => Err(failure),
        // Closing the client resigns.
        _ = signals.next() => Ok(0.into()),
    }
}

/// Removes a bridge's copies, as the leader: a running process would write them again.
async fn remove(context: &Context, arguments: &RemoveArguments) -> Ending {
    let bridge = Bridge::new(context, &arguments.old);
    let urls = arguments.urls.as_ref();
    let old = urls.map(|urls| arguments.old.open(&bridge, urls));
    let old = old.transpose()?;
    let is_known = context.call(Box::pin(bridge.check_name())).await?;
    if !is_known {
        warn(format_args!(
            "no bridge named {} has run here since its last removal; check --name and --namespace",
            bridge.name
        ));
    }
    let election = context.client.election(bridge.election_name());
    let (election, mut signals) = (election.timeout(arguments.wait), Signals::catch()?);
    let campaign = election.campaign(default_value());
    let leadership = held::acquire("the bridge's leadership", &mut signals, campaign).await;
    let _leadership = leadership.map_err(|failure| match failure.exit() {
        Exit::NotAcquired => {
            let name = &bridge.name;
            let why = format!("the bridge {name} is running (conflict); stop its processes first");
            Failure::new(Exit::NotAcquired, why)
        }
        _ => failure,
    })?;
    let [here, there] = tokio::select! {
        removed = Box::pin(remove_copies(&bridge, old.as_ref().map(|old| old.registry()))) => removed?,
        _ = signals.next() => return Err(Failure::new(Exit::Failed, "interrupted; run it again to remove the rest")),
    };
    let deleted = Box::pin(context.client.delete_prefix(bridge.configs_prefix())).await;
    deleted.map_err(|error| failure(&error))?;
    context.call(Box::pin(bridge.release_name())).await?;
    let mut text = format!("removed {here} copies from Quorate");
    if old.is_some() {
        text += &format!(", and {there} from {}", arguments.old.kind.title());
    }
    let counts = json!({"removed_from_quorate": here, "removed_from_old": old.map(|_| there)});
    context.printer.step(&[&text], &counts)?;
    Ok(0.into())
}

/// Returns the numbers of copies that Quorate and the old registry had.
async fn remove_copies(
    bridge: &Bridge<'_>,
    old: Option<&dyn Registry>,
) -> Result<[usize; 2], Failure> {
    let read = async |side: &dyn Registry, advice: &str| {
        let why = match side.read(&BTreeSet::new()).await {
            Ok(listing) => {
                listing.gap.iter().for_each(warn);
                // Consul's hidden copies leave with the bridge's node.
                match listing
                    .partial
                    .iter()
                    .find(|(_, why)| *why != consul::HIDES_INSTANCES)
                {
                    Some((service, why)) => format!("{service}: {why}"),
                    None => return Ok(listing),
                }
            }
            Err(trouble) => trouble.to_string(),
        };
        let why = format!("{why}; nothing is removed: {advice}");
        Err(Failure::new(Exit::Unavailable, why))
    };
    let there = match old {
        Some(old) => read(old, "leave out the URL if that registry is gone").await?,
        None => Listing::default(),
    };
    if old.is_some() && there.entries.is_empty() {
        warn(
            "the old registry lists no instance; if it should, check the URL, --namespace and --group",
        );
    }
    let cluster = Cluster::new(bridge);
    let here = read(&cluster, "try again").await?;
    let failed = |trouble: Trouble| {
        let why = format!("{trouble}; run it again to remove the rest");
        Failure::new(Exit::Failed, why)
    };
    let clear = async |side: &dyn Registry, source: &Listing, target: &Listing| {
        let (origin, ttl) = (&bridge.origin, quorate_types::Ttl::DEFAULT);
        let listed = Vec::from_iter(target.copies(origin));
        // A cache or an override can hide a copy, so also remove those that should be there.
        let hidden = plan(origin, ttl, Some(source), target, side).puts;
        let hidden = hidden.iter().filter(|put| put.replaces.is_none());
        let all = listed.iter().copied().chain(hidden.map(|put| &put.copy));
        for result in each(all, |copy| side.retire(copy)).await.map_err(failed)? {
            result.map_err(failed)?;
        }
        side.finish().await.map_err(failed)?;
        // In r-nacos, a listed copy can prove to be a program.
        let rest = side.read(&BTreeSet::new()).await.map_err(failed)?;
        let programs = BTreeSet::from_iter(rest.originals().map(Entry::key));
        let removed = listed.iter().filter(|one| !programs.contains(&one.key()));
        Ok::<_, Failure>(removed.count())
    };
    let from_old = match old {
        Some(old) => clear(old, &here, &there).await?,
        None => 0,
    };
    Ok([clear(&cluster, &there, &here).await?, from_old])
}
