//! The client commands, with their shared connection settings, output and exit codes.
//!
//! One module per subject; each is its arguments and a function from them to an [`Ending`].

#![allow(missing_docs, reason = "only the server's own crates use this one")]

pub mod admin;
mod alerts;
mod auth;
mod backup;
mod barrier;
mod cert;
mod cluster_version;
mod command;
mod compact;
mod config;
mod date;
mod defrag;
mod deregister;
mod doctor;
mod documents;
mod edge_state;
pub mod elect;
mod file_mode;

pub mod gateway;
pub mod held;
mod http_api;
pub mod input_file;
pub mod job;
mod kv;
mod lease;
mod link;
mod lock;
mod locks;
mod login;
mod member;

mod consent;
mod once;
pub mod output;
mod overrides;
mod partitions;
mod persistent;
mod policy;
pub mod progress;
mod queue;
mod quota;
pub mod reach;
pub mod register;
mod registry_calls;
pub mod resize;
mod retries;
mod role;
mod rollout;
mod scan;
mod schedule;
mod security;
mod services;
mod slots;
mod snapshot;
mod sso;
mod standby;
mod status;
mod survey;

mod token;
mod traffic;
mod user;
mod variables;
mod wait;
mod why;
mod xds;

use std::fmt::Display;
use std::future::Future;
use std::process::ExitCode;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clap::{Args, Subcommand};
use quorate::raw::Dialer;
use quorate::{Client, Error, ErrorCode};
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::service_error::{Kind, ServiceError};
use quorate_store::EtcdError;
use quorate_types::input;

use self::output::{Output, Printer};
use self::security::Security;

/// The connection and output flags that all client commands share.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Connection and output")]
pub struct Connection {
    /// Comma-separated client addresses of the servers
    #[arg(
        long = "endpoints",
        global = true,
        env = "QUORATE_ENDPOINTS",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        default_value = "127.0.0.1:2379"
    )]
    pub endpoints: Vec<String>,
    #[command(flatten)]
    backup: Box<backup::Backup>,
    /// Namespace of services. It does not apply to keys, locks or elections
    #[arg(
        long,
        short,
        global = true,
        env = "QUORATE_NAMESPACE",
        value_name = "NAME",
        default_value = "default",
        value_parser = |text: &str| Ok::<_, Error>(input::trim(text).to_owned())
    )]
    pub namespace: String,
    /// Timeout for each request, in seconds or with a unit
    #[arg(
        long,
        global = true,
        env = "QUORATE_REQUEST_TIMEOUT",
        value_name = "DURATION",
        default_value = "5",
        value_parser = seconds
    )]
    request_timeout: Duration,
    #[command(flatten)]
    pub output: Output,
    #[command(flatten)]
    pub security: Box<Security>,
    /// Made once, so that a command prompts and logs in once.
    #[arg(skip)]
    dialer: Arc<OnceLock<Result<Dialer, Error>>>,
}

impl Connection {
    /// For a list that has all namespaces, `*`, unless another than the default one is chosen.
    fn listed_namespace(&self) -> &str {
        match &*self.namespace {
            quorate_types::DEFAULT_NAMESPACE => "*",
            chosen => chosen,
        }
    }

    /// The variables with which a child process connects as this command does.
    fn variables(&self) -> Vec<(&'static str, String)> {
        let timeout = format!("{}ms", self.request_timeout.as_millis().max(1));
        let mut variables = vec![
            ("QUORATE_ENDPOINTS", self.endpoints.join(",")),
            ("QUORATE_NAMESPACE", self.namespace.clone()),
            ("QUORATE_REQUEST_TIMEOUT", timeout),
        ];
        variables.extend(self.backup.variables(&self.endpoints));
        variables.extend(self.security.variables());
        variables
    }

    /// The TLS options and the credentials, from their files or a prompt.
    fn dialer(&self) -> Result<&Dialer, Failure> {
        let dialer = self.dialer.get_or_init(|| {
            let builder = login::saved::apply(self, self.builder());
            self.dialer_of(self.security.apply(builder)?)
        });
        dialer.as_ref().map_err(failure)
    }

    /// A client's builder with the endpoints, their backup and the timeout. A long one also allows for slow handshakes.
    fn builder(&self) -> quorate::Builder {
        let builder = Client::builder()
            .endpoints(self.endpoints.clone())
            .connect_timeout(quorate::Builder::CONNECT_TIMEOUT.max(self.request_timeout / 4))
            .request_timeout(self.request_timeout);
        self.backup.apply(builder, &self.endpoints)
    }
}

/// Parses a duration that is not 0. A number alone is seconds.
pub fn seconds(text: &str) -> Result<Duration, String> {
    match seconds_or_zero(text) {
        Ok(Duration::ZERO) => Err("expected a positive duration, such as 5s or 0.5".to_owned()),
        other => other.map_err(|error| error.to_string()),
    }
}

/// Parses a duration that may be 0. A number alone is seconds.
pub fn seconds_or_zero(text: &str) -> Result<Duration, Error> {
    input::duration(text, Some(Duration::from_secs(1)))
}

/// Parses a whole number from 1. `if_zero` is the error for 0.
fn positive<T: TryFrom<u64> + Default + PartialEq>(text: &str, if_zero: &str) -> Result<T, String> {
    match input::count(text).map_err(|error| error.to_string())? {
        zero if zero == T::default() => Err(if_zero.to_owned()),
        number => Ok(number),
    }
}

fn revision<T: TryFrom<u64> + Default + PartialEq>(text: &str) -> Result<T, String> {
    positive(text, "revisions start at 1")
}

/// A command's own arguments, and how to reach a server.
#[derive(Args, Debug)]
pub struct With<A: Args> {
    #[command(flatten)]
    pub arguments: A,
    #[command(flatten)]
    pub connection: Connection,
}

/// A command with subcommands, of which one is the default.
#[derive(Args, Debug)]
pub struct Group<A: Subcommand> {
    #[command(subcommand)]
    action: Option<A>,
    #[command(flatten)]
    connection: Connection,
}

/// The same, for a command whose changes are audited.
#[derive(Args, Debug)]
pub struct Signed<A: Subcommand> {
    #[command(subcommand)]
    action: Option<A>,
    #[command(flatten)]
    signing: admin::Signing,
    #[command(flatten)]
    connection: Connection,
}

/// A command that needs one of its subcommands.
#[derive(Args, Debug)]
pub struct Required<A: Subcommand> {
    #[command(subcommand)]
    pub action: A,
}

#[derive(Debug, Subcommand)]
pub enum ClientCommand {
    /// List services, with their instance counts and their problems
    #[command(after_help = services::SERVICES_EXAMPLES)]
    Services(With<services::ServicesArguments>),
    /// List a service's instances, or watch them for changes
    #[command(after_help = services::INSTANCES_EXAMPLES)]
    Instances(With<services::InstancesArguments>),
    /// Show an instance's state and history, including why it is down or gone
    #[command(after_help = why::EXAMPLES)]
    Why(why::WhyArguments),
    /// Show the rate, errors and latency of services, live
    #[command(after_help = traffic::top::EXAMPLES)]
    Top(traffic::top::TopArguments),
    /// Show which services call each other
    #[command(after_help = traffic::graph::EXAMPLES)]
    Graph(traffic::graph::GraphArguments),
    /// Register an instance while a command runs, or until interrupted
    #[command(after_help = register::EXAMPLES)]
    Register(Box<With<register::RegisterArguments>>),
    /// Remove an instance, whoever registered it
    #[command(after_help = deregister::EXAMPLES)]
    Deregister(deregister::DeregisterArguments),
    /// List, add or remove persistent instances, which stay registered without a client
    #[command(after_help = persistent::EXAMPLES)]
    Persistent(Signed<persistent::PersistentCommand>),
    /// List, set or clear operator overrides: out of service, weight, eviction budget
    #[command(after_help = overrides::EXAMPLES)]
    Override(Signed<overrides::OverrideCommand>),
    /// Apply, inspect or roll back traffic policies: routes, splits, retries, limits
    #[command(after_help = policy::EXAMPLES)]
    Policy(Box<Group<policy::PolicyCommand>>),
    /// Shift traffic to a canary step by step, with an automatic rollback
    #[command(after_help = rollout::EXAMPLES)]
    Rollout(Group<rollout::Action>),
    /// List or silence alerts, show their history, or send a test alert
    #[command(after_help = alerts::EXAMPLES)]
    Alerts(Group<alerts::Action>),
    /// Apply, inspect or delete the documents that map a gateway's hosts and paths to services
    #[command(after_help = gateway::EXAMPLES)]
    Gateway(Box<Group<gateway::Action>>),
    /// Show the Envoys and gRPC clients that are connected over xDS
    #[command(after_help = xds::EXAMPLES)]
    Xds(With<Required<xds::Action>>),
    /// Show the last 1000 administrative changes, and who made them
    Audit(Connection),
    /// Log in by single sign-on, and save the login for the other commands
    #[command(after_help = login::EXAMPLES)]
    Login(With<login::LoginArguments>),
    /// End the saved login at the servers in --endpoints, and remove it
    Logout(Connection),
    /// Map groups of the identity provider to roles, or bind users to Kubernetes service accounts
    #[command(after_help = sso::EXAMPLES)]
    Sso(With<Required<sso::SsoCommand>>),
    /// Manage users, their passwords and their roles
    #[command(after_help = user::EXAMPLES)]
    User(With<Required<user::UserCommand>>),
    /// Manage roles, and their rights on keys and services
    #[command(after_help = role::EXAMPLES)]
    Role(With<Required<role::RoleCommand>>),
    /// Turn authentication on or off, or show who you are
    #[command(after_help = auth::EXAMPLES)]
    Auth(With<Required<auth::AuthCommand>>),
    /// Show what users and namespaces use, and set or delete their quotas
    #[command(after_help = quota::EXAMPLES)]
    Quota(Box<Group<quota::Action>>),
    /// Print the value of a key, or list the keys with a prefix
    Get(With<kv::GetArguments>),
    /// Set the value of a key
    Put(With<kv::PutArguments>),
    /// Delete a key, or all keys with a prefix; exits with 6 if there are none
    Del(With<kv::DelArguments>),
    /// Watch a key, or all keys with a prefix, for changes
    Watch(With<kv::WatchArguments>),
    /// Publish, release and inspect configuration documents; export or import the keys under a prefix
    #[command(after_help = config::EXAMPLES)]
    Config(With<Required<config::ConfigCommand>>),
    /// Grant, list, renew or revoke leases
    #[command(after_help = lease::EXAMPLES)]
    Lease(With<lease::LeaseArguments>),
    /// Run a command while holding a lock
    #[command(after_help = lock::EXAMPLES)]
    Lock(With<lock::LockArguments>),
    /// Run a command as the leader of an election, or show the leader
    #[command(after_help = elect::EXAMPLES)]
    Elect(With<elect::ElectArguments>),
    /// List the holders and waiters of locks and elections
    #[command(after_help = locks::EXAMPLES)]
    Locks(With<locks::LocksArguments>),
    /// Block programs at a barrier, or start and finish commands together
    #[command(after_help = barrier::EXAMPLES)]
    Barrier(With<Required<barrier::BarrierCommand>>),
    /// Run a scheduled command on only one of several hosts
    #[command(after_help = once::EXAMPLES)]
    Once(With<once::OnceArguments>),
    /// Run a command on a schedule, on one of several hosts; show or fire scheduled jobs
    #[command(after_help = schedule::EXAMPLES)]
    Schedule(Box<With<Required<schedule::ScheduleCommand>>>),
    /// Put items into a work queue, and take them or run a command for each
    #[command(after_help = queue::EXAMPLES)]
    Queue(Box<With<Required<queue::QueueCommand>>>),
    /// Divide partitions among workers, and run a command for each; show or change a group
    #[command(after_help = partitions::EXAMPLES)]
    Partitions(Box<With<Required<partitions::PartitionsCommand>>>),
    /// Save, verify or restore a backup
    #[command(after_help = snapshot::EXAMPLES)]
    Snapshot(Required<snapshot::SnapshotCommand>),
    /// Show a standby cluster's lag, promote it, or make a cluster a standby
    #[command(after_help = standby::EXAMPLES)]
    Standby(Group<standby::Action>),
    /// Link the clusters of several regions, and drain a region
    #[command(after_help = link::EXAMPLES)]
    Link(Box<Signed<link::Action>>),
    /// Discard old revisions of keys, to free memory and quota
    #[command(after_help = compact::EXAMPLES)]
    Compact(With<compact::CompactArguments>),
    /// Defragment the servers' stores to release free space to the file system
    #[command(after_help = defrag::EXAMPLES)]
    Defrag(Connection),
    /// Show each member's role, version, health, lag and storage, and the edge nodes
    #[command(after_help = status::EXAMPLES)]
    Status(With<status::StatusArguments>),
    /// Check the cluster for common faults, and show how to fix them
    #[command(after_help = doctor::EXAMPLES)]
    Doctor(With<doctor::DoctorArguments>),
    /// Manage cluster membership, or transfer Raft leadership
    #[command(after_help = member::EXAMPLES)]
    Member(Required<member::MemberCommand>),
    /// Show or hold the cluster version, and show the versions that each member supports
    #[command(after_help = cluster_version::EXAMPLES)]
    ClusterVersion(Group<cluster_version::Change>),
    /// Show or change how the service registry's slots are placed on data nodes
    #[command(after_help = slots::EXAMPLES)]
    Slots(slots::SlotsArguments),
    /// Drain and remove the members of a numbered group that are beyond a count
    #[command(after_help = resize::EXAMPLES)]
    Resize(resize::ResizeArguments),
    /// Wait until the servers in --endpoints have caught up with their cluster
    #[command(after_help = wait::EXAMPLES)]
    Wait(wait::WaitArguments),
    /// Issue, list or revoke the certificates of a secure cluster, or replace its CA
    #[command(after_help = cert::EXAMPLES)]
    Cert(With<Required<cert::CertCommand>>),
    /// Create, list or revoke the tokens with which servers join a secure cluster
    #[command(after_help = token::EXAMPLES)]
    Token(With<Required<token::TokenCommand>>),
}

/// How a client command ends.
///
/// `Ending<()>` is that of a command whose success always has the code 0.
pub type Ending<T = ExitCode> = Result<T, Failure>;

/// Runs a client command to its end.
pub fn run(command: ClientCommand) -> ExitCode {
    block_on(answer(command))
}

/// Warns of variables that look like misspelt connection settings. `server_settings` are those of `quorate serve`.
pub fn check_variables(server_settings: &[String]) {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    variables::misspelt(names, server_settings)
        .into_iter()
        .for_each(warn);
}

/// Runs a command's work on a runtime of its own, and reports its failure.
pub fn block_on(work: impl Future<Output = Ending>) -> ExitCode {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let runtime = match builder.worker_threads(2).enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            return failed(format!("cannot start the async runtime: {error}")).report();
        }
    };
    retries::report(runtime.handle().clone());
    let ending = runtime.block_on(work);
    runtime.shutdown_timeout(Duration::from_millis(100));
    ending.unwrap_or_else(|failure| failure.report())
}

async fn answer(command: ClientCommand) -> Ending {
    match command {
        ClientCommand::Services(with) => with.run(services::services).await,
        ClientCommand::Instances(with) => services::instances(with).await,
        ClientCommand::Why(arguments) => why::run(arguments).await,
        ClientCommand::Top(arguments) => Box::pin(traffic::top::run(arguments)).await,
        ClientCommand::Graph(arguments) => Box::pin(traffic::graph::run(arguments)).await,
        ClientCommand::Register(with) => return Box::pin(with.run(register::run)).await,
        ClientCommand::Deregister(arguments) => deregister::run(arguments).await,
        ClientCommand::Persistent(arguments) => persistent::run(arguments).await,
        ClientCommand::Override(arguments) => overrides::run(arguments).await,
        ClientCommand::Policy(arguments) => return Box::pin(policy::run(*arguments)).await,
        ClientCommand::Rollout(arguments) => Box::pin(rollout::run(arguments)).await,
        ClientCommand::Alerts(arguments) => Box::pin(alerts::run(arguments)).await,
        ClientCommand::Gateway(arguments) => Box::pin(gateway::run(*arguments)).await,
        ClientCommand::Xds(arguments) => Box::pin(xds::run(arguments)).await,
        ClientCommand::Audit(connection) => admin::audit(connection).await,
        ClientCommand::Login(with) => Box::pin(login::log_in(with)).await,
        ClientCommand::Logout(connection) => Box::pin(login::log_out(&connection)).await,
        ClientCommand::Sso(arguments) => Box::pin(sso::run(arguments)).await,
        ClientCommand::User(arguments) => user::run(arguments).await,
        ClientCommand::Role(arguments) => role::run(arguments).await,
        ClientCommand::Auth(arguments) => auth::run(arguments).await,
        ClientCommand::Quota(arguments) => Box::pin(quota::run(*arguments)).await,
        ClientCommand::Link(arguments) => Box::pin(link::run(*arguments)).await,
        ClientCommand::Get(with) => with.run(kv::get).await,
        ClientCommand::Put(with) => with.run(kv::put).await,
        ClientCommand::Del(with) => return with.run(kv::del).await,
        ClientCommand::Watch(with) => with.run(kv::watch).await,
        ClientCommand::Config(with) => {
            // Its commands read the namespace themselves, and 'list' also takes '*'.
            let any =
                |builder: quorate::Builder| builder.namespace(quorate_types::DEFAULT_NAMESPACE);
            Box::pin(with.run_configured(any, config::run)).await
        }
        ClientCommand::Lease(with) => with.run(lease::run).await,
        ClientCommand::Locks(with) => with.run(locks::run).await,
        ClientCommand::Lock(with) => return with.run(lock::run).await,
        ClientCommand::Elect(with) => return with.run(elect::run).await,
        ClientCommand::Barrier(with) => return Box::pin(with.run(barrier::run)).await,
        ClientCommand::Once(with) => return Box::pin(with.run(once::run)).await,
        ClientCommand::Schedule(with) => return Box::pin(with.run(schedule::run)).await,
        ClientCommand::Queue(with) => return Box::pin(with.run(queue::run)).await,
        ClientCommand::Partitions(with) => return Box::pin(with.run(partitions::run)).await,
        ClientCommand::Snapshot(arguments) => return snapshot::run(arguments).await,
        ClientCommand::Standby(arguments) => Box::pin(standby::run(arguments)).await,
        ClientCommand::Compact(with) => with.without_backup().run(compact::run).await,
        ClientCommand::Defrag(connection) => return defrag::run(connection).await,
        ClientCommand::Status(with) => return with.without_backup().run(status::run).await,
        ClientCommand::Doctor(with) => return with.without_backup().run(doctor::run).await,
        ClientCommand::Slots(arguments) => slots::run(arguments).await,
        ClientCommand::Resize(arguments) => resize::run(arguments).await,
        ClientCommand::Cert(arguments) => cert::run(arguments).await,
        ClientCommand::Token(arguments) => token::run(arguments).await,
        ClientCommand::Wait(arguments) => wait::run(arguments).await,
        ClientCommand::ClusterVersion(arguments) => cluster_version::run(arguments).await,
        ClientCommand::Member(arguments) => member::run(arguments).await,
    }?;
    Ok(ExitCode::SUCCESS)
}

impl<A: Args> With<A> {
    pub fn new(arguments: A, connection: Connection) -> Self {
        Self {
            arguments,
            connection,
        }
    }
    /// Runs a command on a client of its own, and closes that whatever happened.
    pub async fn run<T>(self, command: impl AsyncFnOnce(&Context, A) -> Ending<T>) -> Ending<T> {
        self.run_configured(|builder| builder, command).await
    }

    /// The same, with more options for the client.
    pub async fn run_configured<T>(
        self,
        configure: impl FnOnce(quorate::Builder) -> quorate::Builder,
        command: impl AsyncFnOnce(&Context, A) -> Ending<T>,
    ) -> Ending<T> {
        let connection = self.connection;
        let builder = connection.builder().namespace(&connection.namespace);
        let client = configure(builder)
            .client_name(concat!("quorate-cli/", env!("CARGO_PKG_VERSION")))
            .build_with(connection.dialer()?.clone())
            .map_err(|error| failure(&error))?;
        let context = Context {
            client,
            timeout: connection.request_timeout,
            printer: Printer::new(connection.output),
            connection,
        };
        let ending = command(&context, self.arguments).await;
        context.client.close().await;
        ending
    }
}

/// The client, connection settings and printer of a running command.
pub struct Context {
    pub client: Client,
    /// For requests that the SDK does not offer.
    pub connection: Connection,
    pub timeout: Duration,
    pub printer: Printer,
}

impl Context {
    /// Awaits a call, and converts its error to a command-line failure.
    pub async fn call<T>(
        &self,
        call: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Failure> {
        call.await.map_err(|error| failure(&error))
    }
}

/// Converts an error to a command-line failure, with its stable name and the next step.
pub fn failure(error: &Error) -> Failure {
    let code = error.code();
    let exit = match code {
        ErrorCode::NotFound | ErrorCode::NoEndpoints => Exit::NotFound,
        ErrorCode::Unavailable => Exit::Unavailable,
        ErrorCode::Timeout | ErrorCode::Conflict => Exit::NotAcquired,
        ErrorCode::LockLost | ErrorCode::SessionExpired => Exit::Lost,
        ErrorCode::InvalidArgument => Exit::Usage,
        _ => Exit::Failed,
    };
    let next_step = if is(error, EtcdError::NoSpace) {
        "delete keys and run 'quorate compact', raise --quota, or free disk space on the servers"
    } else if Kind::NoLeader.is_quoted_in(error.message()) {
        reach::QUORUM_ADVICE
    } else if code == ErrorCode::Unauthenticated {
        "check --credentials, or --tls-ca with --user or --tls-cert; for single sign-on, run 'quorate login'"
    } else {
        code.next_step()
    };
    Failure::new(exit, format!("{} ({code}): {next_step}", error.message()))
}

/// The failure of a status that rejects the credentials or denies a permission. Repeating the request does not help.
fn denied(status: &ServiceError) -> Option<Failure> {
    denial(status).as_ref().map(failure)
}

/// The failure of a wrong flag, argument or input file.
pub fn usage(why: impl Display) -> Failure {
    Failure::new(Exit::Usage, why)
}

/// A failure that no other exit code names.
pub fn failed(why: impl Display) -> Failure {
    Failure::new(Exit::Failed, why)
}

/// The error if the server has rejected the credentials or denied a permission.
pub fn denial(error: &ServiceError) -> Option<Error> {
    quorate::raw::denial(error.received()?)
}

/// Whether the server returned this error. Several of etcd's errors share a code, and differ only in their text.
fn is(error: &Error, kind: EtcdError) -> bool {
    Kind::Rejected(kind).is_quoted_in(error.message())
}
