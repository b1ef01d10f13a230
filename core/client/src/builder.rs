//! The client's options, checked once.

use std::collections::HashMap;
use std::path::PathBuf;
use std::time::Duration;

use quorate_balance::{Algorithm, BalancerConfig};
use quorate_types::{DEFAULT_NAMESPACE, Error, Instance, Selector, ServiceKey, input};

use crate::Client;
use crate::driver::dialer::{self, Dialer};
use crate::identity::Identity;
use crate::security::{Authentication, Security, trimmed};

/// Longest time an option may ask for.
const MAX_TIMEOUT: Duration = Duration::from_secs(3600);
/// Most server addresses.
const MAX_ENDPOINTS: usize = 64;
/// The value of `cache_dir` that turns the disk cache off.
const NO_CACHE: &str = "off";

/// Collects the options of a [`Client`]; see [`Client::builder`].
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until build()"]
pub struct Builder {
    pub(crate) options: Options,
    pub(crate) security: Security,
    /// Whether the program has set the namespace.
    has_namespace: bool,
    /// Changes to the balancer by name, checked when the client is made.
    balancer_settings: Vec<(String, Result<f64, Error>)>,
}

/// Checked options.
#[derive(Clone, Debug, Default)]
pub(crate) struct Options {
    /// `host:port` of each server, as given.
    pub(crate) endpoints: Vec<String>,
    /// The same for a standby cluster; may be empty.
    pub(crate) backup_endpoints: Vec<String>,
    pub(crate) backup_credentials: Option<PathBuf>,
    /// Where services without a namespace of their own belong.
    pub(crate) namespace: String,
    /// The disk cache's directory; `None` if it is off.
    pub(crate) cache_dir: Option<PathBuf>,
    /// Whether nobody has named that directory, so that its data only stands in for a server that does not respond.
    pub(crate) has_default_cache: bool,
    /// What to answer for a service that neither a server nor the cache knows.
    pub(crate) static_instances: HashMap<String, Vec<Instance>>,
    pub(crate) request_timeout: Duration,
    pub(crate) connect_timeout: Duration,
    pub(crate) majority: bool,
    /// By service.
    pub(crate) selectors: HashMap<String, String>,
    /// How instances are picked.
    pub(crate) balancer: BalancerConfig,
    /// What this program calls itself: in the servers' logs and in `user-agent`.
    pub(crate) client_name: String,
    pub(crate) identity: Identity,
    pub(crate) ignore_policies: bool,
    pub(crate) admit_without_policy: bool,
    pub(crate) is_for_sidecar: bool,
    /// `None` if no TLS option is set; an `https://` endpoint still turns TLS on.
    pub(crate) tls: Option<quorate_tls::ClientOptions>,
    pub(crate) authentication: Authentication,
}

impl Default for Builder {
    fn default() -> Self {
        Self {
            options: Options {
                namespace: DEFAULT_NAMESPACE.to_owned(),
                request_timeout: Self::REQUEST_TIMEOUT,
                connect_timeout: Self::CONNECT_TIMEOUT,
                client_name: concat!("quorate/", env!("CARGO_PKG_VERSION")).to_owned(),
                ..Options::default()
            },
            security: Security::default(),
            has_namespace: false,
            balancer_settings: Vec::new(),
        }
    }
}

impl Builder {
    /// How long a call may take unless [`request_timeout`](Self::request_timeout) says otherwise.
    pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
    /// How long an attempt to connect may take unless [`connect_timeout`](Self::connect_timeout)
    /// says otherwise.
    pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

    /// The servers, as `host:port` or an `http://` or `https://` URL; all of one cluster, in any order. An entry may be a
    /// comma-separated list. Without any, the client reads the environment variable `QUORATE_ENDPOINTS`, and defaults to
    /// `127.0.0.1:2379`. A client that registers or discovers learns of the other session nodes, if the address it was
    /// given is one that the server advertises.
    pub fn endpoints<I, S>(mut self, endpoints: I) -> Self
    where
        I: IntoIterator<Item = S>,
        S: Into<String>,
    {
        self.options.endpoints = endpoints.into_iter().map(Into::into).collect();
        self
    }

    /// The namespace of services named without one. Default: `QUORATE_NAMESPACE` if the client is given no
    /// [`endpoints`](Self::endpoints), or else `default`.
    pub fn namespace(mut self, namespace: impl Into<String>) -> Self {
        self.options.namespace = namespace.into();
        self.has_namespace = true;
        self
    }

    /// The directory in which services, policies and configurations survive a restart of this program, or `off`.
    /// Default: `QUORATE_CACHE_DIR`, or else `quorate` in the user's cache directory.
    ///
    /// The default directory bridges outages. One that is named also outlasts a cluster's loss of its data.
    pub fn cache_dir(mut self, directory: impl Into<PathBuf>) -> Self {
        self.options.cache_dir = Some(directory.into());
        self
    }

    /// Instances to fall back on while neither a server nor the cache knows the service.
    pub fn static_instances(
        mut self,
        service: impl Into<String>,
        instances: Vec<Instance>,
    ) -> Self {
        self.options
            .static_instances
            .insert(service.into(), instances);
        self
    }

    /// Follows only some instances of a service: the servers send no others. Such as `zone=fra-1,subset=20`; see
    /// [`Selector`]. Without `consumer=`, each client gets a subset of its own.
    pub fn selector(mut self, service: impl Into<String>, selector: impl Into<String>) -> Self {
        self.options
            .selectors
            .insert(service.into(), selector.into());
        self
    }

    /// Whether a registration, or a change of one, returns only when most replicas of its service have it. It then
    /// fails while they are down. Default: no, when the first has.
    pub fn majority(mut self, majority: bool) -> Self {
        self.options.majority = majority;
        self
    }

    /// How long a call may take, failover included. Default: 5 s; at most an hour.
    pub fn request_timeout(mut self, timeout: Duration) -> Self {
        self.options.request_timeout = timeout;
        self
    }

    /// How long one attempt to connect may take. Default: 2 s; at most an hour.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.options.connect_timeout = timeout;
        self
    }

    /// How instances are drawn. Default: P2C, the better of two by latency and load.
    pub fn algorithm(mut self, algorithm: Algorithm) -> Self {
        self.options.balancer.algorithm = algorithm;
        self
    }

    /// Everything about picking: the algorithm, breakers, slow start, ejection, retry budget. The
    /// seed is replaced, one for each service.
    pub fn balancer(mut self, config: BalancerConfig) -> Self {
        self.options.balancer = config;
        self
    }

    /// One setting of the balancer by its name, on top of [`balancer`](Self::balancer): for
    /// configuration files, and for other languages. [`Setting::ALL`](crate::Setting::ALL) lists
    /// them, each a number; times are in milliseconds, switches are 0 or 1.
    pub fn balancer_setting(mut self, name: impl Into<String>, number: f64) -> Self {
        self.balancer_settings.push((name.into(), Ok(number)));
        self
    }

    /// As [`balancer_setting`](Self::balancer_setting), with a value from a file or an environment variable: a number, a
    /// duration such as `10s` for a time, a percentage such as `50%`, or `true` or `false`.
    pub fn balancer_setting_text(mut self, name: impl Into<String>, text: &str) -> Self {
        let name = name.into();
        let number = input::named(&format!("balancer setting {name}"), text, |text| {
            if name.to_ascii_lowercase().ends_with("ms") {
                let time = input::duration(text, Some(Duration::from_millis(1)))?;
                return Ok(time.as_nanos() as f64 / 1e6);
            }
            input::boolean(text)
                .map(f64::from)
                .or_else(|_| input::fraction(text))
        });
        self.balancer_settings.push((name, number));
        self
    }

    /// What this program calls itself, for people who read the servers' logs.
    pub fn client_name(mut self, name: impl Into<String>) -> Self {
        self.options.client_name = name.into();
        self
    }

    /// For `quorate envoy sidecar`: Envoy enforces the policies, so their status does not count this client.
    #[doc(hidden)]
    pub fn for_sidecar(mut self) -> Self {
        self.options.is_for_sidecar = true;
        self
    }

    /// Makes the client. Does not connect: see [`Client::connected`].
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`](crate::ErrorCode) naming the option or file that is wrong;
    /// [`ErrorCode::FailedPrecondition`](crate::ErrorCode) outside a tokio runtime.
    pub fn build(self) -> Result<Client, Error> {
        let options = self.resolve(variable)?;
        let dialer = Dialer::new(&options)?;
        Client::start(options, dialer)
    }

    /// The connection options alone, for the command line.
    #[doc(hidden)]
    pub fn dialer(self) -> Result<Dialer, Error> {
        let mut options = self.options;
        options.backup_endpoints = split_lists(&options.backup_endpoints);
        options.backup_credentials = self.security.backup_credentials(variable)?;
        (options.tls, options.authentication) = self.security.resolve(variable)?;
        Dialer::new(&options)
    }

    /// A client that shares the connection options and the login of a [`dialer`](Self::dialer). It has no disk cache,
    /// because a command must show what the servers have.
    #[doc(hidden)]
    pub fn build_with(self, dialer: Dialer) -> Result<Client, Error> {
        let builder = self.ignore_security_variables().cache_dir(NO_CACHE);
        Client::start(builder.resolve(variable)?, dialer)
    }

    /// The checked options, given a function that reads an environment variable.
    fn resolve(self, variable: impl Fn(&str) -> Option<String>) -> Result<Options, Error> {
        let mut options = self.options;
        options.backup_credentials = self.security.backup_credentials(&variable)?;
        (options.tls, options.authentication) = self.security.resolve(&variable)?;
        let variable = |name: &str| trimmed(variable(name));
        // A program that names its servers is not redirected by the environment, not even to another namespace.
        if options.endpoints.is_empty() {
            let endpoints = variable("QUORATE_ENDPOINTS");
            options.endpoints = vec![endpoints.unwrap_or_else(|| "127.0.0.1:2379".to_owned())];
            if options.backup_endpoints.is_empty() {
                options
                    .backup_endpoints
                    .extend(variable("QUORATE_BACKUP_ENDPOINTS"));
            }
            if !self.has_namespace
                && let Some(namespace) = variable("QUORATE_NAMESPACE")
            {
                input::named("QUORATE_NAMESPACE", &namespace, |name| {
                    ServiceKey::new(name, "service")
                })?;
                options.namespace = namespace;
            }
        }
        options.endpoints = split_lists(&options.endpoints);
        options.backup_endpoints = split_lists(&options.backup_endpoints);
        for (name, number) in self.balancer_settings {
            let set = options.balancer.set(&name, number?);
            set.map_err(|error| Error::invalid(error.to_string()))?;
        }
        options.check()?;
        options.identity = options.identity.resolve(&options.namespace, variable)?;
        let is_on = |name| {
            variable(name).map_or(Ok(false), |text| input::named(name, &text, input::boolean))
        };
        options.ignore_policies |= is_on("QUORATE_IGNORE_POLICIES")?;
        options.admit_without_policy |= is_on("QUORATE_ADMIT_WITHOUT_POLICY")?;
        let named = (options.cache_dir.take())
            .filter(|path| !path.as_os_str().is_empty())
            .or_else(|| variable("QUORATE_CACHE_DIR").map(PathBuf::from));
        options.has_default_cache = named.is_none();
        options.cache_dir = named
            .or_else(|| default_cache_dir(variable("XDG_CACHE_HOME")))
            .filter(|path| !path.as_os_str().eq_ignore_ascii_case(NO_CACHE));
        Ok(options)
    }
}

/// By the XDG base directory specification, which ignores a relative path.
fn default_cache_dir(cache_home: Option<String>) -> Option<PathBuf> {
    let in_home = std::env::home_dir().map(|home| home.join(".cache"));
    let mut bases = cache_home.map(PathBuf::from).into_iter().chain(in_home);
    Some(bases.find(|base| base.is_absolute())?.join("quorate"))
}

fn split_lists(entries: &[String]) -> Vec<String> {
    let items = entries.iter().flat_map(|entry| input::list(entry));
    items.map(str::to_owned).collect()
}

/// A value that is not UTF-8 must fail later, and not count as unset: it may be the one that turns TLS on.
fn variable(name: &str) -> Option<String> {
    Some(std::env::var_os(name)?.to_string_lossy().into_owned())
}

impl Options {
    fn check(&self) -> Result<(), Error> {
        let invalid = |message: String| Err(Error::invalid(message));
        if self.endpoints.is_empty() {
            return invalid("the server address is empty; expected host:port".to_owned());
        }
        let count = self.endpoints.len().max(self.backup_endpoints.len());
        if count > MAX_ENDPOINTS {
            return invalid(format!(
                "{count} server addresses given; the maximum is {MAX_ENDPOINTS}"
            ));
        }
        for backup in &self.backup_endpoints {
            let address = dialer::split(backup).1;
            let is_same = |other: &String| dialer::split(other).1.eq_ignore_ascii_case(address);
            // An address with a password is rejected later, without being shown.
            if self.endpoints.iter().any(is_same) && !address.contains('@') {
                return invalid(format!(
                    "{address:?} is both an endpoint and a backup endpoint; backup endpoints are the servers of another cluster"
                ));
            }
        }
        for (name, timeout) in [
            ("request_timeout", self.request_timeout),
            ("connect_timeout", self.connect_timeout),
        ] {
            if timeout.is_zero() || timeout > MAX_TIMEOUT {
                return invalid(format!(
                    "{name} must be greater than 0 and at most one hour"
                ));
            }
        }
        if self.client_name.is_empty()
            || self.client_name.len() > 128
            || !self.client_name.bytes().all(|b| (0x20..0x7f).contains(&b))
        {
            return invalid("client_name must be 1 to 128 printable ASCII characters".to_owned());
        }
        // The name is only there because a key needs one; the namespace is what is checked.
        ServiceKey::new(&self.namespace, "service")?;
        for (service, selector) in &self.selectors {
            ServiceKey::new(&self.namespace, service)?;
            selector.parse::<Selector>()?;
        }
        for (service, instances) in &self.static_instances {
            ServiceKey::new(&self.namespace, service)?;
            for instance in instances {
                instance.validate()?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ErrorCode;

    fn refused(builder: Builder) -> String {
        let error = builder.build().expect_err("must be refused");
        assert_eq!(error.code(), ErrorCode::InvalidArgument);
        error.message().to_owned()
    }

    #[test]
    fn wrong_options_are_named() {
        let builder = Client::builder;
        assert!(refused(builder().request_timeout(Duration::ZERO)).contains("request_timeout"));
        assert!(refused(builder().connect_timeout(Duration::MAX)).contains("connect_timeout"));
        assert!(refused(builder().client_name("a\nb")).contains("client_name"));
        assert!(refused(builder().namespace("a b")).contains("namespace"));
        assert!(refused(builder().endpoints(["nowhere"])).contains("nowhere"));
        assert!(refused(builder().endpoints(["ftp://a:1"])).contains("ftp"));
        assert!(!refused(builder().endpoints(["https://u:s3cret@a:1"])).contains("s3cret"));
        assert!(refused(builder().tls_ca("/no/ca.pem")).contains("/no/ca.pem"));
        assert!(refused(builder().user("u").password_file("/no/file")).contains("/no/file"));
        assert!(refused(builder().token("a\nb")).contains("token"));
        assert!(refused(builder().balancer_setting("panic", 1.0)).contains("panic_threshold"));
        assert!(refused(builder().balancer_setting("outlier_jitter", 7.0)).contains('7'));
        let many = (0..65).map(|n| format!("h{n}:1"));
        assert!(refused(builder().endpoints(many)).contains("65"));
        let bad = Instance::new("no-port");
        assert!(refused(builder().static_instances("web", vec![bad])).contains("no-port"));
    }

    #[test]
    fn the_environment_counts_only_without_endpoints() {
        let resolve = |builder: Builder, endpoints: &str, namespace: &str| {
            let options = builder.resolve(|name| match name {
                "QUORATE_ENDPOINTS" => Some(endpoints.to_owned()),
                "QUORATE_NAMESPACE" => Some(namespace.to_owned()),
                _ => None,
            });
            options.map(|options| format!("{} {}", options.endpoints.join("|"), options.namespace))
        };
        let builder = Client::builder;
        assert_eq!(resolve(builder(), "a:1, b:2,", "eu").unwrap(), "a:1|b:2 eu");
        assert_eq!(
            resolve(builder(), "", " ").unwrap(),
            "127.0.0.1:2379 default"
        );
        assert_eq!(
            resolve(builder().namespace("default"), "a:1", "eu").unwrap(),
            "a:1 default"
        );
        let given = builder().endpoints(["c:3,d:4", "e:5"]);
        assert_eq!(resolve(given, "a:1", "eu").unwrap(), "c:3|d:4|e:5 default");
        assert!(resolve(builder().endpoints([""]), "a:1", "eu").is_err());
        let error = resolve(builder(), "", "a b").unwrap_err();
        assert!(error.message().contains("QUORATE_NAMESPACE"), "{error}");
    }

    #[test]
    fn the_cache_is_in_the_users_directory_unless_one_is_named() {
        for (option, variable, expected) in [
            ("", "", Some(("/xdg/quorate", true))),
            ("", "/variable", Some(("/variable", false))),
            ("/option", "off", Some(("/option", false))),
            ("off", "/variable", None),
            ("", " OFF", None),
        ] {
            let options = Client::builder()
                .cache_dir(option)
                .resolve(|name| match name {
                    "XDG_CACHE_HOME" => Some("/xdg".to_owned()),
                    "QUORATE_CACHE_DIR" => Some(variable.to_owned()),
                    _ => None,
                });
            let options = options.unwrap();
            let found = options.cache_dir.as_ref().and_then(|path| path.to_str());
            assert_eq!(found.zip(Some(options.has_default_cache)), expected);
        }
    }

    #[test]
    fn balancer_settings_may_be_text() {
        let builder = Client::builder()
            .balancer_setting_text("slow_start_window_ms", "1m30s")
            .balancer_setting_text("breaker_backoff_ms", "250")
            .balancer_setting_text("panic_threshold", "25%")
            .balancer_setting_text("outlier_enabled", "Off");
        let balancer = builder.resolve(|_| None).unwrap().balancer;
        assert_eq!(balancer.slow_start.window, Duration::from_secs(90));
        assert_eq!(balancer.breaker.backoff, Duration::from_millis(250));
        assert_eq!(
            (balancer.panic_threshold, balancer.outlier.enabled),
            (0.25, false)
        );
        let wrong = Client::builder().balancer_setting_text("panic_threshold", "10s");
        assert!(refused(wrong).contains("panic_threshold \"10s\""));
    }

    #[test]
    fn outside_a_runtime_is_an_error_not_a_panic() {
        let error = Client::builder().build().expect_err("must be refused");
        assert_eq!(error.code(), ErrorCode::FailedPrecondition);
    }
}
