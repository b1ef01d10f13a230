//! A listening socket, for TCP or a Unix domain, with the options that the settings ask for.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, ToSocketAddrs as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use quorate_server_base::failure::{Exit, Failure};
use quorate_server_config::ListenAddress;
use socket2::{Domain, SockAddr, SockRef, Socket, TcpKeepalive, Type};
use tokio::net::{TcpListener, UnixListener};

/// etcd's period for TCP keepalive probes.
const TCP_KEEPALIVE: Duration = Duration::from_secs(30);

/// How long a write may make no progress. Neither HTTP/1 nor a closing HTTP/2 connection has a timeout for that.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// Options for TCP.
#[derive(Clone, Copy, Debug, Default)]
pub struct SocketOptions {
    pub reuse_port: bool,
    /// Whether a wildcard address accepts both IPv4 and IPv6, as it does in Go.
    pub dual_stack: bool,
}

/// A bound socket that belongs to no runtime yet.
#[derive(Debug)]
pub struct Listening {
    socket: Socket,
    /// The bound TCP address, with port 0 resolved.
    pub address: Option<SocketAddr>,
    file: Option<SocketFile>,
}

/// A listening socket on a runtime.
pub enum Incoming {
    Tcp(TcpListener),
    Unix {
        listener: UnixListener,
        _file: Option<SocketFile>,
    },
}

/// The file of a Unix socket, which is removed when this is dropped.
#[derive(Debug)]
pub struct SocketFile(PathBuf);

impl Listening {
    /// # Errors
    /// The system's.
    pub(super) fn bind(address: &ListenAddress, options: SocketOptions) -> io::Result<Self> {
        if let Some(path) = address.socket_path() {
            return Self::unix(Path::new(path));
        }
        let mut bound = Err(io::ErrorKind::AddrNotAvailable.into());
        for address in address.as_str().to_socket_addrs()? {
            bound = bound.or_else(|_| Self::tcp(address, options));
        }
        bound
    }

    fn tcp(mut address: SocketAddr, options: SocketOptions) -> io::Result<Self> {
        let open = |address: SocketAddr, dual_stack: bool| {
            let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
            socket.set_reuse_address(true)?;
            if options.reuse_port {
                socket.set_reuse_port(true)?;
            }
            if dual_stack {
                socket.set_only_v6(false)?;
            }
            // Accepted sockets inherit it. HTTP/1 has no pings that would reveal a vanished client.
            let probes = TcpKeepalive::new().with_time(TCP_KEEPALIVE);
            // Some sandboxes lack it.
            drop(socket.set_tcp_keepalive(&probes.with_interval(TCP_KEEPALIVE)));
            listen(socket, &address.into())
        };
        let socket = if options.dual_stack && address.ip().is_unspecified() {
            // The machine may lack IPv6.
            open((Ipv6Addr::UNSPECIFIED, address.port()).into(), true)
                .or_else(|_| open(address, false))?
        } else {
            open(address, false)?
        };
        if let Some(local) = socket.local_addr()?.as_socket() {
            address.set_port(local.port());
        }
        Ok(Self {
            socket,
            address: Some(address),
            file: None,
        })
    }

    fn unix(path: &Path) -> io::Result<Self> {
        let address = SockAddr::unix(path)?;
        let new = || Socket::new(Domain::UNIX, Type::STREAM, None);
        // A killed server leaves its file behind. Any other file stays, and so does the socket of a running server.
        if fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket()) {
            let probe = new()?;
            probe.set_nonblocking(true)?;
            let connected = probe.connect(&address);
            if connected.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused) {
                fs::remove_file(path)?;
            }
        }
        Ok(Self {
            socket: listen(new()?, &address)?,
            address: None,
            file: Some(SocketFile(path.to_owned())),
        })
    }

    /// Another descriptor for the same socket. The original keeps the file.
    ///
    /// # Errors
    /// When there is no file descriptor.
    pub fn duplicate(&self) -> io::Result<Self> {
        Ok(Self {
            socket: self.socket.try_clone()?,
            address: self.address,
            file: None,
        })
    }

    /// Registers the socket with the current runtime.
    ///
    /// # Errors
    /// When the runtime cannot take it.
    pub fn register(self) -> io::Result<Incoming> {
        Ok(match self.address {
            Some(_) => Incoming::Tcp(TcpListener::from_std(self.socket.into())?),
            None => Incoming::Unix {
                listener: UnixListener::from_std(OwnedFd::from(self.socket).into())?,
                _file: self.file,
            },
        })
    }
}

impl Incoming {
    /// The next connection and its source, which is the loopback address for a Unix socket.
    ///
    /// A Unix connection is a `TcpStream` too: reading, writing, peeking and shutting down are the same system calls for
    /// all stream sockets, so the code that serves requests needs no second type.
    ///
    /// # Errors
    /// The system's.
    pub async fn accept(&self) -> io::Result<(TcpStream, IpAddr)> {
        match self {
            Self::Tcp(listener) => {
                let (socket, from) = listener.accept().await?;
                prepare(socket.into_std()?, Some(from))
            }
            Self::Unix { listener, .. } => {
                let (socket, _) = listener.accept().await?;
                prepare(OwnedFd::from(socket.into_std()?).into(), None)
            }
        }
    }

    /// The same for a connection that is already in the backlog.
    ///
    /// # Errors
    /// `WouldBlock` if there is none.
    pub fn accept_waiting(&self) -> io::Result<(TcpStream, IpAddr)> {
        let (socket, from) = match self {
            Self::Tcp(listener) => SockRef::from(listener).accept()?,
            Self::Unix { listener, .. } => SockRef::from(listener).accept()?,
        };
        socket.set_nonblocking(true)?;
        prepare(socket.into(), from.as_socket())
    }
}

/// Listens on an address; `purpose` and `flag` are for the message when that fails.
pub fn bind(
    address: &ListenAddress,
    options: SocketOptions,
    purpose: &str,
    flag: &str,
) -> Result<Listening, Failure> {
    Listening::bind(address, options).map_err(|error| {
        let what_to_do = match error.kind() {
            io::ErrorKind::AddrInUse => {
                format!("stop the other process, or choose another address with {flag}")
            }
            _ if address.socket_path().is_some() => {
                format!("choose a short path in a writable directory with {flag}")
            }
            io::ErrorKind::PermissionDenied => {
                format!("choose a port above 1023 with {flag}, or grant CAP_NET_BIND_SERVICE")
            }
            _ => format!("choose an address of this machine with {flag}"),
        };
        let address = address.as_str();
        Failure::new(
            Exit::Listen,
            format!("cannot listen for {purpose} on {address}: {error}; {what_to_do}"),
        )
    })
}

/// Logs a failed accept and pauses, since file descriptors may have run out. Does nothing if the call was interrupted,
/// or only that connection broke.
pub async fn pause_after(error: &io::Error) {
    let broken = [
        io::ErrorKind::ConnectionAborted,
        io::ErrorKind::ConnectionReset,
        io::ErrorKind::Interrupted,
    ];
    if !broken.contains(&error.kind()) {
        tracing::warn!(%error, "cannot accept connections; retrying");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Sets the options of a newly accepted TCP socket.
pub fn configure(socket: &std::net::TcpStream) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    {
        // Both are refinements, which some sandboxes lack.
        let socket = socket2::SockRef::from(socket);
        // By default a write waits until a third of several MiB has drained, so a slow reader would look stalled, and
        // pings would queue behind all of it.
        drop(socket.set_tcp_notsent_lowat(128 << 10));
        // Covers data that the kernel has taken but cannot deliver.
        drop(socket.set_tcp_user_timeout(Some(2 * WRITE_TIMEOUT)));
    }
    socket.set_nodelay(true)
}

fn prepare(socket: TcpStream, from: Option<SocketAddr>) -> io::Result<(TcpStream, IpAddr)> {
    let Some(from) = from else {
        return Ok((socket, Ipv4Addr::LOCALHOST.into()));
    };
    // It fails only on a connection that is already broken.
    let broken = |error| io::Error::new(io::ErrorKind::ConnectionAborted, error);
    configure(&socket).map_err(broken)?;
    Ok((socket, from.ip().to_canonical()))
}

fn listen(socket: Socket, address: &SockAddr) -> io::Result<Socket> {
    socket.bind(address)?;
    // The longest backlog that the system allows: the clients of a member that was lost come all at once.
    socket.listen(i32::MAX)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        // If it stays, the next start replaces it.
        drop(fs::remove_file(&self.0));
    }
}
