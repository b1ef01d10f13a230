//! The flags of `quorate sync`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use quorate_kubernetes::Rules;
use quorate_server_base::failure::Failure;
use quorate_server_cli::{seconds, usage};
use quorate_types::{DEFAULT_NAMESPACE, ServiceKey, input};

use super::members;

pub(crate) const EXAMPLES: &str = "\
Examples:
  quorate sync kubernetes --cluster east --namespace shop,billing
      Register the endpoints of these Kubernetes namespaces in the Quorate namespaces of the same names
  quorate sync kubernetes --cluster east --all-namespaces --selector quorate/sync=true
      Register the endpoints of every Service with this label
  quorate sync kubernetes --cluster east --namespace prod --into default --context east-admin
      Register them in another namespace, and use another context of the kubeconfig
  quorate sync kubernetes --cluster east --remove
      Remove all instances of this cluster, after its sync has stopped

An unnamed port, or the port 'http', is the service with the Service's name. Any other is the service SERVICE.PORT. \
The instances are persistent: they stay while no sync runs. Of the copies with one --cluster, only an elected one \
works, and it removes that cluster's instances that its flags do not select. The user needs the right 'operate' on \
the services, and 'readwrite' on the key prefix /_quorate/sync/.";

/// Each namespace takes two connections to the API server.
const MAX_NAMESPACES: usize = 100;

pub(crate) type SyncArguments = quorate_server_cli::Required<Source>;

#[derive(Debug, Subcommand)]
pub enum Source {
    /// Register a Kubernetes cluster's EndpointSlices as instances, until interrupted
    #[command(after_help = EXAMPLES)]
    Kubernetes(Box<KubernetesArguments>),
    /// Add and remove members as their StatefulSets are scaled, until interrupted
    #[command(after_help = members::EXAMPLES)]
    Members(members::MembersArguments),
}

#[derive(Args, Debug)]
pub struct KubernetesArguments {
    /// Name of the Kubernetes cluster, which marks its instances. No two clusters may share one
    #[arg(long, value_name = "NAME", value_parser = cluster)]
    pub(super) cluster: String,
    /// Read all Kubernetes namespaces, instead of the comma-separated ones in --namespace
    #[arg(long, short = 'A')]
    all_namespaces: bool,
    /// Quorate namespace for the services of a single Kubernetes namespace [default: the same name]
    #[arg(long, value_name = "NAMESPACE", conflicts_with = "all_namespaces", value_parser = namespace)]
    into: Option<String>,
    /// Only Services that match this label selector, as in kubectl
    #[arg(
        long,
        short = 'l',
        value_name = "SELECTOR",
        default_value = "",
        hide_default_value = true
    )]
    pub(super) selector: String,
    /// Comma-separated pod labels; the first that a pod has is its instances' version
    #[arg(
        long,
        value_name = "LABEL",
        value_delimiter = ',',
        default_value = "app.kubernetes.io/version,version",
        value_parser = label
    )]
    version_label: Vec<String>,
    /// Comma-separated pod labels to copy into the instances' metadata, such as lane
    #[arg(long, value_name = "LABEL", value_delimiter = ',', value_parser = label)]
    copy_label: Vec<String>,
    /// Do not read pods. Instances then have no version
    #[arg(long, conflicts_with_all = ["version_label", "copy_label"])]
    pub(super) no_pods: bool,
    /// Register the IPv6 addresses of a dual-stack Service, instead of the IPv4 ones
    #[arg(long)]
    prefer_ipv6: bool,
    /// Path of a kubeconfig [default: KUBECONFIG, the pod's service account, or ~/.kube/config]
    #[arg(long, value_name = "FILE")]
    pub(super) kubeconfig: Option<PathBuf>,
    /// Context in the kubeconfig [default: its current-context]
    #[arg(long, value_name = "NAME")]
    pub(super) context: Option<String>,
    /// TTL of the leader's lease: how long a standby waits if the leader dies
    #[arg(long, value_name = "DURATION", default_value = "10", value_parser = seconds)]
    pub(super) ttl: Duration,
    /// How often to compare all instances, which undoes changes by others and retries rejected ones
    #[arg(long, value_name = "DURATION", default_value = "30", value_parser = seconds)]
    pub(super) resync_interval: Duration,
    /// How often to list Kubernetes's objects again, which finds the changes that no watch reports after a restore
    #[arg(long, value_name = "DURATION", default_value = "600", value_parser = seconds)]
    pub(super) relist_interval: Duration,
    /// Serve /metrics, /livez and /readyz on this address
    #[arg(long, value_name = "HOST:PORT")]
    pub(super) metrics_listen: Option<String>,
    /// Remove all instances of --cluster, in all namespaces, and exit. Does not contact Kubernetes
    #[arg(long, conflicts_with_all = ["into", "selector", "metrics_listen"])]
    pub(super) remove: bool,
}

impl KubernetesArguments {
    pub(super) fn rules(&self) -> Rules {
        Rules {
            cluster: self.cluster.clone(),
            into: self.into.clone(),
            reads_pods: !self.no_pods,
            version_labels: self.version_label.clone(),
            copied_labels: self.copy_label.clone(),
            prefers_ipv6: self.prefer_ipv6,
        }
    }

    /// The namespaces to read, given the value of `--namespace`. `None` is the whole cluster.
    pub(super) fn namespaces(&self, list: &str) -> Result<Vec<Option<String>>, Failure> {
        let names: BTreeSet<&str> = list.split(',').map(input::trim).collect();
        let is_valid = |name: &str| is_word(name, "-") && name == name.to_lowercase();
        let why = if self.all_namespaces {
            if list == DEFAULT_NAMESPACE {
                return Ok(vec![None]);
            }
            "--all-namespaces conflicts with --namespace and QUORATE_NAMESPACE; use one".to_owned()
        } else if let Some(name) = names.iter().find(|name| !is_valid(name)) {
            format!(
                "invalid Kubernetes namespace {name:?}: expected up to 63 lowercase letters, digits and '-'"
            )
        } else if names.len() > MAX_NAMESPACES {
            format!(
                "--namespace has more than {MAX_NAMESPACES} names; use --all-namespaces with --selector"
            )
        } else if self.into.is_some() && names.len() > 1 {
            "--into takes one --namespace, because Services of the same name would merge".to_owned()
        } else {
            return Ok(names.into_iter().map(|name| Some(name.into())).collect());
        };
        Err(usage(why))
    }
}

fn is_word(text: &str, punctuation: &str) -> bool {
    let is_allowed = |one: char| one.is_ascii_alphanumeric() || punctuation.contains(one);
    text.len() <= 63
        && text.starts_with(|one: char| one.is_ascii_alphanumeric())
        && text.chars().all(is_allowed)
}

fn cluster(text: &str) -> Result<String, &'static str> {
    let name = input::trim(text);
    let expected =
        "expected up to 63 letters, digits, '.', '_' and '-', starting with a letter or digit";
    is_word(name, "._-").then(|| name.into()).ok_or(expected)
}

fn namespace(text: &str) -> Result<String, quorate::Error> {
    let name = input::trim(text);
    ServiceKey::new(name, "any").map(|_| name.into())
}

fn label(text: &str) -> Result<String, &'static str> {
    let key = input::trim(text);
    let name = key.split_once('/').map_or(key, |(_, name)| name);
    let expected = "expected the key of a label, such as app.kubernetes.io/version";
    is_word(name, "._-").then(|| key.into()).ok_or(expected)
}
