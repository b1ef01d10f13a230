//! The way between simulated members: requests and answers over turmoil's TCP, each with its length in front.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _, TryFutureExt as _};
use parking_lot::Mutex;
use prost::Message;
use quorate_proto::v1;
use quorate_raft::{
    Member, Node, PeerAnswer, PeerCall, PeerError, PeerRequest, Peers, SnapshotPieces, WireVote,
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};
use turmoil::net::{TcpListener, TcpStream};

use super::{firewall, host, trace, up_to};

const PORT: u16 = 2380;
/// A connection that is silent for so long is given up. turmoil never sends again what it has lost.
const SILENCE: Duration = Duration::from_secs(2);
/// A connection begins with the id of who speaks; with this instead, a snapshot follows.
const SNAPSHOT: u64 = 0;

type Queued = (PeerRequest, oneshot::Sender<Result<PeerAnswer, PeerError>>);

/// One member's ways to the others.
pub(super) struct Links {
    from: u64,
    known: Mutex<BTreeSet<u64>>,
    open: Mutex<BTreeMap<u64, Link>>,
}

struct Link {
    queue: mpsc::UnboundedSender<Queued>,
    connected: Arc<OnceLock<Instant>>,
}

impl Links {
    pub(super) fn new(from: u64) -> Self {
        Self {
            from,
            known: Mutex::default(),
            open: Mutex::default(),
        }
    }

    /// Keeps a connection to every member, as a server's registry does. Never returns.
    pub(super) async fn ping(&self) -> Result<()> {
        loop {
            sleep(Duration::from_millis(500)).await;
            let known = self.known.lock().clone();
            for id in known {
                drop(self.call(id, PeerRequest::Confirm(v1::ConfirmRequest::default())));
            }
        }
    }
}

impl Peers for Links {
    fn meet(&self, id: u64, _member: &Member) {
        self.known.lock().insert(id);
    }

    fn part(&self, id: u64) {
        self.known.lock().remove(&id);
        self.open.lock().remove(&id);
    }

    fn connected_for(&self, id: u64) -> Option<Duration> {
        let open = self.open.lock();
        let link = open.get(&id).filter(|link| !link.queue.is_closed())?;
        let since = link
            .connected
            .get()
            .filter(|_| !firewall::is_blind(self.from));
        since.map(Instant::elapsed)
    }

    fn refuses_connections(&self, id: u64) -> BoxFuture<'static, bool> {
        let from = self.from;
        sleep(up_to(5))
            .map(move |()| firewall::shows_refusal(from, id))
            .boxed()
    }

    fn call(&self, id: u64, request: PeerRequest) -> PeerCall {
        if !self.known.lock().contains(&id) {
            return std::future::ready(Err(PeerError::not_sent("no member"))).boxed();
        }
        let (answer, answered) = oneshot::channel();
        let mut open = self.open.lock();
        open.retain(|_, link| !link.queue.is_closed());
        let link = open.entry(id).or_insert_with(|| {
            let (link, mut queue) = mpsc::unbounded_channel();
            let connected = Arc::new(OnceLock::new());
            let link = Link {
                queue: link,
                connected: Arc::clone(&connected),
            };
            let from = self.from;
            // Without a runtime the member is being crashed.
            if let Ok(runtime) = tokio::runtime::Handle::try_current() {
                runtime.spawn(async move {
                    tokio::select! {
                        biased;
                        () = firewall::until_reset(from, id) => {}
                        _ = ask(from, id, &connected, &mut queue) => {}
                    }
                    while let Ok((_, answer)) = queue.try_recv() {
                        drop(answer.send(Err(PeerError::not_sent("out of reach"))));
                    }
                });
            }
            link
        });
        drop(link.queue.send((request, answer)));
        answered
            .unwrap_or_else(|_| Err(PeerError::unanswered("the connection broke")))
            .boxed()
    }

    fn send_snapshot(
        &self,
        id: u64,
        vote: WireVote,
        mut pieces: SnapshotPieces,
    ) -> BoxFuture<'static, Result<WireVote, PeerError>> {
        let from = self.from;
        let sent = async move {
            let mut socket = connect(from, id, SNAPSHOT).await?;
            write(&mut socket, &vote).await?;
            while let Some(piece) = pieces.next().await {
                write(&mut socket, &piece?).await?;
            }
            write(&mut socket, &Bytes::new()).await?;
            read(&mut socket).await
        };
        sent.map_err(|error| PeerError::unanswered(error.to_string()))
            .boxed()
    }
}

async fn connect(from: u64, to: u64, first_word: u64) -> Result<TcpStream> {
    ensure!(!firewall::rejects(from, to), "refused");
    let mut socket = timeout(SILENCE, TcpStream::connect((host(to), PORT))).await??;
    write(&mut socket, &first_word).await?;
    Ok(socket)
}

/// Sends requests over one connection, for as long as it lasts.
async fn ask(
    from: u64,
    to: u64,
    connected: &OnceLock<Instant>,
    queue: &mut mpsc::UnboundedReceiver<Queued>,
) -> Result<()> {
    let (mut input, mut output) = connect(from, to, from).await?.into_split();
    connected.get_or_init(Instant::now);
    let waiting = Mutex::new(BTreeMap::new());
    let sending = async {
        for number in 0.. {
            let (body, answer) = queue.recv().await.context("parted")?;
            waiting.lock().insert(number, answer);
            write(
                &mut output,
                &v1::PeerRequest {
                    number,
                    body: Some(body),
                },
            )
            .await?;
        }
        Ok(())
    };
    let receiving = async {
        loop {
            let v1::PeerAnswer { number, body } = read(&mut input).await?;
            let answer = waiting.lock().remove(&number).context("nobody has asked")?;
            drop(answer.send(Ok(body.context("an empty answer")?)));
        }
    };
    tokio::select! {
        end = sending => end,
        end = receiving => end,
    }
}

/// Answers the other members.
pub(super) async fn listen(node: Node) -> Result<()> {
    let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
    tokio::spawn(node.clone().hand_over_when_unreachable());
    loop {
        let (mut socket, _) = listener.accept().await?;
        let node = node.clone();
        tokio::spawn(async move {
            match read(&mut socket).await? {
                SNAPSHOT => receive(node, socket).await,
                from => answer(node, from, socket).await,
            }
        });
    }
}

async fn answer(node: Node, from: u64, socket: TcpStream) -> Result<()> {
    let _open = node.stream_from(from);
    let (mut input, mut output) = socket.into_split();
    let (answers, mut ready) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Some(answer) = ready.recv().await {
            write(&mut output, &answer).await?;
        }
        anyhow::Ok(())
    });
    loop {
        let v1::PeerRequest { number, body } = read(&mut input).await?;
        let request = body.context("an empty request")?;
        node.note_call(from);
        let (node, answers) = (node.clone(), answers.clone());
        let mut answering = Box::pin(async move {
            let body = Some(match node.turns_away(from, &request) {
                Some(refusal) => PeerAnswer::Refused(refusal),
                None => node.answer(from, request).await,
            });
            drop(answers.send(v1::PeerAnswer { number, body }));
        });
        // Begun before the next one is looked at: that keeps them in order.
        if futures::poll!(&mut answering) == Poll::Pending {
            tokio::spawn(answering);
        }
    }
}

async fn receive(node: Node, mut socket: TcpStream) -> Result<()> {
    let vote = read(&mut socket).await?;
    let mut incoming = node.receive_snapshot()?;
    loop {
        let piece: Bytes = read(&mut socket).await?;
        if piece.is_empty() {
            break;
        }
        incoming.write(&piece)?;
    }
    let installed = node.install_snapshot(&vote, incoming.finish()?).await;
    let vote = installed.map_err(|refused| anyhow!(refused.message))?;
    trace(format_args!(
        "{} has installed a snapshot",
        host(node.status().member_id)
    ));
    write(&mut socket, &vote).await
}

async fn write(to: &mut (impl AsyncWrite + Unpin), message: &impl Message) -> Result<()> {
    let mut bytes = (message.encoded_len() as u32).to_be_bytes().to_vec();
    message.encode(&mut bytes)?;
    Ok(timeout(SILENCE, to.write_all(&bytes)).await??)
}

async fn read<M: Message + Default>(from: &mut (impl AsyncRead + Unpin)) -> Result<M> {
    let mut bytes = vec![0; timeout(SILENCE, from.read_u32()).await?? as usize];
    from.read_exact(&mut bytes).await?;
    Ok(M::decode(&bytes[..])?)
}
