//! What a client and an instance are described by, as plain objects.

use std::collections::{BTreeMap, HashMap};

use napi::Either;
use napi_derive::napi;
use quorate::{Builder, Client, Registration};
use quorate_bridge::Optional;
use quorate_types::Ttl;

use crate::arguments::{self, Text, milliseconds};
use crate::errors::{Result, invalid, raise};

/// What a client is told; what is left out has the core's default.
#[napi(object, object_to_js = false)]
pub struct CoreOptions {
    /// `host:port` of each server of one cluster, in any order.
    pub endpoints: Vec<String>,
    /// That of services.
    pub namespace: Option<String>,
    /// Where discovered services survive a restart of this program.
    pub cache_dir: Option<String>,
    /// Milliseconds a call may take, failover included.
    pub request_timeout_ms: Option<f64>,
    /// Milliseconds one attempt to connect may take.
    pub connect_timeout_ms: Option<f64>,
    /// How instances are picked.
    #[napi(ts_type = "Algorithm")]
    pub algorithm: Option<String>,
    /// Settings of breakers, ejection, slow start and the retry budget, by name.
    pub balancer: Option<HashMap<String, Either<f64, String>>>,
    /// For people who read the servers' logs.
    pub client_name: Option<String>,
    /// What a service falls back on while neither a server nor the cache knows it.
    pub static_instances: Option<HashMap<String, Vec<InstanceDescription>>>,
    /// By service, which of its instances the servers are to send, such as `zone=fra-1,subset=20`.
    pub selectors: Option<HashMap<String, String>>,
    /// Registering returns when most replicas have the instance, not when the first has.
    pub majority: Option<bool>,
    /// PEM file with the CAs that sign the servers' certificates. Any TLS option turns TLS on.
    pub tls_ca: Option<String>,
    /// PEM file with the client's certificate, for mutual TLS.
    pub tls_cert: Option<String>,
    /// PEM file with the private key of that certificate.
    pub tls_key: Option<String>,
    /// The name that the servers' certificates must have, instead of each address's host.
    pub tls_server_name: Option<String>,
    /// One PEM file with a key, its certificate and the CA: the default of those three.
    pub credentials: Option<String>,
    /// The user to log in as.
    pub user: Option<String>,
    /// The user's password.
    pub password: Option<String>,
    /// A file with the user's password; it is read again for each login.
    pub password_file: Option<String>,
    /// A JWT to send instead of logging in.
    pub token: Option<String>,
    /// The servers of a standby cluster.
    pub backup_endpoints: Option<Vec<String>>,
    /// A credentials file for the standby cluster, if it has a CA of its own.
    pub backup_credentials: Option<String>,
    /// The service that this program calls as.
    pub caller: Option<String>,
    /// The zone that this program runs in.
    pub zone: Option<String>,
    /// Picks and admission behave as if no service had a policy.
    pub ignore_policies: Option<bool>,
    /// Admission accepts every call while the policy cannot be known.
    pub admit_without_policy: Option<bool>,
}

impl CoreOptions {
    pub(crate) fn builder(self) -> Result<Builder> {
        let mut builder = Client::builder()
            .endpoints(self.endpoints)
            .backup_endpoints(self.backup_endpoints.unwrap_or_default())
            .ignore_policies(self.ignore_policies.unwrap_or_default())
            .admit_without_policy(self.admit_without_policy.unwrap_or_default())
            .majority(self.majority.unwrap_or_default())
            .with(self.caller, Builder::caller)
            .with(self.zone, Builder::zone)
            .with(self.tls_ca, Builder::tls_ca)
            .with(self.tls_cert, Builder::tls_cert)
            .with(self.tls_key, Builder::tls_key)
            .with(self.tls_server_name, Builder::tls_server_name)
            .with(self.credentials, Builder::credentials)
            .with(self.user, Builder::user)
            .with(self.password, Builder::password)
            .with(self.password_file, Builder::password_file)
            .with(self.token, Builder::token)
            .with(self.backup_credentials, Builder::backup_credentials)
            .with(self.namespace, Builder::namespace)
            .with(self.cache_dir, Builder::cache_dir)
            .try_with(
                self.request_timeout_ms,
                milliseconds,
                Builder::request_timeout,
            )?
            .try_with(
                self.connect_timeout_ms,
                milliseconds,
                Builder::connect_timeout,
            )?
            .with(self.client_name, Builder::client_name);
        for (service, selector) in self.selectors.unwrap_or_default() {
            builder = builder.selector(service, selector);
        }
        if let Some(name) = self.algorithm {
            let algorithm = name.parse::<quorate::Algorithm>();
            builder = builder.algorithm(algorithm.map_err(|error| invalid(error.to_string()))?);
        }
        for (name, value) in self.balancer.unwrap_or_default() {
            builder = match value {
                Either::A(number) => builder.balancer_setting(name, number),
                Either::B(text) => builder.balancer_setting_text(name, &text),
            };
        }
        for (service, instances) in self.static_instances.unwrap_or_default() {
            let instances = instances.into_iter().map(InstanceDescription::instance);
            builder = builder.static_instances(service, instances.collect::<Result<_>>()?);
        }
        Ok(builder)
    }
}

/// An instance, as a program describes it.
#[napi(object, object_to_js = false)]
pub struct InstanceDescription {
    /// `host:port`
    #[napi(ts_type = "string")]
    pub address: Text,
    /// Unique in the service; the address by default.
    #[napi(ts_type = "string")]
    pub id: Option<Text>,
    /// Share of calls relative to others, 0 to 65535; 100 by default.
    pub weight: Option<f64>,
    /// Where it runs.
    #[napi(ts_type = "string")]
    pub zone: Option<Text>,
    /// The program's version.
    #[napi(ts_type = "string")]
    pub version: Option<Text>,
    /// Labels.
    #[napi(ts_type = "Record<string, string>")]
    pub metadata: Option<BTreeMap<String, Text>>,
    /// Whether it wants calls; `up` by default.
    #[napi(ts_type = "InstanceStatus")]
    pub status: Option<String>,
    /// Milliseconds it stays when the program vanishes, 1,000 to 3,600,000; 10,000 by default.
    pub ttl_ms: Option<f64>,
}

impl InstanceDescription {
    pub(crate) fn registration(self, service: String) -> Result<Registration> {
        let mut registration = Registration::new(service, self.address.0)
            .with(self.id, Registration::id)
            .try_with(self.weight, arguments::weight, Registration::weight)?
            .with(self.zone, Registration::zone)
            .with(self.version, Registration::version)
            .try_with(self.status, arguments::status, Registration::status)?
            .try_with(self.ttl_ms, milliseconds, Registration::ttl)?;
        for (key, value) in self.metadata.unwrap_or_default() {
            registration = registration.metadata(key, value.0);
        }
        Ok(registration)
    }

    fn instance(self) -> Result<quorate::Instance> {
        let mut instance = quorate::Instance::new(self.address.0);
        if let Some(id) = self.id {
            instance.id = id.0;
        }
        if let Some(weight) = self.weight {
            instance.weight = arguments::weight(weight)?;
        }
        instance.zone = self.zone.map(|zone| zone.0).unwrap_or_default();
        instance.version = self.version.map(|version| version.0).unwrap_or_default();
        instance.metadata = texts(self.metadata.unwrap_or_default());
        if let Some(status) = self.status {
            instance.status = arguments::status(status)?;
        }
        if let Some(ttl) = self.ttl_ms {
            instance.ttl = Ttl::from_duration(milliseconds(ttl)?).map_err(raise)?;
        }
        Ok(instance)
    }
}

/// Labels without their wrapping.
pub(crate) fn texts(labels: BTreeMap<String, Text>) -> BTreeMap<String, String> {
    labels
        .into_iter()
        .map(|(key, value)| (key, value.0))
        .collect()
}
