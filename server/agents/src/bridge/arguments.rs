//! The flags of `quorate bridge`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use quorate_mapping::name::unescape;
use quorate_server_base::failure::Failure;
use quorate_server_cli::input_file::read_text;
use quorate_server_cli::{failure, seconds, seconds_or_zero, usage};
use quorate_tls::{ClientOptions, Connector};
use quorate_types::DEFAULT_NAMESPACE;
use quorate_types::{Ttl, input, origin};

use super::Bridge;
use super::consul::Consul;
use super::eureka::Eureka;
use super::http::Http;
use super::nacos::Nacos;
use super::registry::Registry;

pub(crate) const EXAMPLES: &str = "\
Examples:
  quorate bridge run consul http://consul:8500
      Copy the instances of each registry into the other
  quorate bridge run nacos http://n1:8848,http://n2:8848 --namespace prod --registry-credentials nacos.txt
      The same for one namespace of Nacos, and copy its configurations into documents
  quorate bridge status
      Show what differs and who still uses the old registry; exits with 10 while it is needed
  quorate bridge remove consul http://consul:8500
      Remove the copies from both registries, after the bridge's processes have stopped

Of the processes with one name and namespace, an elected one works. The copies stay while they restart. The user needs \
the rights 'discover' and 'register' on the services, 'write-config' for Nacos's configurations, and 'readwrite' on the \
key prefix /_quorate/bridge/.";

const MAX_CREDENTIALS_BYTES: usize = 16 << 10;
const MIN_KEEP: Duration = Duration::from_secs(3);
const MAX_DURATION: Duration = Duration::from_secs(3_600);

pub(crate) type BridgeArguments = quorate_server_cli::Required<Command>;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Copy instances in both directions, and configurations from Nacos, until interrupted
    #[command(after_help = EXAMPLES)]
    Run(Box<RunArguments>),
    /// Show what differs and who still uses the old registry; exits with 10 unless it is safe to turn off
    Status {
        /// The bridge [default: all of the namespace]
        #[arg(value_parser = name)]
        name: Option<String>,
        /// How long to wait for the removed copies in r-nacos to expire, if nothing else is unsafe
        #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = bounded_or_zero)]
        wait: Duration,
    },
    /// Remove a stopped bridge's copies of instances from both registries
    Remove(Box<RemoveArguments>),
}

#[derive(Args, Debug)]
pub struct RunArguments {
    #[command(flatten)]
    pub(super) old: OldArguments,
    /// Comma-separated URLs of the old registry's servers
    #[arg(value_name = "URL")]
    pub(super) urls: String,
    /// Comma-separated services that are neither copied nor reported; a final '*' matches any end
    #[arg(long, value_name = "SERVICE", value_delimiter = ',')]
    exclude: Vec<String>,
    /// Do not copy Nacos's configurations
    #[arg(long)]
    pub(super) no_config: bool,
    /// Pause between two comparisons. Nacos's configurations and subscribers take five times as long
    #[arg(long, value_name = "DURATION", default_value = "2", value_parser = |text: &str| bounded(seconds(text)?))]
    pub(super) interval: Duration,
    /// How long the copies stay while no process of the bridge runs, from 3s to 1h. Those in Consul do not expire, Nacos drops them after 3m by default, and r-nacos uses its own timeouts
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = keep)]
    pub(super) keep: Ttl,
    /// How long no copy leaves Quorate after the old registry may have restarted [default: 90s for Eureka, 60s for Nacos, 20s for Consul]
    #[arg(long, value_name = "DURATION", value_parser = bounded_or_zero)]
    warm_up: Option<Duration>,
    /// TTL of the leader's lease: how long a standby waits if the leader dies
    #[arg(long, value_name = "DURATION", default_value = "5", value_parser = |text: &str| bounded(seconds(text)?))]
    pub(super) ttl: Duration,
    /// Serve /metrics and /livez on this address
    #[arg(long, value_name = "HOST:PORT")]
    pub(super) metrics_listen: Option<String>,
}

#[derive(Args, Debug)]
pub struct RemoveArguments {
    #[command(flatten)]
    pub(super) old: OldArguments,
    /// Comma-separated URLs of the old registry's servers. Without them, only Quorate's copies are removed
    #[arg(value_name = "URL")]
    pub(super) urls: Option<String>,
    /// How long to wait for the bridge's processes to stop
    #[arg(long, value_name = "DURATION", default_value = "10", value_parser = |text: &str| bounded(seconds(text)?))]
    pub(super) wait: Duration,
}

#[derive(Args, Debug)]
pub(super) struct OldArguments {
    /// Kind of the old registry
    pub(super) kind: Kind,
    /// Name of the bridge, which marks its copies. No two bridges of a cluster or of an old registry may share one
    /// [default: the kind, and any namespace but 'default', as in consul-prod]
    #[arg(long, value_name = "NAME", value_parser = name)]
    name: Option<String>,
    /// Comma-separated groups of Nacos [default: all]
    #[arg(long, value_name = "GROUP", value_delimiter = ',')]
    group: Vec<String>,
    /// File with USER:PASSWORD for Nacos or Eureka, or with an ACL token for Consul
    #[arg(long, value_name = "FILE")]
    registry_credentials: Option<PathBuf>,
    /// PEM file of the CAs for the old registry's https URLs [default: the system's]
    #[arg(long, value_name = "FILE")]
    registry_ca: Option<PathBuf>,
    /// PEM file of a client certificate for the old registry
    #[arg(long, value_name = "FILE", requires = "registry_key")]
    registry_cert: Option<PathBuf>,
    /// PEM file of that certificate's key
    #[arg(long, value_name = "FILE", requires = "registry_cert")]
    registry_key: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub(super) enum Kind {
    Consul,
    Eureka,
    Nacos,
}

/// The old registry.
pub(super) enum Old {
    Consul(Box<Consul>),
    Eureka(Box<Eureka>),
    Nacos(Box<Nacos>),
}

impl Kind {
    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Consul => "Consul",
            Self::Eureka => "Eureka",
            Self::Nacos => "Nacos",
        }
    }
}

impl Old {
    pub(super) fn registry(&self) -> &dyn Registry {
        match self {
            Self::Consul(consul) => &**consul,
            Self::Eureka(eureka) => &**eureka,
            Self::Nacos(nacos) => &**nacos,
        }
    }
}

impl RunArguments {
    pub(super) fn excludes(&self, service: &str) -> bool {
        let spellings = [service.into(), unescape(service)];
        let mut patterns = self.exclude.iter().map(|pattern| input::trim(pattern));
        patterns.any(|pattern| match pattern.strip_suffix('*') {
            Some(start) => spellings.iter().any(|name| name.starts_with(start)),
            None => spellings.iter().any(|name| name == pattern),
        })
    }

    /// The uses of the old registry that the bridge cannot see.
    pub(super) fn blind_spots(&self) -> Vec<&'static str> {
        let mut all = match self.old.kind {
            Kind::Consul => vec![
                "readers: Consul does not list them; check its agents' request metrics and DNS queries",
                "keys, sessions and other data centres",
            ],
            Kind::Eureka => vec!["readers: Eureka does not list them; check its access log"],
            Kind::Nacos => vec![
                "readers that poll over HTTP or only read configurations; check Nacos's access log",
                "disabled instances, subscribers of services that neither side has, and other namespaces",
                "betas, and a configuration's type, description and tags while its content stays the same",
            ],
        };
        let optional = [
            (!self.exclude.is_empty(), "the services in --exclude"),
            (
                !self.old.group.is_empty(),
                "the groups that are not in --group",
            ),
            (
                self.no_config && self.old.kind == Kind::Nacos,
                "configurations, because of --no-config",
            ),
        ];
        all.extend(
            optional
                .into_iter()
                .filter_map(|(is_set, text)| is_set.then_some(text)),
        );
        all
    }

    pub(super) fn warm_up(&self) -> Duration {
        self.warm_up
            .unwrap_or(Duration::from_secs(match self.old.kind {
                // Its clients return with their next heartbeat, within 30 s, and its cache adds as much.
                Kind::Eureka => 90,
                // Its clients reconnect with a backoff, which can take half a minute after a short outage.
                Kind::Nacos => 60,
                Kind::Consul => 20,
            }))
    }
}

impl OldArguments {
    pub(super) fn name(&self, namespace: &str) -> String {
        let kind = self.kind.title().to_ascii_lowercase();
        let readable = format!("{kind}-{namespace}");
        self.name.clone().unwrap_or_else(|| match namespace {
            DEFAULT_NAMESPACE => kind,
            _ if name(&readable).is_ok_and(|name| name == readable) => readable,
            _ => format!("{kind}-{}", super::plan::digest(namespace.as_bytes())),
        })
    }

    /// Checks the flags and reads the files. It sends no request.
    pub(super) fn open(&self, bridge: &Bridge<'_>, urls: &str) -> Result<Old, Failure> {
        if self.kind != Kind::Nacos && !self.group.is_empty() {
            return Err(usage("only Nacos has groups; leave out --group"));
        }
        let tls = Connector::new(&ClientOptions {
            ca: self.registry_ca.clone(),
            cert: self.registry_cert.clone(),
            key: self.registry_key.clone(),
            ..ClientOptions::default()
        });
        let tls = tls.map_err(|error| failure(&error))?;
        let http = Http::new(self.kind.title(), urls, tls, bridge.context.timeout)?;
        let file = self.registry_credentials.as_deref();
        let secret = file.map(|path| read_text(path, "credentials", MAX_CREDENTIALS_BYTES));
        let secret = secret.transpose()?;
        let secret = secret.as_deref().map(input::trim);
        if secret.is_some_and(|text| text.is_empty() || text.contains(char::is_control)) {
            return Err(usage(
                "the file of --registry-credentials must have one line",
            ));
        }
        let login = || {
            let expected = || usage("the file of --registry-credentials must have USER:PASSWORD");
            let pair = secret.map(|text| text.split_once(':').ok_or_else(expected));
            let pair = pair.transpose()?;
            Ok::<_, Failure>(pair.map(|(user, password)| (user.to_owned(), password.to_owned())))
        };
        Ok(match self.kind {
            Kind::Consul => Old::Consul(Box::new(Consul::new(http, secret, &bridge.name))),
            Kind::Eureka => Old::Eureka(Box::new(Eureka::new(http, login()?))),
            Kind::Nacos => {
                let groups = self.group.iter().map(|one| input::trim(one).to_owned());
                Old::Nacos(Box::new(Nacos::new(
                    http,
                    login()?,
                    bridge,
                    groups.collect(),
                )))
            }
        })
    }
}

fn name(text: &str) -> Result<String, quorate::Error> {
    origin::name("bridge", text)
}

fn bounded(duration: Duration) -> Result<Duration, String> {
    let bounded = (duration <= MAX_DURATION).then_some(duration);
    bounded.ok_or_else(|| "expected at most 1h".to_owned())
}

fn bounded_or_zero(text: &str) -> Result<Duration, String> {
    bounded(seconds_or_zero(text).map_err(|error| error.to_string())?)
}

fn keep(text: &str) -> Result<Ttl, String> {
    let ttl = Ttl::from_duration(seconds(text)?).ok();
    let ttl = ttl.filter(|ttl| ttl.as_duration() >= MIN_KEEP);
    ttl.ok_or_else(|| "expected from 3s to 1h".to_owned())
}
