//! The connection between the wrapper and the supervisor: one JSON message per line on a Unix socket.
//!
//! The socket has a name because an inherited descriptor would leak into the command.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::{UnixListener, UnixStream};

const HAS_ABSTRACT_SOCKETS: bool = cfg!(target_os = "linux");

/// From the wrapper to the supervisor. A closed connection means [`Order::Stop`].
#[derive(Debug, Serialize, Deserialize)]
pub enum Order {
    /// Run the command.
    Start,
    /// Stop the job after these times, unless another deadline replaces this one.
    Deadline {
        terminate_in: Duration,
        kill_in: Duration,
    },
    /// Send SIGINT to every process.
    Interrupt,
    /// Send SIGTERM to every process.
    Terminate,
    /// Send SIGTERM unless that was done, and SIGKILL after the grace period. Exit when no process is left.
    Stop,
    /// Exit when no process is left, and send no signal for that.
    Await,
    /// Exit, and leave the remaining processes running.
    Detach,
}

/// From the supervisor to the wrapper.
#[derive(Debug, Serialize, Deserialize)]
pub enum Report {
    /// The command could not be started, for this reason.
    CannotRun(String),
    /// The command has exited with this code.
    Exited(u8),
    /// The deadline was reached, and the job is being stopped.
    Expired,
    /// The supervisor received this signal. A script that signals `$PPID` means the wrapper.
    Signal(i32),
}

/// Either end of the connection.
pub(super) struct Link(Lines<BufReader<UnixStream>>);

impl Link {
    fn new(socket: UnixStream) -> Self {
        Self(BufReader::new(socket).lines())
    }

    pub(super) async fn connect(name: &str) -> io::Result<Self> {
        UnixStream::connect(path(name)).await.map(Self::new)
    }

    /// Errors are ignored: [`Self::receive`] reports that the other end is gone.
    pub(super) async fn send(&mut self, message: &impl Serialize) {
        let line = serde_json::to_string(message).expect("messages are plain data") + "\n";
        drop(self.0.get_mut().write_all(line.as_bytes()).await);
    }

    /// The next message, or `None` once the other end is gone. Cancel-safe.
    pub(super) async fn receive<T: DeserializeOwned>(&mut self) -> Option<T> {
        serde_json::from_str(&self.0.next_line().await.ok()??).ok()
    }
}

/// The socket on which the wrapper waits for its supervisor.
pub(super) struct Listener {
    socket: UnixListener,
    name: String,
}

impl Listener {
    pub(super) fn bind() -> io::Result<Self> {
        let name = format!("quorate-{}-{:x}", std::process::id(), fastrand::u64(..));
        let socket = UnixListener::bind(path(&name))?;
        Ok(Self { socket, name })
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Accepts the connection of this process, and closes any other.
    pub(super) async fn accept(&self, pid: Option<u32>) -> io::Result<Link> {
        loop {
            let (socket, _) = self.socket.accept().await?;
            let peer = socket.peer_cred()?.pid();
            if peer.is_none_or(|peer| u32::try_from(peer).ok() == pid) {
                return Ok(Link::new(socket));
            }
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        if !HAS_ABSTRACT_SOCKETS {
            drop(std::fs::remove_file(path(&self.name)));
        }
    }
}

fn path(name: &str) -> PathBuf {
    if HAS_ABSTRACT_SOCKETS {
        // Needs no writable directory.
        format!("\0{name}").into()
    } else {
        std::env::temp_dir().join(name)
    }
}
