//! The flags of the source and of the destination, and connecting to one of a side's endpoints.
//!
//! Neither side reads `QUORATE_USER` and the like, so that one cluster's password is never sent to the other.

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quorate::raw::Dialer;
use quorate::{Builder, Client, ErrorCode};
use quorate_proto::etcdserverpb::MemberListRequest;
use quorate_server_admin::Admin;
use quorate_server_base::address;
use quorate_server_base::failure::{Failure, warn};
use quorate_server_cli::{failure, reach, usage};
use quorate_types::input;

use super::cluster::Cluster;
use super::stop::Stop;

macro_rules! flags {
    ($flags:ident, $heading:literal, $name:literal, $flag:literal, $variable:literal) => {
        #[derive(Args, Debug)]
        #[command(next_help_heading = $heading)]
        pub(super) struct $flags {
            #[arg(id = $flag, long = $flag, required = true, value_name = "HOST:PORT", value_delimiter = ',',
                help = concat!("Comma-separated client addresses of the ", $name))]
            endpoints: Vec<String>,
            /// PEM file with a key, its certificate and the CA
            #[arg(id = concat!($flag, "-credentials"), long = concat!($flag, "-credentials"), value_name = "FILE")]
            credentials: Option<PathBuf>,
            /// PEM file with the CAs that sign the servers' certificates
            #[arg(id = concat!($flag, "-tls-ca"), long = concat!($flag, "-tls-ca"), value_name = "FILE")]
            tls_ca: Option<PathBuf>,
            /// PEM file with the client certificate, for mutual TLS
            #[arg(id = concat!($flag, "-tls-cert"), long = concat!($flag, "-tls-cert"), value_name = "FILE")]
            tls_cert: Option<PathBuf>,
            /// PEM file with the private key of the client certificate
            #[arg(id = concat!($flag, "-tls-key"), long = concat!($flag, "-tls-key"), value_name = "FILE")]
            tls_key: Option<PathBuf>,
            /// Name that the servers' certificates must have, instead of the host of each address
            #[arg(id = concat!($flag, "-tls-server-name"), long = concat!($flag, "-tls-server-name"), value_name = "NAME")]
            tls_server_name: Option<String>,
            #[arg(id = concat!($flag, "-user"), long = concat!($flag, "-user"), value_name = "NAME",
                help = concat!("User to log in as. The password comes from --", $flag, "-password-file or ", $variable))]
            user: Option<String>,
            /// File with the user's password
            #[arg(id = concat!($flag, "-password-file"), long = concat!($flag, "-password-file"), value_name = "FILE",
                requires = concat!($flag, "-user"))]
            password_file: Option<PathBuf>,
        }

        impl $flags {
            pub(super) fn side(self, timeout: Duration) -> Result<Side, Failure> {
                let mut builder = Client::builder()
                    .credentials(self.credentials.clone().unwrap_or_default())
                    .tls_server_name(self.tls_server_name.unwrap_or_default());
                for (file, option) in [
                    (self.tls_ca, Builder::tls_ca as fn(Builder, PathBuf) -> Builder),
                    (self.tls_cert, Builder::tls_cert),
                    (self.tls_key, Builder::tls_key),
                ] {
                    builder = file.into_iter().fold(builder, option);
                }
                let password = std::env::var($variable).ok().filter(|text| !text.is_empty());
                builder = match (self.user, self.password_file, password) {
                    (None, ..) => builder,
                    (Some(user), Some(file), _) => builder.user(user).password_file(file),
                    (Some(user), None, Some(password)) => {
                        builder.user(user).password(password.trim_end_matches(['\r', '\n']))
                    }
                    (Some(_), None, None) => {
                        let why = concat!("--", $flag, "-user takes a name, and needs a password in --", $flag, "-password-file or ", $variable);
                        return Err(usage(why));
                    }
                };
                Side::new($name, &self.endpoints, builder, timeout)
            }
        }
    };
}

flags!(
    SourceFlags,
    "Source",
    "source",
    "from",
    "QUORATE_FROM_PASSWORD"
);
flags!(
    DestinationFlags,
    "Destination",
    "destination",
    "to",
    "QUORATE_TO_PASSWORD"
);

/// The endpoints and credentials of the source or the destination.
pub(super) struct Side {
    name: &'static str,
    endpoints: Vec<String>,
    dialer: Dialer,
    timeout: Duration,
    /// Counts the attempts, so that a new session begins with another endpoint than the one that has failed.
    attempts: Cell<usize>,
    members: RefCell<Option<Members>>,
}

/// The last known members of a side.
#[derive(Clone)]
struct Members {
    cluster_id: u64,
    /// Without the given endpoints.
    others: Vec<String>,
    has_given: bool,
}

impl Side {
    fn new(
        name: &'static str,
        endpoints: &[String],
        builder: Builder,
        timeout: Duration,
    ) -> Result<Self, Failure> {
        let endpoints = endpoints.iter().flat_map(|list| input::list(list));
        let endpoints: Vec<_> = endpoints.map(str::to_owned).collect();
        if endpoints.is_empty() {
            let why = format!("the {name} has no address; give HOST:PORT");
            return Err(usage(why));
        }
        let builder = builder.ignore_security_variables();
        let builder = builder
            .endpoints(endpoints.clone())
            .request_timeout(timeout);
        let dialer = builder.dialer().map_err(|error| {
            failure(&quorate::Error::new(
                error.code(),
                format!("the {name}: {error}"),
            ))
        })?;
        Ok(Self {
            name,
            endpoints,
            dialer,
            timeout,
            attempts: Cell::new(0),
            members: RefCell::default(),
        })
    }

    /// The first endpoints, for people.
    pub(super) fn description(&self) -> String {
        let all = self.endpoints.join(",");
        all.chars().take(200).collect()
    }

    /// Remembers the members' addresses. Endpoints that were never a member's are a proxy or a tunnel, and stay the only way.
    pub(super) async fn learn_members(&self, cluster: &Cluster) {
        let request = MemberListRequest::default();
        let Ok(list) = cluster.try_call(Admin::member_list, request).await else {
            return;
        };
        let urls = list.members.into_iter().flat_map(|one| one.client_ur_ls);
        let (given, mut others): (Vec<_>, Vec<_>) =
            urls.partition(|url| self.endpoints.iter().any(|own| address::same(own, url)));
        let (mut members, has_given) = (self.members.borrow_mut(), !given.is_empty());
        if list.header.unwrap_or_default().cluster_id != cluster.id
            || (!has_given && members.is_none())
        {
            return;
        }
        let is_local = self.endpoints.iter().any(|own| address::is_local(own));
        others.retain(|url| {
            !address::is_unix(url)
                && address::defect(url, false).is_none()
                && (is_local || !address::is_local(url))
        });
        // An advertised URL must not turn TLS off.
        let has_tls = self.endpoints.iter().any(|own| address::is_tls(own));
        let others = Vec::from_iter(others.iter().map(|url| match has_tls {
            true => address::with_tls(url),
            false => address::bare(url).to_owned(),
        }));
        if !has_given && members.as_ref().is_some_and(|before| before.has_given) {
            warn(format_args!(
                "no given address of the {} is a member's any more; before the mirror's next start, change them to {}",
                self.name,
                others.join(",")
            ));
        }
        if let Some(before) = &*members {
            for new in others.iter().filter(|one| !before.others.contains(one)) {
                warn(format_args!("the {} has a new member at {new}", self.name));
            }
        }
        *members = Some(Members {
            cluster_id: cluster.id,
            others,
            has_given,
        });
    }

    /// Connects to a server that has a quorum: at a given endpoint, or else to another member of the same cluster.
    pub(super) async fn connect(&self) -> Result<Cluster, Stop> {
        let given = self.connect_to_given().await;
        let members = self.members.borrow().clone();
        let Some(Members {
            cluster_id,
            mut others,
            ..
        }) = members
        else {
            return given;
        };
        if given.as_ref().is_ok_and(|cluster| cluster.id == cluster_id) {
            return given;
        }
        fastrand::shuffle(&mut others);
        for endpoint in &others {
            if let Ok(cluster) = Box::pin(self.connect_to(endpoint)).await
                && cluster.id == cluster_id
            {
                return Ok(cluster);
            }
        }
        given
    }

    async fn connect_to_given(&self) -> Result<Cluster, Stop> {
        let (mut denied, mut why) = (None, String::new());
        for _ in &self.endpoints {
            let attempt = self.attempts.replace(self.attempts.get() + 1);
            let endpoint = &self.endpoints[attempt % self.endpoints.len()];
            match Box::pin(self.connect_to(endpoint)).await {
                Ok(cluster) => return Ok(cluster),
                // Another member may know the user, or have a valid certificate.
                Err(stop @ Stop::Fatal(_)) => denied = Some(stop),
                Err(stop) => why = format!("{endpoint}: {stop}"),
            }
        }
        let unreachable = format!("the {} is unreachable: {why}", self.name);
        Err(denied.unwrap_or(Stop::Unreachable(unreachable)))
    }

    async fn connect_to(&self, endpoint: &str) -> Result<Cluster, Stop> {
        let dialed = tokio::time::timeout(self.timeout, reach::dial(&self.dialer, endpoint)).await;
        match dialed {
            Ok(Ok(channel)) => Cluster::identify(self.name, channel, self.timeout).await,
            Ok(Err(error)) if error.code() == ErrorCode::Unauthenticated => {
                Err(Stop::denied(self.name, &error))
            }
            Ok(Err(_)) if !is_address(endpoint) => {
                let why = format!(
                    "the {} has the invalid address {endpoint:?}; give HOST:PORT",
                    self.name
                );
                Err(usage(why).into())
            }
            Ok(Err(error)) => Err(Stop::Retry(error.to_string())),
            Err(_) => Err(Stop::Retry("timed out while connecting".to_owned())),
        }
    }
}

/// Whether a connection can be attempted at all.
fn is_address(endpoint: &str) -> bool {
    format!("http://{}", address::bare(endpoint))
        .parse::<http::Uri>()
        .is_ok()
}
