//! The client that makes the load, the same for both servers.
//!
//! It shares the cores with them, and a call costs tonic's client about as much as it costs our server. So there is a
//! lean one, too, which shows what the servers can do; tonic's shows what a program on the same cores gets.

use std::sync::{Arc, OnceLock};
use std::task::Poll;

use anyhow::{Context, Result, anyhow, ensure};
use clap::ValueEnum;
use parking_lot::Mutex;
use prost::Message;
use prost::bytes::BytesMut;
use quorate_proto::codec::Protobuf;
use quorate_tests::credentials::Credentials;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Notify, mpsc};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::Channel;
use tonic::{Request, Streaming};

use crate::frames::Frames;
use crate::side::address;

/// Room for each read from a socket, in bytes.
const READ: usize = 64 << 10;

/// Which client makes the load.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Generator {
    /// A tonic client, as an application would use.
    Tonic,
    /// A minimal HTTP/2 client, which leaves more CPU to the servers.
    Lean,
}

/// A request, with where it goes and what answers it.
pub(crate) trait Method: Message + 'static {
    const PATH: &str;
    type Answer: Message + Default + 'static;
}

macro_rules! methods {
    ($($([$prefix:literal])? $package:ident $path:literal: $request:ident -> $answer:ident;)*) => {$(
        impl Method for quorate_proto::$package::$request {
            const PATH: &str = concat!("/", $($prefix,)? stringify!($package), ".", $path);
            type Answer = quorate_proto::$package::$answer;
        }
    )*};
}

methods! {
    etcdserverpb "KV/Put": PutRequest -> PutResponse;
    etcdserverpb "KV/Range": RangeRequest -> RangeResponse;
    etcdserverpb "KV/Txn": TxnRequest -> TxnResponse;
    etcdserverpb "Lease/LeaseGrant": LeaseGrantRequest -> LeaseGrantResponse;
    etcdserverpb "Lease/LeaseKeepAlive": LeaseKeepAliveRequest -> LeaseKeepAliveResponse;
    etcdserverpb "Watch/Watch": WatchRequest -> WatchResponse;
    ["quorate."] v1 "Registry/Register": RegisterRequest -> RegisterResponse;
    ["quorate."] v1 "Registry/Discover": DiscoverRequest -> DiscoverResponse;
    v3lockpb "Lock/Lock": LockRequest -> LockResponse;
    v3lockpb "Lock/Unlock": UnlockRequest -> UnlockResponse;
}

/// Connections that callers share, each always the same. They end with the runtime.
#[derive(Clone)]
pub(crate) struct Connections(Arc<[Connection]>);

/// One of [`Connections`].
pub(crate) enum Connection {
    /// With the token for each call.
    Tonic(Channel, Option<AsciiMetadataValue>),
    Lean(Arc<Lean>),
}

/// A call with many messages in both directions. Callers bound what they send by waiting for answers.
pub(crate) enum Exchange<M: Method> {
    Tonic(mpsc::UnboundedSender<M>, Box<Streaming<M::Answer>>),
    Lean(Arc<Lean>, u32),
}

impl Generator {
    /// So many connections, to these servers in turns. A client with a password logs in once, here.
    pub(crate) async fn connect(
        self,
        urls: &[&str],
        count: usize,
        credentials: &Credentials,
    ) -> Result<Connections> {
        let token = if credentials.has_login() {
            Some(credentials.token(address(urls[0])).await?)
        } else {
            None
        };
        let mut connections = Vec::with_capacity(count);
        for &url in urls.iter().cycle().take(count) {
            connections.push(match self {
                Self::Tonic => Connection::Tonic(
                    credentials.channel(address(url)).await?,
                    token.as_deref().map(str::parse).transpose()?,
                ),
                Self::Lean => {
                    Connection::Lean(Lean::connect(url, credentials, token.clone()).await?)
                }
            });
        }
        Ok(Connections(connections.into()))
    }
}

impl Connections {
    pub(crate) fn of(&self, caller: usize) -> &Connection {
        &self.0[caller % self.0.len()]
    }
}

impl Connection {
    /// Makes a unary call, and waits for its end.
    pub(crate) async fn call<M: Method>(&self, request: M) -> Result<M::Answer> {
        match self {
            Self::Tonic(channel, token) => {
                let (mut client, path) = ready::<M>(channel).await?;
                let answer = client.unary(with_token(request, token), path, Protobuf::default());
                Ok(answer.await?.into_inner())
            }
            Self::Lean(lean) => {
                let id = lean.frames.lock().open(M::PATH);
                lean.send(id, &request, true);
                let answer = lean.message(id).await?;
                let answer = answer.with_context(|| {
                    format!("{} failed; --generator tonic shows the error", M::PATH)
                })?;
                ensure!(
                    lean.message::<()>(id).await?.is_none(),
                    "unexpected extra response"
                );
                Ok(answer)
            }
        }
    }

    /// Opens a stream. It takes a request, since etcd says nothing before the first.
    pub(crate) async fn exchange<M: Method>(&self, first: M) -> Result<Exchange<M>> {
        match self {
            Self::Tonic(channel, token) => {
                let (requests, sent) = mpsc::unbounded_channel();
                requests.send(first)?;
                let sent = with_token(UnboundedReceiverStream::new(sent), token);
                let (mut client, path) = ready::<M>(channel).await?;
                let answers = client.streaming(sent, path, Protobuf::default()).await?;
                Ok(Exchange::Tonic(requests, Box::new(answers.into_inner())))
            }
            Self::Lean(lean) => {
                let id = lean.frames.lock().open(M::PATH);
                lean.send(id, &first, false);
                Ok(Exchange::Lean(Arc::clone(lean), id))
            }
        }
    }
}

fn with_token<T>(message: T, token: &Option<AsciiMetadataValue>) -> Request<T> {
    let mut request = Request::new(message);
    if let Some(token) = token {
        request.metadata_mut().insert("token", token.clone());
    }
    request
}

async fn ready<M: Method>(channel: &Channel) -> Result<(Grpc<Channel>, PathAndQuery)> {
    let mut client = Grpc::new(channel.clone());
    client.ready().await?;
    Ok((client, PathAndQuery::from_static(M::PATH)))
}

impl<M: Method> Exchange<M> {
    /// If the stream has ended, [`answer`](Self::answer) says so.
    pub(crate) fn send(&self, request: M) {
        match self {
            Self::Tonic(requests, _) => drop(requests.send(request)),
            Self::Lean(lean, id) => lean.send(*id, &request, false),
        }
    }

    pub(crate) async fn answer(&mut self) -> Result<M::Answer> {
        let answer = match self {
            Self::Tonic(_, answers) => answers.message().await?,
            Self::Lean(lean, id) => lean.message(*id).await?,
        };
        answer.context("the stream has ended")
    }
}

/// [`Frames`] on a socket.
pub(crate) struct Lean {
    frames: Mutex<Frames>,
    has_output: Notify,
    failure: OnceLock<String>,
}

impl Lean {
    async fn connect(
        url: &str,
        credentials: &Credentials,
        token: Option<String>,
    ) -> Result<Arc<Self>> {
        if url.starts_with("https://") {
            let stream = credentials.tls_stream(address(url), &["h2"]).await?;
            return Ok(Self::start(stream, Frames::new(true, token)));
        }
        let socket = TcpStream::connect(address(url)).await?;
        socket.set_nodelay(true)?;
        Ok(Self::start(socket, Frames::new(false, token)))
    }

    fn start(
        socket: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        frames: Frames,
    ) -> Arc<Self> {
        let lean = Arc::new(Self {
            frames: Mutex::new(frames),
            has_output: Notify::new(),
            failure: OnceLock::new(),
        });
        let driven = Arc::clone(&lean);
        tokio::spawn(async move {
            let Err(error) = driven.drive(socket).await;
            driven.failure.get_or_init(|| error.to_string());
            driven.frames.lock().wake_all();
        });
        lean
    }

    async fn drive(
        &self,
        mut socket: impl AsyncRead + AsyncWrite + Unpin,
    ) -> Result<std::convert::Infallible> {
        let (mut input, mut output) = (BytesMut::new(), Vec::new());
        loop {
            {
                let mut frames = self.frames.lock();
                frames.receive(&mut input)?;
                frames.flush();
                std::mem::swap(&mut output, &mut frames.output);
            }
            socket.write_all(&output).await?;
            socket.flush().await?;
            output.clear();
            input.reserve(READ);
            tokio::select! {
                read = socket.read_buf(&mut input) => ensure!(read? > 0, "the server has closed the connection"),
                () = self.has_output.notified() => {}
            }
        }
    }

    fn send(&self, id: u32, message: &impl Message, is_last: bool) {
        self.frames.lock().send(id, message, is_last);
        self.has_output.notify_one();
    }

    async fn message<A: Message + Default>(&self, id: u32) -> Result<Option<A>> {
        let message = std::future::poll_fn(|context| {
            let mut frames = self.frames.lock();
            match self.failure.get() {
                Some(failure) => Poll::Ready(Err(anyhow!("{failure}"))),
                None => frames.poll_message(id, context.waker()),
            }
        });
        Ok(message.await?.map(A::decode).transpose()?)
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::etcdserverpb::{LeaseKeepAliveRequest, PutRequest, RangeRequest};
    use quorate_tests::pki::{Pki, Tls};
    use quorate_tests::server::Server;

    use super::*;

    #[tokio::test]
    async fn both_send_their_token_over_tls() -> Result<()> {
        let pki = Pki::new()?;
        let mut server = Server::start_tls(&pki, Tls::Server, &["--bcrypt-cost", "4"])?;
        server.enable_auth().await?;
        let (root, url) = (server.credentials(), server.url());
        for generator in Generator::value_variants() {
            for (credentials, is_allowed) in [(root, true), (&root.anonymous(), false)] {
                let connections = generator.connect(&[&url], 1, credentials).await?;
                // The second call has the token in HPACK's table.
                for _ in 0..2 {
                    let put = crate::kv::put_request(b"key".into());
                    assert_eq!(connections.of(0).call(put).await.is_ok(), is_allowed);
                }
            }
        }
        Ok(())
    }

    #[tokio::test]
    async fn both_carry_more_than_a_window_and_take_no_failure_for_an_answer() -> Result<()> {
        for generator in Generator::value_variants() {
            let mut server = Server::start()?;
            let connections = generator
                .connect(&[&server.url()], 1, server.credentials())
                .await?;
            let connection = connections.of(0);
            for byte in 0..3 {
                let (key, value) = (vec![byte], vec![byte; 1_200_000]);
                connection
                    .call(PutRequest {
                        key: key.clone(),
                        value: value.clone(),
                        ..PutRequest::default()
                    })
                    .await?;
                let read = connection
                    .call(RangeRequest {
                        key,
                        ..RangeRequest::default()
                    })
                    .await?;
                assert!(read.kvs[0].value == value);
            }
            let all = RangeRequest {
                key: vec![0],
                range_end: vec![0],
                ..RangeRequest::default()
            };
            assert_eq!(connection.call(all).await?.kvs.len(), 3);
            connection.call(PutRequest::default()).await.unwrap_err();

            let mut renewals = connection.exchange(LeaseKeepAliveRequest { id: 1 }).await?;
            renewals.send(LeaseKeepAliveRequest { id: 2 });
            assert_eq!(renewals.answer().await?.id, 1);
            assert_eq!(renewals.answer().await?.id, 2);
            server.kill();
            renewals.answer().await.unwrap_err();
        }
        Ok(())
    }
}
