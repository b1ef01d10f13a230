//! Revocation lists, and the open connections that they can end.
//!
//! The operator put the file there, so as in etcd neither its signature nor its dates are checked: an outdated list
//! still revokes what it names.

use std::collections::HashSet;
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::MaybeDone;
use futures::task::AtomicWaker;
use parking_lot::Mutex;
use quorate_tls::{Reloading, pem, read_file};
use quorate_types::{Error, ErrorCode};
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use x509_parser::prelude::FromDer;
use x509_parser::revocation_list::CertificateRevocationList;

use super::certificate::{Certificate, CertificateId};

/// Maximum size of a revocation list file, enough for millions of certificates.
const MAX_FILE_MIB: u64 = 256;

#[derive(Debug)]
pub struct Revocations {
    pub file: Reloading<HashSet<CertificateId>>,
    open: Mutex<Vec<Weak<Connection>>>,
}

#[derive(Debug)]
struct Connection {
    chain: Vec<CertificateId>,
    is_revoked: AtomicBool,
    reader: AtomicWaker,
}

impl Revocations {
    pub fn load(path: &Path) -> Result<Arc<Self>, Error> {
        let owned = path.to_owned();
        let load = move || {
            parse(read_file("CRL", &owned, MAX_FILE_MIB)?).ok_or_else(|| {
                let message = format!(
                    "the CRL file {} is not a revocation list in PEM or DER; check the path, or create one with \
                     'openssl ca -gencrl'",
                    owned.display()
                );
                Error::new(ErrorCode::InvalidArgument, message)
            })
        };
        Ok(Arc::new(Self {
            file: Reloading::new(&[path], load)?,
            open: Mutex::default(),
        }))
    }

    /// Whether any certificate of a chain is revoked. One that cannot be parsed counts as revoked.
    pub fn revokes(&self, chain: impl IntoIterator<Item = impl AsRef<[u8]>>) -> bool {
        let revoked = self.file.get();
        let mut parsed = chain
            .into_iter()
            .map(|der| Certificate::parse(der.as_ref()));
        parsed.any(|one| one.is_none_or(|one| revoked.contains(&one.id)))
    }

    /// Ends the connections whose certificates have been revoked, and forgets the closed ones.
    pub fn enforce(&self) {
        let revoked = self.file.get();
        self.open.lock().retain(|connection| {
            let Some(connection) = connection.upgrade() else {
                return false;
            };
            let is_revoked = connection.chain.iter().any(|id| revoked.contains(id));
            if is_revoked {
                tracing::warn!("closing a connection whose certificate has been revoked");
                connection.is_revoked.store(true, SeqCst);
                connection.reader.wake();
            }
            !is_revoked
        });
    }
}

/// One list in DER, or any number in PEM. A damaged one is not skipped, since that would lift its revocations.
fn parse(bytes: Vec<u8>) -> Option<HashSet<CertificateId>> {
    let blocks = pem::blocks(&bytes).into_iter();
    let lists = blocks.filter(|block| block.label == b"X509 CRL");
    let mut lists: Vec<_> = lists.map(|block| block.der).collect::<Option<_>>()?;
    if lists.is_empty() {
        lists.push(bytes);
    }
    let mut revoked = HashSet::new();
    for der in &lists {
        let Ok(([], list)) = CertificateRevocationList::from_der(der) else {
            return None;
        };
        let issuer = list.issuer().to_string();
        revoked.extend(list.iter_revoked_certificates().map(|one| CertificateId {
            issuer: issuer.clone(),
            serial: one.serial().to_bytes_be(),
        }));
    }
    Some(revoked)
}

/// A connection that fails once the other side's certificate is revoked.
pub struct Revocable<S> {
    stream: S,
    connection: Option<Arc<Connection>>,
    expiry: Option<Pin<Box<Sleep>>>,
    end: Option<MaybeDone<End>>,
}

type End = Pin<Box<dyn Future<Output = ()> + Send + Sync>>;

impl<S> Revocable<S> {
    /// `chain` returns the certificates of the other side.
    pub fn new(
        stream: S,
        revocations: Option<&Revocations>,
        chain: impl FnOnce(&S) -> &[CertificateDer<'static>],
    ) -> Self {
        let connection = revocations.map(|revocations| {
            let parsed = chain(&stream)
                .iter()
                .filter_map(|der| Certificate::parse(der));
            let connection = Arc::new(Connection {
                chain: parsed.map(|one| one.id).collect(),
                is_revoked: AtomicBool::new(false),
                reader: AtomicWaker::new(),
            });
            revocations.open.lock().push(Arc::downgrade(&connection));
            connection
        });
        Self {
            stream,
            connection,
            expiry: None,
            end: None,
        }
    }

    /// Also fails once this Unix time in seconds has passed.
    pub fn until(mut self, not_after: Option<i64>) -> Self {
        self.expiry = not_after.map(|last_second| {
            let end = Duration::from_secs(last_second.unsigned_abs().saturating_add(1));
            Box::pin(sleep(end.saturating_sub(crate::authority::now())))
        });
        self
    }

    /// Also fails once `end` has resolved.
    pub fn until_done(mut self, end: impl Future<Output = ()> + Send + Sync + 'static) -> Self {
        self.end = Some(MaybeDone::Future(Box::pin(end)));
        self
    }

    fn stream(&mut self) -> io::Result<Pin<&mut S>>
    where
        S: Unpin,
    {
        match &self.connection {
            Some(connection) if connection.is_revoked.load(SeqCst) => Err(io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "the other side's certificate has been revoked",
            )),
            _ => Ok(Pin::new(&mut self.stream)),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Revocable<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(expiry) = &mut self.expiry
            && expiry.as_mut().poll(context).is_ready()
        {
            let why = "the other side's certificate has expired";
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::ConnectionAborted, why)));
        }
        if let Some(end) = &mut self.end
            && Pin::new(end).poll(context).is_ready()
        {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        if let Some(connection) = &self.connection {
            connection.reader.register(context.waker());
        }
        self.stream()?.poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Revocable<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write_vectored(context, parts)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_shutdown(context)
    }
}
