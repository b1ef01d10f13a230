//! Supplies the connection for each request of a channel, and opens another when that has closed.

use std::sync::Arc;

use antidote::Mutex;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use tonic::transport::Channel;

use super::installation::Installation;
use super::socket::{Socket, Target, not_connected};

type Opening = Shared<BoxFuture<'static, Result<Socket, Status>>>;

#[derive(Debug)]
pub(super) enum Transport {
    /// A connection whose server may belong to any installation.
    Unchecked(Channel),
    Checked {
        target: Arc<Target>,
        installation: Arc<Installation>,
        current: Mutex<Option<Opening>>,
    },
}

impl Transport {
    pub(super) async fn connection(&self) -> Result<Channel, Status> {
        let opening = match self {
            Self::Unchecked(channel) => return Ok(channel.clone()),
            Self::Checked {
                target,
                installation,
                current,
            } => {
                let mut current = current.lock();
                match current.clone().and_then(FutureExt::now_or_never) {
                    Some(Ok(socket)) if !socket.spent.is_cancelled() => return Ok(socket.channel),
                    Some(_) => *current = None,
                    None => {}
                }
                current
                    .get_or_insert_with(|| open(installation, target))
                    .clone()
            }
        };
        Ok(opening.await?.channel)
    }
}

/// Connects in a task, so that a caller's timeout does not waste the handshake.
fn open(installation: &Arc<Installation>, target: &Arc<Target>) -> Opening {
    let task = tokio::spawn(Arc::clone(installation).connect(Arc::clone(target)));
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
