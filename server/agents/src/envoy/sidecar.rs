//! `quorate envoy sidecar`: runs Envoy, and registers it in the program's place as `quorate register` does.
//!
//! Envoy starts first and ends last, so the program can call its upstreams for as long as it runs.

use std::net::{SocketAddr, TcpListener};
use std::pin::pin;
use std::time::Duration;

use clap::builder::Resettable;
use clap::{Arg, Args, Id, ValueEnum};
use quorate_policy::{parse_service, spiffe_id};
use quorate_proto::v1::DiscoverRequest;
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Failure, warn};
use quorate_server_cli::admin::query;
use quorate_server_cli::job::Signals;
use quorate_server_cli::register::RegisterArguments;
use quorate_server_cli::{Context, Ending, failed, failure, register, seconds_or_zero, usage};
use quorate_types::{ServiceKey, input};
use quorate_xds::proxy::Settings;
use quorate_xds::sidecar::{
    self, MAX_UPSTREAMS, MTLS_METADATA, PLAIN_METADATA, PROTOCOL_METADATA, Upstreams,
};
use rustix::process::{Signal, getpid, kill_process};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

use super::bootstrap::{Access, NodeArguments};
use super::process::{Directory, Envoy, ProcessArguments};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate envoy sidecar --service shop --port 8080 --credentials shop.pem
      Register the program on 127.0.0.1:8080 as 'shop', behind mutual TLS, until interrupted
  quorate envoy sidecar --service shop --port 8080 --credentials shop.pem --upstream orders=9001 --upstream billing/pay=9002 -- ./shop
      Also run ./shop, which calls 'orders' at http://127.0.0.1:9001, and exit with its exit code

The instance is up while the program passes --probe, and has the address of Envoy's listener. On a signal, it is \
deregistered first; then the command is signalled, and Envoy stops last.";

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// An Envoy that takes longer to become ready gets a warning.
const SLOW_START: Duration = Duration::from_secs(10);

#[derive(Args, Debug)]
#[command(
    mut_arg("service", |flag| flag.long("service").value_name("NAME").display_order(0)),
    mut_arg("address", |flag| flag.long("advertise").required(false).default_value("").hide_default_value(true)
        .help("Address to register, if callers reach --listen through another one [default: that of --listen]")),
    mut_arg("probe", |flag| flag.default_value("tcp")
        .help("Health check of the program: tcp, http:/PATH, grpc or grpc:SERVICE")),
    mut_args(with_default_probe),
)]
pub struct SidecarArguments {
    /// Address at which the program listens; a port alone is on 127.0.0.1
    #[arg(long, value_name = "[IP:]PORT", value_parser = super::local)]
    port: SocketAddr,
    /// Protocol that the program speaks
    #[arg(long, value_enum, default_value_t = Protocol::Http)]
    protocol: Protocol,
    /// Address at which Envoy accepts callers; 0 is any free port
    #[arg(long, value_name = "[IP:]PORT", default_value = "0", value_parser = super::public)]
    listen: SocketAddr,
    /// Service that the program calls, and the port of 127.0.0.1 at which it does; can be repeated
    #[arg(long, value_name = "SERVICE=[IP:]PORT", value_parser = upstream)]
    upstream: Vec<(String, SocketAddr)>,
    /// Accept callers without TLS, and trust their quorate-caller header
    #[arg(long)]
    no_mtls: bool,
    /// Without a command: how long Envoy keeps serving after the instance is deregistered
    #[arg(long, value_name = "DURATION", default_value = "5", value_parser = seconds_or_zero)]
    drain: Duration,
    #[command(flatten)]
    node: NodeArguments,
    #[command(flatten)]
    process: ProcessArguments,
    #[command(flatten)]
    registration: RegisterArguments,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Protocol {
    /// HTTP/1.1, with WebSocket
    Http,
    /// HTTP/2 without TLS
    Http2,
    /// gRPC without TLS
    Grpc,
}

/// The options of a probe need no `--probe` here, because it has a default.
fn with_default_probe(flag: Arg) -> Arg {
    match flag.get_id().as_str() {
        "interval" | "timeout" | "rise" | "fall" => flag.requires(Resettable::<Id>::Reset),
        _ => flag,
    }
}

fn upstream(text: &str) -> Result<(String, SocketAddr), String> {
    let expected = "expected SERVICE=PORT, such as orders=9001";
    let (name, address) = text.split_once('=').ok_or(expected)?;
    Ok((input::trim(name).to_owned(), super::local(address)?))
}

pub(super) async fn run(context: &Context, mut arguments: SidecarArguments) -> Ending {
    let access = Access::of(&context.connection)?;
    let settings = settings(context, &arguments, &access)?;
    if !arguments.registration.no_wait {
        check_rights(context, &settings).await?;
    }
    describe(&mut arguments, &settings)?;

    let mut signals = Signals::catch()?;
    let (listen, directory) = (settings.listen, Directory::create()?);
    let caller = (
        settings.service.clone(),
        &*arguments.registration.instance.zone,
    );
    let bootstrap = access.bootstrap(
        &arguments.node,
        Settings::Sidecar(settings),
        caller,
        directory.path(),
    )?;
    let mut envoy = Envoy::start(&arguments.process, &bootstrap).await?;
    let ending = Box::pin(serve(
        context,
        arguments,
        (listen, directory),
        &mut envoy,
        &mut signals,
    ))
    .await;
    envoy.stop().await;
    ending
}

async fn serve(
    context: &Context,
    arguments: SidecarArguments,
    (listen, directory): (SocketAddr, Directory),
    envoy: &mut Envoy,
    signals: &mut Signals,
) -> Ending {
    let started = tokio::spawn(async move {
        ready(listen).await;
        // Removed now, so that nothing is left if this process is killed.
        drop(directory);
    });
    let registration = arguments.registration;
    if !registration.no_wait {
        tokio::select! {
            _ = started => {}
            ended = envoy.ended() => return ended.map(|()| 0.into()),
            _ = signals.next() => return Ok(0.into()),
        }
    }
    let has_command = !registration.command.is_empty();
    let proxied = register::Proxied {
        proxy: listen,
        program: arguments.port,
    };
    let code = {
        let mut registered = pin!(register::run_with(
            context,
            registration,
            signals,
            Some(proxied)
        ));
        tokio::select! {
            ending = &mut registered => ending?,
            ended = envoy.ended() => {
                // The instance and the command then end as on a signal from outside.
                let _ = kill_process(getpid(), Signal::TERM);
                let ending = registered.await;
                return ended.and(ending);
            }
        }
    };
    // A command has finished its requests by now.
    if !has_command {
        tokio::select! {
            () = sleep(arguments.drain) => {}
            _ = envoy.ended() => {}
            _ = signals.next() => {}
        }
    }
    Ok(code)
}

/// Envoy starts to listen when it has all of its first configuration.
async fn ready(listen: SocketAddr) {
    let mut slow = Some(Instant::now() + SLOW_START);
    while TcpStream::connect(listen).await.is_err() {
        if slow.take_if(|slow| *slow <= Instant::now()).is_some() {
            warn(
                "still waiting for Envoy to get its configuration; see its log, and 'quorate xds status'",
            );
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn settings(
    context: &Context,
    arguments: &SidecarArguments,
    access: &Access,
) -> Result<sidecar::Settings, Failure> {
    let namespace = &context.connection.namespace;
    let service = ServiceKey::new(
        namespace,
        input::trim(&arguments.registration.instance.service),
    );
    let service = service.map_err(|error| failure(&error))?;
    let mut upstreams = Upstreams::new();
    for (name, address) in &arguments.upstream {
        let key = parse_service(name, namespace).map_err(|error| failure(&error))?;
        if upstreams.insert(key, *address).is_some() {
            return Err(usage(format!("--upstream names {name} twice; remove one")));
        }
    }
    if upstreams.len() > MAX_UPSTREAMS {
        return Err(usage(format!(
            "a sidecar has at most {MAX_UPSTREAMS} upstreams"
        )));
    }
    let mut addresses = arguments
        .upstream
        .iter()
        .map(|(_, address)| address)
        .chain([&arguments.listen]);
    if addresses.any(|address| {
        address.port() == arguments.port.port() && is_same_host(address, &arguments.port)
    }) {
        return Err(usage(
            "--listen and --upstream need other ports than the program's --port",
        ));
    }
    // Envoy would only log a port that is in use. All are held at once, so that two equal ones collide too.
    let held: Vec<_> = upstreams.values().map(bind).collect::<Result<_, _>>()?;
    let listen = bind(&arguments.listen)?.1;
    drop(held);
    if !arguments.no_mtls {
        require_identity(access, &service)?;
    }
    Ok(sidecar::Settings {
        mtls: !arguments.no_mtls,
        service,
        listen,
        program: arguments.port,
        http2: arguments.protocol != Protocol::Http,
        upstreams,
    })
}

fn is_same_host(listener: &SocketAddr, program: &SocketAddr) -> bool {
    listener.ip().is_unspecified() || listener.ip() == program.ip()
}

fn bind(address: &SocketAddr) -> Result<(TcpListener, SocketAddr), Failure> {
    let bound = TcpListener::bind(address).and_then(|socket| {
        let address = socket.local_addr()?;
        Ok((socket, address))
    });
    bound.map_err(|error| {
        failed(format!(
            "cannot listen on {address}: {error}; choose another address"
        ))
    })
}

/// Requires a certificate that callers accept for this service.
fn require_identity(access: &Access, service: &ServiceKey) -> Result<(), Failure> {
    let Some(identity) = &access.identity else {
        return Err(usage(
            "without --credentials there is no mutual TLS, and callers can claim any name; --no-mtls accepts that",
        ));
    };
    let id = spiffe_id(service);
    if !access.uris.contains(&id) {
        return Err(usage(format!(
            "{} is not a certificate for {id}; get one with 'quorate cert issue --service', or pass --no-mtls",
            identity.certificate_file
        )));
    }
    Ok(())
}

/// Fails early, and more clearly than Envoy's log, without a server or without the right to discover an upstream.
async fn check_rights(context: &Context, settings: &sidecar::Settings) -> Result<(), Failure> {
    for service in [&settings.service]
        .into_iter()
        .chain(settings.upstreams.keys())
    {
        let request = DiscoverRequest {
            service: Some(service.into()),
            selector: String::new(),
        };
        query(&context.connection, Admin::discover, request).await?;
    }
    Ok(())
}

/// Completes the instance with the address and the metadata from which callers learn how to connect.
fn describe(arguments: &mut SidecarArguments, settings: &sidecar::Settings) -> Result<(), Failure> {
    let instance = &mut arguments.registration.instance;
    let own = [MTLS_METADATA, PLAIN_METADATA, PROTOCOL_METADATA];
    if let Some((key, _)) = instance
        .metadata
        .iter()
        .find(|(key, _)| own.contains(&key.as_str()))
    {
        return Err(usage(format!(
            "the sidecar sets the metadata key {key} itself; see --protocol and --no-mtls"
        )));
    }
    if instance.address.is_empty() {
        instance.address = settings.listen.to_string();
    }
    let protocol = match arguments.protocol {
        Protocol::Http => "http",
        Protocol::Http2 => "http2",
        Protocol::Grpc => "grpc",
    };
    instance
        .metadata
        .push((PROTOCOL_METADATA.to_owned(), protocol.to_owned()));
    let kind = if settings.mtls {
        MTLS_METADATA
    } else {
        PLAIN_METADATA
    };
    instance.metadata.push((kind.to_owned(), "true".to_owned()));
    Ok(())
}
