//! Resolves the host names of instances, with the system's DNS servers or those of `--dns-resolver`.

use std::net::SocketAddr;
use std::sync::OnceLock;
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::net::NetError;
use hickory_resolver::proto::rr::RecordType;
use parking_lot::Mutex;
use quorate_dns::{Records, Rejection};
use quorate_share::Tally;

/// Timeout for resolving one name. It leaves time for a second name within the 5 s that most clients wait.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
const RESEND_INTERVAL: Duration = Duration::from_secs(1);
/// Lookups in flight, shared among namespaces. It is well below the number of queries that may wait, so slow names
/// do not displace the queries that wait for other nodes.
const MAX_LOOKUPS: usize = 256;
const CACHED_RESPONSES: u64 = 4096;

pub(super) struct Resolver {
    /// Empty: the system's.
    servers: Vec<SocketAddr>,
    /// Built for the first lookup. `None` if that failed.
    client: OnceLock<Option<TokioResolver>>,
    in_flight: Mutex<Tally<String>>,
}

/// Counts one lookup toward its namespace until it is dropped.
struct Permit<'a>(&'a Resolver, &'a str);

impl Resolver {
    pub(super) fn new(servers: &[SocketAddr]) -> Self {
        Self {
            servers: servers.to_vec(),
            client: OnceLock::new(),
            in_flight: Mutex::default(),
        }
    }

    /// The addresses of an instance of `namespace`; none if the name does not exist.
    pub(super) async fn lookup(
        &self,
        name: &str,
        kind: RecordType,
        namespace: &str,
    ) -> Result<Records, Rejection> {
        // The UDP reader polls a response once and then starts it again in a task, which would send two queries.
        tokio::task::yield_now().await;
        let _permit = self.admit(namespace)?;
        let client = self.client.get_or_init(|| {
            let client = client(&self.servers).inspect_err(|error| {
                tracing::warn!(%error, "cannot read the system's DNS configuration; set --dns-resolver");
            });
            client.ok()
        });
        let lookup = client
            .as_ref()
            .ok_or(Rejection::Unresolved)?
            .lookup(name, kind);
        match tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await {
            Ok(Ok(found)) => {
                let addresses = found
                    .answers()
                    .iter()
                    .filter_map(|record| record.data.ip_addr());
                Ok(Records::of_addresses(addresses))
            }
            Ok(Err(error)) if error.is_no_records_found() => Ok(Records::default()),
            Ok(Err(_)) | Err(_) => Err(Rejection::Unresolved),
        }
    }

    fn admit<'a>(&'a self, namespace: &'a str) -> Result<Permit<'a>, Rejection> {
        let mut in_flight = self.in_flight.lock();
        if !in_flight.usage(namespace, false).admits(1, MAX_LOOKUPS) {
            return Err(Rejection::Overloaded);
        }
        in_flight.add(namespace.to_owned(), 1);
        Ok(Permit(self, namespace))
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.0.in_flight.lock().remove(self.1, 1);
    }
}

fn client(servers: &[SocketAddr]) -> Result<TokioResolver, NetError> {
    quorate_server_base::resolver::build(servers, |options| {
        options.timeout = RESEND_INTERVAL;
        options.cache_size = CACHED_RESPONSES;
        options.max_active_requests = quorate_share::ceiling(MAX_LOOKUPS);
    })
}
