//! The sockets of `--listen-dns`, and their threads. These are separate from the client threads, so that a flood of
//! datagrams delays no other request.

mod tcp;
mod udp;

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;

use quorate_server_api::Host;
use quorate_server_api::listening::{Listening, SocketOptions, bind};
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_config::ListenAddress;
use tokio::runtime::{Builder, Runtime};

use crate::responder::Responder;

const MAX_THREADS: usize = 4;
/// The system chooses a free port for TCP, which may be in use for UDP.
const PORT_ATTEMPTS: usize = 16;
/// Holds a burst of some thousand queries. The system may grant less.
const RECEIVE_BUFFER: usize = 4 << 20;

/// Bound sockets that are not served yet: one for each transport, on the same port.
#[derive(Default)]
pub(crate) struct DnsSockets(Vec<(Listening, UdpSocket)>);

/// Serves DNS until it is dropped.
pub(crate) struct DnsThreads {
    runtime: Option<Runtime>,
    /// The bound addresses, with port 0 resolved.
    pub(crate) addresses: Vec<SocketAddr>,
}

impl DnsSockets {
    /// # Errors
    /// The first address that cannot be listened on.
    pub(crate) fn bind(addresses: &[ListenAddress]) -> Result<Self, Failure> {
        let sockets: Result<_, _> = addresses.iter().map(bind_both).collect();
        sockets.map(Self)
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.0.iter().filter_map(|(tcp, _)| tcp.address)
    }

    /// Starts the threads, which read queries once the host may serve. TCP connections count among its connections.
    ///
    /// # Errors
    /// When the system gives no more threads or file descriptors.
    pub(crate) fn serve(&self, responder: Responder, host: &Host<'_>) -> io::Result<DnsThreads> {
        let mut threads = DnsThreads {
            runtime: None,
            addresses: self.addresses().collect(),
        };
        if self.0.is_empty() {
            return Ok(threads);
        }
        let count = host.config.client_threads.clamp(1, MAX_THREADS);
        let mut builder = Builder::new_multi_thread();
        builder
            .worker_threads(count)
            .thread_name("dns")
            .enable_all();
        let runtime = threads.runtime.insert(builder.build()?).handle().clone();
        let _entered = runtime.enter();
        let mut sockets = Vec::new();
        for (tcp, udp) in &self.0 {
            sockets.push((
                tcp.duplicate()?.register()?,
                Arc::new(tokio::net::UdpSocket::from_std(udp.try_clone()?)?),
            ));
        }
        let (responder, limits) = (Arc::new(responder), tcp::Limits::within(&host.connections));
        let may_serve = host.may_serve.clone();
        tracing::info!(addresses = ?threads.addresses, "listening for DNS queries");
        runtime.spawn(async move {
            may_serve.await;
            for (tcp, udp) in sockets {
                tokio::spawn(tcp::accept(tcp, limits.clone(), Arc::clone(&responder)));
                for _ in 0..count {
                    tokio::spawn(udp::serve(Arc::clone(&udp), Arc::clone(&responder)));
                }
            }
        });
        Ok(threads)
    }
}

impl Drop for DnsThreads {
    /// Closes the sockets. A client repeats a lost query at another server.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

fn bind_both(address: &ListenAddress) -> Result<(Listening, UdpSocket), Failure> {
    let mut attempts = 1;
    loop {
        let tcp = bind(address, SocketOptions::default(), "DNS", "--listen-dns")?;
        match bind_udp(tcp.address.as_slice()) {
            Ok(udp) => return Ok((tcp, udp)),
            Err(_) if address.as_str().ends_with(":0") && attempts < PORT_ATTEMPTS => attempts += 1,
            Err(error) => {
                let message = format!(
                    "cannot listen for DNS on {} over UDP: {error}; choose another address with --listen-dns",
                    address.as_str()
                );
                return Err(Failure::new(Exit::Listen, message));
            }
        }
    }
}

fn bind_udp(address: &[SocketAddr]) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind(address)?;
    socket.set_nonblocking(true)?;
    drop(socket2::SockRef::from(&socket).set_recv_buffer_size(RECEIVE_BUFFER));
    Ok(socket)
}
