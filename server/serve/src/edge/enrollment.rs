//! The certificate of an edge node in a secure cluster. It gets one with its join token, and keeps it only in memory.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use quorate_proto::succession::Relation;
use quorate_proto::v1::{EnrollRequest, EnrollResponse};
use quorate_server_base::address;
use quorate_server_base::authority::certificate::{self, Fields};
use quorate_server_base::authority::records::Revocations;
use quorate_server_base::authority::{Authority, Holder, JoinToken, MEMBER_URI_PREFIX, now};
use quorate_server_base::dial::Outgoing;
use quorate_server_base::failure::{Failure, failed, usage};
use quorate_server_catalog::installation::usable_addresses;
use quorate_server_config::{Config, Issued, SecureSettings};
use quorate_server_edge::node::{Directory, EdgeNode, Seeds};
use quorate_tls::Connector;
use quorate_types::{Backoff, Error};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;

use super::Process;
use crate::bootstrap::enrollment::{self, ATTEMPT_TIMEOUT, FOREIGN, Failed};
use crate::listener::Addresses;

const MIN_RETRY: Duration = Duration::from_millis(200);
const MAX_RETRY: Duration = Duration::from_secs(5);
const WARNING_INTERVAL: Duration = Duration::from_secs(30);
/// Expiry is by the wall clock, which can step, so it is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Without an upstream it renews this often: the members may no longer accept its certificate.
const DISCONNECTED_INTERVAL: Duration = Duration::from_secs(10);
/// Interval between two readings of the token's file.
const RELOAD_INTERVAL: Duration = Duration::from_secs(5);
/// Delay between the attempts at two addresses.
const HEAD_START: Duration = Duration::from_millis(250);

pub(super) struct Enrollment {
    settings: SecureSettings,
    token: JoinToken,
    name: String,
    hosts: Vec<String>,
    lifetime: Duration,
    /// For the connections to members.
    pub(super) tls: watch::Sender<Outgoing>,
    current: Option<Current>,
}

struct Current {
    /// Verifies members, and presents no certificate.
    anonymous: Connector,
    authority_revision: u64,
    /// Unix times.
    issued: Duration,
    expires: Duration,
}

impl Current {
    /// After half of its lifetime, or if the clock has gone back.
    fn is_due(&self) -> bool {
        let half = self.expires.saturating_sub(self.issued) / 2;
        !(self.issued..self.issued + half).contains(&now())
    }
}

impl Enrollment {
    /// `None` without a join token. Otherwise it turns on TLS.
    pub(super) fn prepare(config: &mut Config) -> Result<Option<Self>, Failure> {
        let Some(token) = config.secure.token() else {
            if config.secure.shapes_certificate() {
                return Err(usage(
                    "'tls-san' and 'cert-lifetime' apply only to an edge node with a join token",
                ));
            }
            return Ok(None);
        };
        let token = token.map_err(usage)?;
        if token.role != JoinToken::EDGE {
            return Err(usage(
                "the join token is for members; create one with 'quorate token create --role edge'",
            ));
        }
        config.make_secure_edge().map_err(usage)?;
        Ok(Some(Self {
            settings: config.secure.clone(),
            token,
            name: config.name.clone(),
            hosts: Vec::new(),
            lifetime: config.secure.edge_lifetime().map_err(usage)?,
            tls: watch::Sender::default(),
            current: None,
        }))
    }

    pub(super) fn seeds(&self) -> Seeds {
        let urls = self
            .token
            .addresses
            .iter()
            .map(|one| address::with_tls(one));
        let urls = Vec::from_iter(urls);
        let usable = usable_addresses(urls.clone());
        Seeds {
            urls: if usable.is_empty() { urls } else { usable },
            pin: Some(self.token.pin.clone()),
        }
    }

    /// A certificate of a throwaway CA, for probes that come before the first enrollment and verify nothing.
    pub(super) fn placeholder(
        &mut self,
        config: &Config,
        addresses: &Addresses,
    ) -> Result<Issued, Error> {
        self.hosts = Vec::from_iter(BTreeSet::from_iter(crate::secure::hosts(config, addresses)));
        let (authority, key) = (Authority::generate(now())?, certificate::new_key()?);
        let holder = Holder::Member(vec!["localhost".to_owned()]);
        let issued = authority.issue(&holder, &key, self.lifetime, now())?;
        Ok(Issued {
            identity: key.serialize_pem() + &certificate::pem([&issued]),
            trusted: authority.trusted(),
        })
    }

    /// Gets the first certificate of a cluster. It waits for as long as no member responds.
    pub(super) async fn first(&mut self, process: &Process) -> Result<(), Failure> {
        let mut retry = Retry::new();
        loop {
            match self.enroll(None, process).await {
                Ok(()) => return Ok(()),
                Err(Failed::Unavailable(why)) => {
                    retry
                        .after("no member has issued a certificate", &why)
                        .await
                }
                Err(other) => return Err(failed(format!("cannot join: {}", reason(other)))),
            }
        }
    }

    /// The task that renews the certificate, until it is dropped.
    pub(super) fn keep<'a>(
        &'a mut self,
        node: &EdgeNode,
        process: &'a Process,
    ) -> impl Future<Output = Infallible> + use<'a> {
        // Turns on the checks of a cluster that has its own CA.
        node.auth.revoke(Revocations::default());
        let (status, channel) = (node.edge.status.clone(), node.channel());
        async move {
            let (mut retry, mut connected_at) = (Retry::new(), Instant::now());
            let mut reloaded_at = Instant::now();
            while let Some(current) = &self.current {
                if reloaded_at.elapsed() >= RELOAD_INTERVAL {
                    self.reload(&process.options.directory);
                    reloaded_at = Instant::now();
                    continue;
                }
                let (upstream, revision) = (channel(), status.borrow().authority_revision);
                if upstream.is_some() {
                    connected_at = Instant::now();
                }
                if !current.is_due()
                    && revision <= current.authority_revision
                    && connected_at.elapsed() < DISCONNECTED_INTERVAL
                {
                    sleep(POLL_INTERVAL).await;
                    continue;
                }
                if now() > current.expires {
                    // Members then reject the edge node instead of its handshake, and it stops serving.
                    self.tls
                        .send_replace(Outgoing::always(current.anonymous.clone()));
                }
                match self.enroll(upstream, process).await {
                    Ok(()) => {
                        (retry, connected_at) = (Retry::new(), Instant::now());
                        sleep(POLL_INTERVAL).await;
                    }
                    Err(failed) => {
                        retry
                            .after("cannot renew this edge node's certificate", &reason(failed))
                            .await
                    }
                }
            }
            std::future::pending().await
        }
    }

    /// The operator may have replaced the token's file.
    fn reload(&mut self, directory: &Directory) {
        let clusters = [
            self.token.cluster_id,
            directory.learned().cluster.cluster_id,
        ];
        if let Some(Ok(token)) = self.settings.token()
            && token.role == JoinToken::EDGE
            && (self.current.is_none() || clusters.contains(&token.cluster_id))
        {
            self.token = token;
            *directory.seeds.lock() = self.seeds();
        }
    }

    /// Tries the upstream, and then all known addresses.
    async fn enroll(&mut self, upstream: Option<Channel>, process: &Process) -> Result<(), Failed> {
        let directory = &process.options.directory;
        self.reload(directory);
        let key = certificate::new_key().map_err(unusable)?;
        let request = EnrollRequest {
            hosts: self.hosts.clone(),
            ttl_seconds: self.lifetime.as_secs(),
            ..enrollment::request(
                &self.token,
                &self.name,
                certificate::signing_request(&key).map_err(unusable)?,
            )
        };
        let response = Box::pin(self.request(upstream, directory, request)).await?;
        let issued = Issued {
            identity: key.serialize_pem() + &certificate::pem([&response.certificate]),
            trusted: response.trusted,
        };
        let anonymous =
            Connector::default().with_ca_pem(certificate::pem(&issued.trusted).as_bytes());
        let anonymous = anonymous
            .map_err(unusable)?
            .with_server_uri_prefix(MEMBER_URI_PREFIX);
        let pem = issued.identity.as_bytes();
        let connector = anonymous
            .clone()
            .with_identity_pem(pem, pem)
            .map_err(unusable)?;
        let expires = Fields::of(&response.certificate).map_err(unusable)?.expires;
        self.tls.send_replace(Outgoing::always(connector));
        self.current = Some(Current {
            anonymous,
            authority_revision: response.authority_revision,
            issued: now(),
            expires: Duration::from_secs(expires.unsigned_abs()),
        });
        tracing::info!(hosts = ?self.hosts, token = self.token.id, "got a new certificate for this edge node");
        let mut port = process.listeners.tls.client.iter();
        port.try_for_each(|port| port.renew(&issued))
            .map_err(unusable)
    }

    async fn request(
        &self,
        upstream: Option<Channel>,
        directory: &Directory,
        request: EnrollRequest,
    ) -> Result<EnrollResponse, Failed> {
        if let Some(channel) = upstream
            && let Ok(done @ (Ok(_) | Err(Failed::Rejected(_)))) =
                timeout(ATTEMPT_TIMEOUT, enrollment::send(channel, request.clone())).await
        {
            return done;
        }
        let (mut reasons, mut may_change) = (Vec::new(), false);
        let request = &request;
        let attempts = directory
            .urls()
            .into_iter()
            .zip(0u32..)
            .map(|(url, turn)| async move {
                sleep(HEAD_START * turn).await;
                let attempt = timeout(
                    ATTEMPT_TIMEOUT,
                    Box::pin(self.attempt(&url, directory, request.clone())),
                )
                .await;
                (address::bare(&url).to_owned(), attempt)
            });
        let mut attempts = FuturesUnordered::from_iter(attempts);
        while let Some((address, attempt)) = attempts.next().await {
            match attempt.unwrap_or_else(|_| Err(Failed::Unavailable("no response".to_owned()))) {
                Err(Failed::Foreign) => reasons.push(format!("{address} {FOREIGN}")),
                Err(Failed::Unavailable(why)) => {
                    may_change = true;
                    reasons.push(format!("{address}: {why}"));
                }
                done => return done,
            }
        }
        let reasons = reasons.join("; ");
        Err(match may_change {
            true => Failed::Unavailable(reasons),
            false => Failed::Rejected(format!(
                "{reasons}; create a new token with 'quorate token create --role edge'"
            )),
        })
    }

    /// Enrolls at one address, if the edge node's own cluster is there.
    async fn attempt(
        &self,
        url: &str,
        directory: &Directory,
        request: EnrollRequest,
    ) -> Result<EnrollResponse, Failed> {
        let member = self.connect(address::bare(url)).await?;
        let cluster = quorate_server_base::cluster_identity::describe(member.clone()).await?;
        let relation = directory.relation(cluster);
        // At the start, a valid token outranks the state file.
        if relation == Relation::Unrelated
            && self.current.is_none()
            && let Ok(response) = enrollment::send(member.clone(), request.clone()).await
        {
            directory.start_over(cluster, url);
            return Ok(response);
        }
        relation.require_same()?;
        enrollment::send(member, request).await
    }

    /// Verifies the member by the CAs that came with the last certificate, or else by the token's pin.
    async fn connect(&self, address: &str) -> Result<Channel, Failed> {
        if let Some(current) = &self.current
            && let Ok(member) = enrollment::connect(address, &current.anonymous).await
        {
            return Ok(member);
        }
        enrollment::connect_pinned(address, &self.token).await
    }
}

pub(super) struct Retry {
    backoff: Backoff,
    warn_at: Instant,
}

impl Retry {
    pub(super) fn new() -> Self {
        Self {
            backoff: Backoff::new(MIN_RETRY, MAX_RETRY),
            warn_at: Instant::now(),
        }
    }

    pub(super) async fn after(&mut self, what: &str, why: &str) {
        if Instant::now() >= self.warn_at {
            tracing::warn!("{what}; still trying: {why}");
            self.warn_at = Instant::now() + WARNING_INTERVAL;
        }
        sleep(self.backoff.pause()).await;
    }
}

fn unusable(error: Error) -> Failed {
    Failed::Rejected(error.to_string())
}

fn reason(failed: Failed) -> String {
    match failed {
        Failed::Rejected(why) | Failed::Unavailable(why) => why,
        Failed::Foreign => format!("the member {FOREIGN}"),
    }
}
