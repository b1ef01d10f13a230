//! Supplies the connection for each request of a channel, and opens another when that has closed.

use std::sync::Arc;

use antidote::Mutex;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use tonic::transport::Channel;

use super::silence::{Awaiting, Monitor, SILENT};
use super::socket::{Socket, not_connected};

type Opening = Shared<BoxFuture<'static, Result<Monitored, Status>>>;

#[derive(Debug)]
pub(super) enum Transport {
    /// A connection whose server may belong to any installation.
    Unchecked(Channel),
    Checked {
        monitor: Monitor,
        awaiting: Awaiting,
        current: Mutex<Option<Opening>>,
    },
}

#[derive(Clone, Debug)]
pub(super) struct Monitored {
    socket: Socket,
    /// The monitor's task would keep the connection open.
    _task: Arc<AbortOnDropHandle<()>>,
}

impl Monitored {
    fn new(monitor: Monitor, socket: Socket) -> Self {
        let task = tokio::spawn(monitor.watch(socket.clone()));
        let _task = Arc::new(AbortOnDropHandle::new(task));
        Self { socket, _task }
    }
}

impl Transport {
    /// `socket` is a first connection that is open and checked already.
    pub(super) fn checked(mut monitor: Monitor, socket: Option<Socket>) -> Self {
        let awaiting = Awaiting::default();
        monitor.awaiting = Arc::downgrade(&awaiting);
        let open = |socket| std::future::ready(Ok(Monitored::new(monitor.clone(), socket)));
        Self::Checked {
            current: Mutex::new(socket.map(|socket| open(socket).boxed().shared())),
            monitor,
            awaiting,
        }
    }

    pub(super) fn awaiting(&self) -> Awaiting {
        match self {
            Self::Unchecked(_) => Awaiting::default(),
            Self::Checked { awaiting, .. } => awaiting.clone(),
        }
    }

    pub(super) async fn connection(&self) -> Result<Channel, Status> {
        let opening = match self {
            Self::Unchecked(channel) => return Ok(channel.clone()),
            Self::Checked {
                monitor, current, ..
            } => {
                let mut current = current.lock();
                match current.clone().and_then(FutureExt::now_or_never) {
                    Some(Ok(Monitored { socket, .. })) if !socket.spent.is_cancelled() => {
                        return Ok(socket.channel);
                    }
                    Some(_) => *current = None,
                    None => {}
                }
                current.get_or_insert_with(|| open(monitor.clone())).clone()
            }
        };
        Ok(opening.await?.socket.channel)
    }
}

/// Connects in a task, so that a caller's timeout does not waste the handshake.
fn open(monitor: Monitor) -> Opening {
    let task = tokio::spawn(async move {
        let socket = tokio::select! {
            biased;
            socket = monitor.target.connect() => socket?,
            () = monitor.until_opening_hangs() => return Err(not_connected(SILENT.to_owned())),
        };
        let checking = monitor
            .installation
            .clone()
            .check(monitor.target.clone(), socket);
        Ok(Monitored::new(monitor, checking.await?))
    });
    let ended = |_| {
        Err(not_connected(
            "the client's runtime has shut down".to_owned(),
        ))
    };
    AbortOnDropHandle::new(task)
        .map(move |result| result.unwrap_or_else(ended))
        .boxed()
        .shared()
}
