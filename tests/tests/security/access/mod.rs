//! Rights on the registry, the HTTP API's defences, the audit log, and the commands for users and roles.

mod closed;
mod commands;
mod consul;
mod consul_keys;
mod http;
mod overload;
mod registry;

use std::process::Stdio;

use anyhow::{Context, Result, bail, ensure};
use futures::StreamExt;
use quorate_proto::v1;
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_proto::v1::session_command::Body as Command;
use quorate_proto::v1::session_event::Body as Event;
use quorate_tests::cluster::PATIENCE;
use quorate_tests::credentials::{Authorized, Credentials, ROOT_PASSWORD};
use quorate_tests::server::{Server, binary};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Status, Streaming};

const FAST_HASHES: [&str; 2] = ["--bcrypt-cost", "4"];

async fn start(flags: &[&str]) -> Result<Server> {
    let mut server = Server::start_with(&[&FAST_HASHES[..], flags].concat())?;
    server.enable_auth().await?;
    Ok(server)
}

fn password(user: &str) -> String {
    match user {
        "root" => ROOT_PASSWORD.to_owned(),
        _ => format!("secret of {user}"),
    }
}

/// A user's credentials; anonymous ones for the empty name.
fn credentials(user: &str) -> Credentials {
    match user {
        "" => Credentials::default(),
        _ => Credentials::default().with_login(user, &password(user)),
    }
}

fn channel(server: &Server, user: &str) -> Result<Authorized> {
    credentials(user).authorized(server.address())
}

struct Ended {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

/// Runs a command line as a user, with this standard input.
async fn run(server: &Server, user: &str, line: &str, input: &str) -> Result<Ended> {
    let mut child = tokio::process::Command::new(binary()?)
        .args(line.split(' '))
        .envs(credentials(user).variables())
        .env("QUORATE_ENDPOINTS", server.address())
        .env("QUORATE_REQUEST_TIMEOUT", "60")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let mut stdin = child.stdin.take().context("no stdin")?;
    // A command that fails early does not read it.
    drop(stdin.write_all(input.as_bytes()).await);
    drop(stdin);
    let output = child.wait_with_output().await?;
    Ok(Ended {
        code: output.status.code(),
        stdout: String::from_utf8(output.stdout)?,
        stderr: String::from_utf8(output.stderr)?,
    })
}

/// The JSON output of a command that must succeed.
async fn json(server: &Server, user: &str, line: &str) -> Result<Value> {
    let ended = run(server, user, &format!("{line} --output json"), "").await?;
    ensure!(ended.code == Some(0), "{line}: {}", ended.stderr);
    Ok(serde_json::from_str(&ended.stdout)?)
}

/// Creates a user with a role of the same name. A grant is `RIGHTS SERVICE [FLAGS]`.
async fn add_user(server: &Server, user: &str, grants: &[&str]) -> Result<()> {
    let added = run(server, "root", &format!("user add {user}"), &password(user)).await?;
    ensure!(added.code == Some(0), "{}", added.stderr);
    json(server, "root", &format!("role add {user}")).await?;
    json(server, "root", &format!("user grant-role {user} {user}")).await?;
    for grant in grants {
        json(
            server,
            "root",
            &format!("role grant-service {user} {grant}"),
        )
        .await?;
    }
    Ok(())
}

fn service(name: &str) -> Option<v1::ServiceKey> {
    let (namespace, name) = name.split_once('/').unwrap_or(("", name));
    let (namespace, name) = (namespace.to_owned(), name.to_owned());
    Some(v1::ServiceKey { namespace, name })
}

fn instance(address: &str) -> Option<v1::Instance> {
    Some(v1::Instance {
        address: address.to_owned(),
        weight: 1,
        ttl_ms: 600_000,
        ..Default::default()
    })
}

fn register(name: &str, address: &str) -> Command {
    Command::Register(v1::SessionRegister {
        service: service(name),
        instance: instance(address),
        ..Default::default()
    })
}

fn subscribe(name: &str) -> Command {
    Command::Subscribe(v1::SessionSubscribe {
        service: service(name),
        ..Default::default()
    })
}

/// A session stream, without an SDK that would reconnect.
struct Session {
    commands: mpsc::UnboundedSender<v1::SessionRequest>,
    responses: Streaming<v1::SessionResponse>,
    opened: v1::SessionOpened,
}

impl Session {
    /// The error of a rejected stream downcasts to its `Status`.
    async fn open(channel: Authorized, resumed: Option<&v1::SessionOpened>) -> Result<Self> {
        let (commands, queued) = mpsc::unbounded_channel();
        let mut registry = RegistryClient::new(channel);
        let responses = registry.session(UnboundedReceiverStream::new(queued));
        let mut session = Self {
            commands,
            responses: responses.await?.into_inner(),
            opened: Default::default(),
        };
        let open = v1::SessionOpen {
            client_id: "test".to_owned(),
            resume_token: resumed
                .map(|one| one.resume_token.clone())
                .unwrap_or_default(),
            ..Default::default()
        };
        session.command(Command::Open(open)).await?;
        Ok(session)
    }

    async fn command(&mut self, body: Command) -> Result<v1::SessionAck> {
        let commands = vec![v1::SessionCommand {
            request_id: 1,
            body: Some(body),
        }];
        drop(self.commands.send(v1::SessionRequest { commands }));
        loop {
            let response = timeout(PATIENCE, self.responses.message()).await??;
            for event in response.context("the stream has ended")?.events {
                match event.body {
                    Some(Event::Opened(opened)) => self.opened = opened,
                    Some(Event::Ack(ack)) => return Ok(ack),
                    _ => {}
                }
            }
        }
    }

    /// The error that ends the stream, and the events before it as text.
    async fn end(&mut self) -> Result<(Status, String)> {
        let mut events = String::new();
        while let Some(response) = timeout(PATIENCE, self.responses.next()).await? {
            match response {
                Ok(response) => events += &format!("{response:?}"),
                Err(status) => return Ok((status, events)),
            }
        }
        bail!("the stream ended without an error")
    }
}

/// An HTTP/1.1 exchange with full control of the headers.
struct Exchange {
    socket: TcpStream,
    received: Vec<u8>,
}

impl Exchange {
    /// `line` is `METHOD PATH`. Returns once the response's headers have arrived.
    async fn send(server: &Server, line: &str, headers: &[&str], body: &[u8]) -> Result<Self> {
        Self::send_to(server.address(), line, headers, body).await
    }

    async fn send_to(address: &str, line: &str, headers: &[&str], body: &[u8]) -> Result<Self> {
        let mut head = format!("{line} HTTP/1.1\r\ncontent-length: {}\r\n", body.len());
        if !headers.iter().any(|header| header.starts_with("host:")) {
            head += &format!("host: {address}\r\n");
        }
        head.extend(headers.iter().map(|header| format!("{header}\r\n")));
        let mut socket = TcpStream::connect(address).await?;
        socket
            .write_all(&[head.as_bytes(), b"\r\n", body].concat())
            .await?;
        let received = Vec::new();
        let mut exchange = Self { socket, received };
        exchange.until("\r\n\r\n").await?;
        Ok(exchange)
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&self.received).into_owned()
    }

    fn status(&self) -> u16 {
        self.text()[9..12].parse().unwrap()
    }

    fn header(&self, name: &str) -> Option<String> {
        let (text, name) = (self.text(), format!("{name}: "));
        let mut lines = text.lines().take_while(|line| !line.is_empty());
        lines.find_map(|line| Some(line.strip_prefix(&name)?.to_owned()))
    }

    async fn until(&mut self, wanted: &str) -> Result<()> {
        while !self.text().contains(wanted) {
            let read = timeout(PATIENCE, self.socket.read_buf(&mut self.received)).await??;
            ensure!(read > 0, "closed before {wanted:?}: {}", self.text());
        }
        Ok(())
    }

    async fn body(&mut self) -> Result<String> {
        let length: usize = self
            .header("content-length")
            .context("no length")?
            .parse()?;
        let start = self.text().find("\r\n\r\n").context("no headers")? + 4;
        while self.received.len() < start + length {
            ensure!(timeout(PATIENCE, self.socket.read_buf(&mut self.received)).await?? > 0);
        }
        Ok(self.text()[start..].to_owned())
    }

    async fn json(&mut self) -> Result<Value> {
        Ok(serde_json::from_str(&self.body().await?)?)
    }
}

/// The header with a user's token, from `POST /v1/login`.
async fn bearer(server: &Server, user: &str) -> Result<String> {
    let login = serde_json::json!({"user": user, "password": password(user)}).to_string();
    let mut response = Exchange::send(server, "POST /v1/login", &[], login.as_bytes()).await?;
    let document = response.json().await?;
    let token = document["token"]
        .as_str()
        .with_context(|| response.text())?;
    Ok(format!("authorization: Bearer {token}"))
}
