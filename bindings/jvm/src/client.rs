//! Opening, inspecting and closing a client. Each subject's file adds its own methods.

use std::collections::HashMap;
use std::future::Future;
use std::sync::Arc;

use quorate::lock::HoldLimits;
use quorate::{Algorithm, Builder, Client, Closing, Error, ServerStatus};

use crate::RUNTIMES;
use crate::arguments::Numbers;
use crate::discovery::RawInstance;
use crate::error::{RawFailure, Result, invalid};
use crate::operation::operation;
use crate::target::{Listed, Target};
use crate::value::{Value, list};

#[derive(uniffi::Record)]
pub(crate) struct RawOptions {
    endpoints: Vec<String>,
    backup_endpoints: Vec<String>,
    /// The options that are strings, by the names of the builder's methods.
    text: HashMap<String, String>,
    request_timeout: Option<i64>,
    connect_timeout: Option<i64>,
    majority: bool,
    ignore_policies: bool,
    admit_without_policy: bool,
    balancer: HashMap<String, String>,
    selectors: HashMap<String, String>,
    static_instances: HashMap<String, Vec<RawInstance>>,
}

impl RawOptions {
    fn builder(self) -> Result<Builder, Error> {
        let mut builder = Client::builder()
            .endpoints(self.endpoints)
            .backup_endpoints(self.backup_endpoints)
            .majority(self.majority)
            .ignore_policies(self.ignore_policies)
            .admit_without_policy(self.admit_without_policy)
            .with_duration(
                "requestTimeout",
                self.request_timeout,
                Builder::request_timeout,
            )?
            .with_duration(
                "connectTimeout",
                self.connect_timeout,
                Builder::connect_timeout,
            )?;
        for (name, value) in self.text {
            builder = set_text(builder, &name, value)?;
        }
        for (name, value) in self.balancer {
            builder = builder.balancer_setting_text(name, &value);
        }
        for (service, selector) in self.selectors {
            builder = builder.selector(service, selector);
        }
        for (service, instances) in self.static_instances {
            let instances = instances.into_iter().map(RawInstance::into_static);
            builder = builder.static_instances(service, instances.collect::<Result<_, _>>()?);
        }
        Ok(builder)
    }
}

fn set_text(builder: Builder, name: &str, value: String) -> Result<Builder, Error> {
    Ok(match name {
        "namespace" => builder.namespace(value),
        "cache_dir" => builder.cache_dir(value),
        "algorithm" => {
            let algorithm = value.parse::<Algorithm>();
            builder.algorithm(algorithm.map_err(|error| invalid(error.to_string()))?)
        }
        "client_name" => builder.client_name(value),
        "caller" => builder.caller(value),
        "zone" => builder.zone(value),
        "tls_ca" => builder.tls_ca(value),
        "tls_cert" => builder.tls_cert(value),
        "tls_key" => builder.tls_key(value),
        "tls_server_name" => builder.tls_server_name(value),
        "credentials" => builder.credentials(value),
        "user" => builder.user(value),
        "password" => builder.password(value),
        "password_file" => builder.password_file(value),
        "token" => builder.token(value),
        "backup_credentials" => builder.backup_credentials(value),
        _ => return Err(invalid(format!("unknown option {name:?}"))),
    })
}

/// A client. Java keeps it reachable until it is closed, and closes it in a shutdown hook.
#[derive(Clone, uniffi::Object)]
pub(crate) struct RawClient {
    pub(crate) client: Client,
    /// The limits of the guards that are acquired through this object; see [`crate::limits`].
    pub(crate) limits: HoldLimits,
    listed: Arc<Listed>,
}

impl RawClient {
    /// The close goes on if the operation is cancelled.
    fn close_as(&self, how: Closing) -> Result<i64> {
        let client = self.client.clone();
        let closing = RUNTIMES
            .handle()?
            .spawn(async move { client.close_as(how).await });
        operation(async move {
            let _ = closing.await;
            Ok(())
        })
    }

    /// An operation on a clone of the client.
    pub(crate) fn run<T, F>(&self, call: impl FnOnce(Client) -> F) -> Result<i64>
    where
        T: Into<Value> + Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        operation(call(self.client.clone()))
    }
}

#[uniffi::export]
impl RawClient {
    #[uniffi::constructor]
    fn new(options: RawOptions) -> Result<Self> {
        let _inside = RUNTIMES.handle()?.enter();
        let client = options.builder()?.build()?;
        Ok(Self {
            listed: Arc::new(Listed::new(Target::Client(client.clone()))),
            limits: HoldLimits::new(),
            client,
        })
    }

    /// Identifies the client in JNI calls.
    fn number(&self) -> i64 {
        self.listed.number()
    }

    fn connected(&self) -> Result<i64> {
        self.run(|client| async move { client.connected().await })
    }

    fn connection_state(&self) -> String {
        self.client.connection_state().name().to_owned()
    }

    /// Closes the client.
    fn shutdown(&self) -> Result<i64> {
        self.close_as(Closing::Running)
    }

    /// Closes the client, but renews its guards until they are released.
    fn begin_exit(&self) -> Result<i64> {
        self.close_as(Closing::Stopping)
    }

    fn metrics(&self) -> HashMap<String, i64> {
        let metrics = self.client.metrics();
        let all = metrics.named().into_iter().chain(metrics.backup.named());
        all.map(|(name, count)| (name.to_owned(), count.cast_signed()))
            .collect()
    }

    fn server_status(&self) -> Result<i64> {
        self.run(|client| async move {
            let servers = list(client.server_status().await);
            Ok(Value::Servers { servers })
        })
    }
}

#[derive(Default, uniffi::Record)]
pub(crate) struct RawServer {
    address: String,
    backup: bool,
    active: bool,
    /// If set, the fields below are empty.
    failure: Option<RawFailure>,
    version: String,
    member_id: i64,
    cluster_id: i64,
    leader: i64,
    term: i64,
    revision: i64,
    db_size: i64,
    errors: Vec<String>,
}

impl From<ServerStatus> for RawServer {
    fn from(status: ServerStatus) -> Self {
        let server = Self {
            address: status.address,
            backup: status.backup,
            active: status.active,
            ..Self::default()
        };
        match status.result {
            Ok(info) => Self {
                version: info.version,
                member_id: info.member_id.cast_signed(),
                cluster_id: info.cluster_id.cast_signed(),
                leader: info.leader.cast_signed(),
                term: info.term.cast_signed(),
                revision: info.revision,
                db_size: info.db_size.cast_signed(),
                errors: info.errors,
                ..server
            },
            Err(error) => Self {
                failure: Some(error.into()),
                ..server
            },
        }
    }
}
