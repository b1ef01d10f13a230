//! `quorate sync members`: resizes groups of members to the replica counts of their StatefulSets.
//!
//! Kubernetes stops a surplus pod at once, so that pod's preStop hook does the resize while the member still votes. A
//! copy that keeps running removes the members whose pods ran no hook, and makes room when a count grows again.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use http::StatusCode;
use quorate_proto::v1::Signature;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::group;
use quorate_server_cli::job::Signals;
use quorate_server_cli::{Connection, Ending, resize, usage};
use serde::Deserialize;
use tokio::time::{Instant, sleep, timeout};

use super::api_server::{ApiError, ApiServer};
use super::kubeconfig;

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate sync members quorate quorate-data --namespace infra
      Keep the members quorate-N and quorate-data-N at the replica counts of these StatefulSets
  quorate sync members quorate quorate-data --namespace infra --pre-stop --name quorate-4
      In a preStop hook: if this pod is beyond its count, remove the surplus members while they still run

It takes the steps of 'quorate resize' whenever a count changes, and stops them while it cannot read the counts. A \
StatefulSet that does not exist is left out. --endpoints must include a member that stays. --namespace is the Kubernetes namespace. The Kubernetes user needs 'get' \
on statefulsets/scale, and the Quorate user the role root.";

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for reading all replica counts. A hook delays an ordinary restart by about this much if Kubernetes does not
/// respond.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// The replica count of each StatefulSet.
type Counts = BTreeMap<String, u32>;

#[derive(Args, Debug)]
pub struct MembersArguments {
    /// Names of the StatefulSets. Each pod is the member of the same name
    #[arg(required = true, value_name = "STATEFULSET", value_parser = object_name)]
    stateful_sets: Vec<String>,
    /// Exit at once if the pod of --name is within its count, and otherwise after the resize
    #[arg(long, requires = "name")]
    pre_stop: bool,
    /// Name of this pod, for --pre-stop
    #[arg(
        long,
        env = "QUORATE_NAME",
        hide_env_values = true,
        value_name = "NAME"
    )]
    name: Option<String>,
    /// Path of a kubeconfig [default: KUBECONFIG, the pod's service account, or ~/.kube/config]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Context in the kubeconfig [default: its current-context]
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
}

fn object_name(text: &str) -> Result<String, String> {
    let is_allowed = |one: char| matches!(one, 'a'..='z' | '0'..='9' | '-');
    if text.is_empty() || !text.chars().all(is_allowed) {
        return Err(
            "expected a Kubernetes name of lowercase letters, digits and dashes".to_owned(),
        );
    }
    Ok(text.to_owned())
}

#[derive(Deserialize)]
struct Scale {
    kind: String,
    spec: ScaleSpec,
}

#[derive(Deserialize)]
struct ScaleSpec {
    /// Kubernetes leaves out a 0.
    #[serde(default)]
    replicas: u32,
}

pub(super) async fn run(arguments: &MembersArguments, connection: &Connection) -> Ending {
    object_name(&connection.namespace)
        .map_err(|why| usage(format!("invalid --namespace: {why}")))?;
    let follower = Follower {
        api: kubeconfig::locate(
            arguments.kubeconfig.as_deref(),
            arguments.context.as_deref(),
        )?,
        names: &arguments.stateful_sets,
        connection,
    };
    if let Some(pod) = arguments.name.as_deref().filter(|_| arguments.pre_stop) {
        return Box::pin(follower.before_stop(pod)).await.map(|()| 0.into());
    }
    let mut signals = Signals::catch()?;
    signals.interrupt(Box::pin(follower.follow())).await;
    Ok(0.into())
}

struct Follower<'a> {
    api: ApiServer,
    names: &'a [String],
    connection: &'a Connection,
}

impl Follower<'_> {
    /// Acts only at its start and on a change, so that it does not undo a `quorate resize` that precedes a change.
    async fn follow(&self) {
        let (mut previous, mut is_applied, mut logged) = (Counts::new(), false, String::new());
        let mut current = Counts::new();
        loop {
            let round = async {
                let counts = self.read().await?;
                if counts != current {
                    (previous, is_applied) = (std::mem::replace(&mut current, counts), false);
                }
                if !is_applied {
                    is_applied = self.resize(&current, &previous).await?;
                }
                Ok::<_, Failure>(())
            };
            let result = Box::pin(round).await;
            let problem = result.err().map(|why| why.to_string()).unwrap_or_default();
            if !problem.is_empty() && problem != logged {
                warn(&problem);
            }
            logged = problem;
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn before_stop(&self, pod: &str) -> Result<(), Failure> {
        let place = group::split(pod).filter(|(name, _)| self.names.iter().any(|one| one == name));
        let (name, number) = place.ok_or_else(|| {
            let why = format!(
                "{pod:?} is no pod of these StatefulSets; set --name to STATEFULSET-NUMBER"
            );
            usage(why)
        })?;
        let (began, mut was_surplus) = (Instant::now(), false);
        loop {
            match self.read().await {
                Ok(counts) => {
                    // If the count grows again, the next resize undoes what the last one has begun.
                    was_surplus |= counts.get(name).is_some_and(|count| number >= *count);
                    if !was_surplus {
                        return Ok(());
                    }
                    match self.resize(&counts, &Counts::new()).await {
                        Ok(false) => {}
                        // All voters are being stopped, and stay members.
                        Err(failure)
                            if failure.exit() == Exit::Usage && counts.get(name) == Some(&0) =>
                        {
                            warn(format!("no member is removed: {failure}"));
                            return Ok(());
                        }
                        finished => return finished.map(drop),
                    }
                }
                // A surplus pod waits for as long as Kubernetes lets it.
                Err(failure) if !was_surplus && began.elapsed() >= READ_TIMEOUT => {
                    return Err(failure);
                }
                Err(_) => {}
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// False if the counts have changed, or become unknown, before it has finished.
    async fn resize(&self, counts: &Counts, previous: &Counts) -> Result<bool, Failure> {
        for name in self.names.iter().filter(|name| !counts.contains_key(*name)) {
            warn(format!(
                "StatefulSet {name} does not exist, and is left out; check its name and --namespace"
            ));
        }
        let signature = Signature {
            by: "kubernetes".to_owned(),
            why: "replica count".to_owned(),
            ..Signature::default()
        };
        let resizing =
            resize::to_sizes(self.connection, counts.clone(), previous.clone(), signature);
        let outdated = async {
            sleep(POLL_INTERVAL).await;
            while self.read().await.as_ref() == Ok(counts) {
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            finished = Box::pin(resizing) => finished.map(|()| true),
            () = Box::pin(outdated) => Ok(false),
        }
    }

    async fn read(&self) -> Result<Counts, Failure> {
        let reading = async {
            let mut counts = Counts::new();
            for name in self.names {
                match self.replicas(name).await {
                    Ok(count) => _ = counts.insert(name.clone(), count),
                    Err(ApiError::Status(StatusCode::NOT_FOUND, ..)) => {}
                    Err(ApiError::Status(StatusCode::FORBIDDEN, why, _)) => {
                        return Err(format!("{why}; allow get on statefulsets/scale"));
                    }
                    Err(error) => return Err(error.to_string()),
                }
            }
            if counts.is_empty() {
                return Err(
                    "none of the StatefulSets exists; check their names and --namespace".to_owned(),
                );
            }
            Ok(counts)
        };
        let read = timeout(READ_TIMEOUT, Box::pin(reading)).await;
        read.unwrap_or_else(|_| Err(format!("no response within {READ_TIMEOUT:?}")))
            .map_err(|why| {
                Failure::new(
                    Exit::Unavailable,
                    format!("cannot read the replica counts: {why}"),
                )
            })
    }

    async fn replicas(&self, name: &str) -> Result<u32, ApiError> {
        let namespace = &self.connection.namespace;
        let path = format!("apis/apps/v1/namespaces/{namespace}/statefulsets/{name}/scale");
        let response = self.api.get(&path, &[], "application/json").await?;
        match serde_json::from_slice::<Scale>(
            &super::api_server::body(response, MAX_RESPONSE_BYTES).await?,
        ) {
            Ok(scale) if scale.kind == "Scale" => Ok(scale.spec.replicas),
            _ => Err(ApiError::Invalid(
                "the response is no Scale object; check the API server's address".to_owned(),
            )),
        }
    }
}
