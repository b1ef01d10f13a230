//! Opens a connection, directly or through a proxy.
//!
//! The environment's proxy may be meant for other traffic, so it is never the only way. HTTPS tries it first. Plain HTTP tries
//! it second, because the proxy would read the request, and its own error pages look like the server's.

use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use futures::future::{BoxFuture, Either, select};
use http_body_util::Full;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use quorate_tls::{Connector, Stream};
use tokio_util::task::AbortOnDropHandle;

use crate::error::within;
use crate::proxy::Relay;
use crate::{Error, Proxy, Target};

/// How long the first way may take before the second is tried beside it.
const HEAD_START: Duration = Duration::from_secs(1);
/// How long the second way may take after the first has failed, so that the first one's error is not lost in a timeout.
const FALLBACK_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Clone)]
pub enum Route {
    Direct,
    /// The proxy is chosen by `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`.
    Environment,
    Through(Box<Proxy>),
}

pub(crate) struct Connection {
    pub(crate) requests: SendRequest<Full<Bytes>>,
    pub(crate) target: Target,
    pub(crate) proxy: Option<Box<Proxy>>,
    _driver: AbortOnDropHandle<hyper::Result<()>>,
    _relay: Option<Relay>,
}

type Connecting<'a> = BoxFuture<'a, Result<Connection, Error>>;

impl Route {
    pub(crate) async fn connect(
        &self,
        target: &Target,
        tls: &Connector,
        timeout: Duration,
    ) -> Result<Connection, Error> {
        let start = |proxy| -> Connecting<'_> {
            Box::pin(within(timeout, async move {
                open(target, tls, proxy).await.map_err(Error::of)
            }))
        };
        let proxy = match self {
            Self::Direct => None,
            Self::Environment => match Proxy::from_environment(target).transpose() {
                Ok(proxy) => proxy.map(Box::new),
                Err(why) => {
                    return start(None).await.map_err(|error| {
                        Error::Connection(format!("{why}; and directly: {error}"))
                    });
                }
            },
            Self::Through(proxy) => Some(proxy.clone()),
        };
        let Some(proxy) = proxy else {
            return start(None).await;
        };
        let (name, is_optional) = (format!("through the proxy {proxy}"), proxy.is_optional);
        let proxied = start(Some(proxy));
        if !is_optional {
            return proxied
                .await
                .map_err(|error| Error::Connection(format!("{name}: {error}")));
        }
        let raced = match target.is_tls {
            true => race(proxied, start(None)).await,
            false => race(start(None), proxied)
                .await
                .map_err(|(direct, proxied)| (proxied, direct)),
        };
        raced.map_err(|(proxied, direct)| {
            Error::Connection(format!("{name}: {proxied}; and directly: {direct}"))
        })
    }
}

/// The first connection that opens, or both errors.
async fn race(
    mut first: Connecting<'_>,
    second: Connecting<'_>,
) -> Result<Connection, (Error, Error)> {
    let ended = match tokio::time::timeout(HEAD_START, &mut first).await {
        Ok(opened) => Either::Left((opened, second)),
        Err(_) => select(first, second).await,
    };
    match ended {
        Either::Left((Ok(connection), _)) | Either::Right((Ok(connection), _)) => Ok(connection),
        Either::Left((Err(first), second)) => within(FALLBACK_TIMEOUT, second)
            .await
            .map_err(|second| (first, second)),
        Either::Right((Err(second), first)) => first.await.map_err(|first| (first, second)),
    }
}

async fn open(
    target: &Target,
    tls: &Connector,
    proxy: Option<Box<Proxy>>,
) -> anyhow::Result<Connection> {
    let (socket, relay) = match &proxy {
        Some(proxy) => Box::pin(proxy.connect(target, tls)).await?,
        None => (
            crate::connect(&target.address)
                .await
                .context("cannot connect")?,
            None,
        ),
    };
    let stream = match target.is_tls {
        true => tls.connect(target.host_and_port().0, socket).await?,
        false => Stream::from(socket),
    };
    let (requests, driver) = handshake(TokioIo::new(stream)).await?;
    Ok(Connection {
        requests,
        target: target.clone(),
        proxy,
        _driver: AbortOnDropHandle::new(tokio::spawn(driver)),
        _relay: relay,
    })
}
