//! The flags of `quorate edge`: its own, and those of `quorate serve` that apply to it.

use std::path::PathBuf;

use clap::{Arg, Args};
use quorate_server_base::dial::Outgoing;
use quorate_server_base::failure::{Failure, usage};
use quorate_server_config::{Config, FrontEndSettings};
use quorate_server_edge::node::Login;
use quorate_tls::{ClientOptions, Connector};
use quorate_types::input;

/// The flags of `quorate serve` that an edge node has too, beside those of the front ends.
pub const SHARED_FLAGS: &str = "config name zone join join-token-file tls-san cert-lifetime \
    listen-client listen-metrics-urls advertise-client cors \
    host-whitelist insecure ready-file probe-trusted-ca-file cert-file key-file trusted-ca-file client-cert-auth client-cert-allowed-cn \
    client-cert-allowed-hostname client-crl-file allow-plaintext tls-min-version tls-max-version cipher-suites \
    strict-certificates push-interval eviction-budget eviction-refill drain-timeout max-connections max-streams-per-connection max-namespaces \
    max-services-per-namespace max-instances max-instances-per-service max-sessions client-threads log-format log-level";

#[derive(Args, Default)]
#[command(next_help_heading = "Cluster")]
pub(super) struct EdgeArguments {
    /// Reject the writes that would be forwarded. Clients can still register and discover instances [default: false]
    #[arg(long, env = "QUORATE_READ_ONLY", value_name = "BOOL", num_args = 0..=1,
          default_missing_value = "true", hide_env_values = true)]
    pub(super) read_only: Option<bool>,

    /// Have the members send SDK clients to this edge node, at the addresses of --advertise-client, and balance them with
    /// the other edge nodes that have this flag [default: false]
    #[arg(long, env = "QUORATE_TAKE_CLIENTS", value_name = "BOOL", num_args = 0..=1,
          default_missing_value = "true", hide_env_values = true)]
    pub(super) take_clients: Option<bool>,

    /// File in which to remember the cluster and the addresses of its members and standbys. With it, a restart works after
    /// all members were replaced or a standby was promoted, and never joins an unrelated cluster [default: none]
    #[arg(
        long,
        env = "QUORATE_STATE_FILE",
        value_name = "FILE",
        hide_env_values = true
    )]
    pub(super) state_file: Option<PathBuf>,

    /// User to log in as at the members. It needs the role quorate-edge
    #[arg(
        long,
        env = "QUORATE_JOIN_USER",
        value_name = "NAME",
        requires = "join_password_file",
        hide_env_values = true
    )]
    join_user: Option<String>,

    /// File with the password of --join-user
    #[arg(
        long,
        env = "QUORATE_JOIN_PASSWORD_FILE",
        value_name = "FILE",
        requires = "join_user",
        hide_env_values = true
    )]
    join_password_file: Option<PathBuf>,

    /// PEM file of the CAs that sign the members' certificates. Implies TLS [default: the system's CAs]
    #[arg(
        long,
        env = "QUORATE_JOIN_CA_FILE",
        value_name = "FILE",
        hide_env_values = true
    )]
    join_ca_file: Option<PathBuf>,

    /// PEM certificate to present to the members. Implies TLS
    #[arg(
        long,
        env = "QUORATE_JOIN_CERT_FILE",
        value_name = "FILE",
        hide_env_values = true
    )]
    join_cert_file: Option<PathBuf>,

    /// PEM key of --join-cert-file
    #[arg(
        long,
        env = "QUORATE_JOIN_KEY_FILE",
        value_name = "FILE",
        hide_env_values = true
    )]
    join_key_file: Option<PathBuf>,
}

/// The flags that only an edge node has.
pub fn flags() -> Vec<Arg> {
    FrontEndSettings::flags_of::<EdgeArguments>()
}

impl EdgeArguments {
    pub(super) fn login(&self) -> Result<Option<Login>, Failure> {
        let (Some(user), Some(path)) = (&self.join_user, &self.join_password_file) else {
            return Ok(None);
        };
        let password = quorate_server_config::open(path).and_then(input::text::secret);
        let password = password.map_err(|why| {
            usage(format!(
                "cannot read --join-password-file {}: {why}",
                path.display()
            ))
        })?;
        Ok(Some(Login {
            user: user.clone(),
            password: password.into(),
        }))
    }

    /// The user that --join-cert-file names, also while the members ignore that.
    pub(super) fn certificate_user(&self) -> Option<String> {
        let chain = quorate_tls::read_certificates(self.join_cert_file.as_ref()?).ok()?;
        let name = quorate_tls::Certificate::parse(chain.first()?)?.common_name;
        Some(name).filter(|name| !name.is_empty())
    }

    /// The files that each start reads, with their flags.
    pub(super) fn files(&self) -> [(&'static str, Option<PathBuf>); 4] {
        [
            ("join-ca-file", self.join_ca_file.clone()),
            ("join-cert-file", self.join_cert_file.clone()),
            ("join-key-file", self.join_key_file.clone()),
            ("join-password-file", self.join_password_file.clone()),
        ]
    }

    /// Rejects other credentials beside a join token.
    pub(super) fn check(&self, config: &Config) -> Result<(), Failure> {
        let files = [
            &self.join_ca_file,
            &self.join_cert_file,
            &self.join_key_file,
        ];
        if config.secure.has_token()
            && (self.join_user.is_some() || files.iter().any(|file| file.is_some()))
        {
            return Err(usage(
                "a join token replaces 'join-user', 'join-ca-file', 'join-cert-file' and 'join-key-file'; remove them",
            ));
        }
        Ok(())
    }

    pub(super) fn tls(&self) -> Result<Outgoing, Failure> {
        let options = ClientOptions {
            ca: self.join_ca_file.clone(),
            cert: self.join_cert_file.clone(),
            key: self.join_key_file.clone(),
            ..ClientOptions::default()
        };
        if options == ClientOptions::default() {
            return Ok(Outgoing::default());
        }
        let connector = Connector::new(&options).map_err(|error| usage(error.message()))?;
        Ok(Outgoing::always(connector))
    }
}

/// Turns off what only a member has. A file or the environment may be shared with one.
pub(super) fn restrict(config: &mut Config) -> Result<(), Failure> {
    if config.join.is_empty() && !config.secure.has_token() {
        return Err(usage(
            "an edge node needs --join with the client address of a member, such as 10.0.0.1:2379, or with a join token",
        ));
    }
    config.listen_peer.clear();
    config.tls.client.keeps_proofs = config.tls.client.cert_auth || config.secure.has_token();
    config.tls.peer = Default::default();
    // These are forwarded.
    config.enable_v2 = false;
    config.enable_grpc_gateway = false;
    config.enable_console = false;
    if config.name == "default" {
        config.name = rustix::system::uname()
            .nodename()
            .to_string_lossy()
            .into_owned();
    }
    Ok(())
}
