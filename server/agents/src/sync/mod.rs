//! `quorate sync kubernetes`: registers a Kubernetes cluster's EndpointSlices as instances.
//!
//! The instances are persistent, so they do not depend on this process. Only the elected copy reads Kubernetes, and it
//! starts each term with new lists: a standby's old view could remove what the previous leader registered.
//!
//! - `arguments`: the flags; `kubeconfig`, `kubeconfig_file`: the settings for Kubernetes;
//! - `credentials`, `exec_plugin`, `oidc`: the login; `api_server`: the requests;
//! - `reflector`: one list and watch; `writer`: the changes in Quorate; `health`: problems and metrics;
//! - `members`: `quorate sync members`, which shares the client for Kubernetes.
//!
//! `quorate_kubernetes` decides what changes.

mod api_server;
mod arguments;
mod credentials;
mod exec_plugin;
mod health;
mod kubeconfig;
mod kubeconfig_file;
mod members;
mod oidc;
mod reflector;
mod writer;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::select_all;
use parking_lot::Mutex;
use quorate::ErrorCode;
use quorate::election::{Election, Leadership};
use quorate_http::Backoff;
use quorate_kubernetes::Reconciler;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_cli::elect::default_value;
use quorate_server_cli::job::Signals;
use quorate_server_cli::{Context, Ending, With, failed, failure, held, usage};
use quorate_types::DEFAULT_NAMESPACE;
use serde_json::json;
use tokio::sync::Notify;

use self::api_server::ApiServer;
pub(super) use self::arguments::{EXAMPLES, SyncArguments};
use self::arguments::{KubernetesArguments, Source};
use self::health::Health;
use self::reflector::{Reflector, Resource};
use self::writer::Writer;

/// The elections are this prefix and a cluster's name.
const ELECTIONS: &str = "/_quorate/sync/kubernetes/";
const MISSING_RIGHTS: &str = "the sync's user needs the right 'operate' on the services, and 'readwrite' on the key \
                              prefix /_quorate/sync/";
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// The state that the reflectors and the writer of one term of leadership share.
struct Term {
    reconciler: Mutex<Reconciler>,
    /// Notified after each update of the reconciler from Kubernetes.
    updated: Notify,
    health: Arc<Health>,
}

impl Term {
    fn new(reconciler: Reconciler, health: Arc<Health>) -> Self {
        Self {
            reconciler: Mutex::new(reconciler),
            updated: Notify::new(),
            health,
        }
    }
}

pub(super) async fn run(with: With<SyncArguments>) -> Ending {
    let connection = with.connection;
    match with.arguments.action {
        Source::Members(arguments) => Box::pin(members::run(&arguments, &connection)).await,
        Source::Kubernetes(arguments) => {
            Box::pin(sync_endpoints(With::new(*arguments, connection))).await
        }
    }
}

async fn sync_endpoints(mut with: With<KubernetesArguments>) -> Ending {
    // Here the flag may be a list, which the client would reject.
    let namespaces = std::mem::replace(&mut with.connection.namespace, DEFAULT_NAMESPACE.into());
    let command = async |context: &Context, arguments: KubernetesArguments| {
        let name = format!("{ELECTIONS}{}", arguments.cluster);
        let election = context.client.election(name).ttl(arguments.ttl);
        if arguments.remove {
            if namespaces != DEFAULT_NAMESPACE {
                let why =
                    "--remove covers all namespaces; leave out --namespace and QUORATE_NAMESPACE";
                return Err(usage(why));
            }
            return Box::pin(remove(context, &arguments, election)).await;
        }
        let syncer = Syncer {
            namespaces: arguments.namespaces(&namespaces)?,
            api: kubeconfig::locate(
                arguments.kubeconfig.as_deref(),
                arguments.context.as_deref(),
            )?,
            health: Arc::default(),
            context,
            arguments,
        };
        if let Some(address) = &syncer.arguments.metrics_listen {
            syncer.health.serve(address).await?;
        }
        let mut signals = Signals::catch()?;
        tokio::select! {
            Err(failure) = Box::pin(syncer.run(&election)) => Err(failure),
            // Closing the client resigns.
            _ = signals.next() => Ok(0.into()),
        }
    };
    with.run(command).await
}

struct Syncer<'a> {
    context: &'a Context,
    arguments: KubernetesArguments,
    /// `None` is the whole cluster.
    namespaces: Vec<Option<String>>,
    api: ApiServer,
    health: Arc<Health>,
}

impl Syncer<'_> {
    async fn run(&self, election: &Election) -> Result<Infallible, Failure> {
        let (cluster, mut backoff) = (&self.arguments.cluster, Backoff::up_to(MAX_PAUSE));
        warn(format_args!("waiting to lead the sync of {cluster}"));
        loop {
            let leadership = self.campaign(election).await?;
            warn(format_args!("leading the sync of {cluster}"));
            self.health.begin_term();
            let why = self.lead(&leadership).await?;
            self.health.end_term();
            warn(format_args!("{why}; campaigning again"));
            // Otherwise the leadership expires.
            drop(leadership.resign().await);
            backoff.wait().await;
        }
    }

    async fn campaign(&self, election: &Election) -> Result<Leadership, Failure> {
        use ErrorCode::{InvalidArgument, PermissionDenied, Unauthenticated};
        const SUBJECT: &str = "the election";
        let mut backoff = Backoff::up_to(MAX_PAUSE);
        loop {
            // A campaign can wait for days, so only a request that ends shows that the servers respond.
            let attempt = async {
                election.leader().await?;
                self.health.recover(SUBJECT);
                election.campaign(default_value()).await
            };
            let error = match Box::pin(attempt).await {
                Ok(leadership) => return Ok(leadership),
                Err(error) => error,
            };
            if error.code() == PermissionDenied {
                return Err(failure(&quorate::Error::new(
                    PermissionDenied,
                    MISSING_RIGHTS,
                )));
            }
            if let InvalidArgument | Unauthenticated = error.code() {
                return Err(failure(&error));
            }
            self.health.fail(SUBJECT, failure(&error).to_string());
            backoff.wait().await;
        }
    }

    /// Syncs for one term, and returns why it ended.
    async fn lead(&self, leadership: &Leadership) -> Result<&'static str, Failure> {
        let arguments = &self.arguments;
        let reconciler = Reconciler::new(arguments.rules(), &self.namespaces);
        let term = Term::new(reconciler, Arc::clone(&self.health));
        let mut reflectors = Vec::new();
        for namespace in &self.namespaces {
            let reflector = Reflector {
                api: &self.api,
                term: &term,
                namespace: namespace.as_deref(),
                outage_timeout: arguments.ttl.saturating_mul(3),
                relist_interval: arguments.relist_interval,
            };
            let slices = Resource::slices(&arguments.selector);
            reflectors.push(reflector.run(slices).boxed_local());
            if !arguments.no_pods {
                reflectors.push(reflector.run(Resource::pods()).boxed_local());
            }
        }
        let writer = Writer::new(self.context, &term, leadership, &arguments.cluster);
        tokio::select! {
            () = leadership.lost() => Ok("the leadership was lost"),
            (outage, ..) = select_all(reflectors) => outage.map(|()| "another copy may be able to read Kubernetes"),
            never = Box::pin(writer.run(arguments.resync_interval)) => match never {},
        }
    }
}

/// Removes a cluster's instances, as the leader: a running sync would register them again.
async fn remove(context: &Context, arguments: &KubernetesArguments, election: Election) -> Ending {
    let cluster = &arguments.cluster;
    // Long enough for the leadership of a killed copy to expire.
    let election = election.timeout(arguments.ttl.saturating_mul(2));
    let (mut signals, campaign) = (Signals::catch()?, election.campaign(default_value()));
    let leadership = held::acquire("the sync's leadership", &mut signals, campaign).await;
    let leadership = leadership.map_err(|failure| match failure.exit() {
        Exit::NotAcquired => {
            let why =
                format!("the sync of {cluster} is running (conflict); stop all its copies first");
            Failure::new(Exit::NotAcquired, why)
        }
        _ => failure,
    })?;
    let term = Term::new(Reconciler::new(arguments.rules(), &[]), Arc::default());
    let writer = Writer::new(context, &term, &leadership, cluster);
    let removed = tokio::select! {
        removed = Box::pin(writer.remove_all()) => removed?,
        _ = signals.next() => return Err(failed("interrupted; run it again to remove the rest")),
    };
    let text = format!("{removed} removed");
    context
        .printer
        .step(&[&text], &json!({ "removed": removed }))?;
    Ok(0.into())
}
