//! The startup banner, for a person who runs a server in a terminal.

use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use quorate_server_base::authority::files::Files;
use quorate_server_config::{Config, LogFormat, Transport};

use crate::log_output::print_within;
use crate::logging::queue::MAX_WAIT;

/// Prints the server's addresses and commands to try. Prints nothing if the log format is JSON.
pub(super) fn print(
    config: &Config,
    client: &[SocketAddr],
    peers: &[SocketAddr],
    front_ends: &[(&str, &[SocketAddr])],
) {
    if config.log_format == LogFormat::Json || client.is_empty() {
        return;
    }
    let text = text(config, client, peers, front_ends);
    print_within(MAX_WAIT, move || {
        // A closed stdout is no reason to stop.
        drop(std::io::stdout().write_all(text.as_bytes()));
    });
}

fn text(
    config: &Config,
    client: &[SocketAddr],
    peers: &[SocketAddr],
    front_ends: &[(&str, &[SocketAddr])],
) -> String {
    let list = |addresses: &[SocketAddr]| {
        let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        addresses.join(", ")
    };
    let one = client[0];
    let flag = if one.port() == 2379 && one.ip().is_loopback() {
        String::new()
    } else {
        format!(" --endpoints {one}")
    };
    let examples = if config.secure.enabled {
        secure_examples(config, one, &flag)
    } else if config.listen_client[0].transport() == Transport::Tls {
        tls_examples(config, one)
    } else {
        format!(
            "\n  quorate put greeting hello{flag}\
             \n  quorate get greeting{flag}\
             \n  etcdctl --endpoints={one} get greeting\
             \n  curl http://{one}/v1/services\n"
        )
    };
    let console = if config.enable_console && !quorate_console::FILES.is_empty() {
        let is_tls = config.secure.enabled || config.listen_client[0].transport() == Transport::Tls;
        let scheme = if is_tls { "https" } else { "http" };
        format!("\n  console  {scheme}://{}/ui/", reachable(one))
    } else {
        String::new()
    };
    let lines = front_ends
        .iter()
        .map(|&(name, addresses)| format!("\n  {name:<8} {}", list(addresses)));
    let front_ends = lines.collect::<Vec<_>>().concat();
    format!(
        "\nQuorate {version} is ready.\n\
         \n  clients  {clients}   gRPC (etcd v3, quorate.v1) and HTTP\
         {console}{front_ends}\
         \n  peers    {peers}\
         \n  data     {data}\n\
         \nTry it in another terminal:\n\
         {examples}\
         \nPress Ctrl-C to stop.\n\n",
        version = env!("CARGO_PKG_VERSION"),
        clients = list(client),
        peers = list(peers),
        data = config.data_dir.display(),
    )
}

/// The server does not know its clients' files, so these have placeholders.
fn tls_examples(config: &Config, one: SocketAddr) -> String {
    let (own, etcd) = match config.tls.client.ca {
        Some(_) => (
            " --tls-cert CERT_FILE --tls-key KEY_FILE",
            " --cert CERT_FILE --key KEY_FILE",
        ),
        None => ("", ""),
    };
    let note = match config.tls.client.cert {
        Some(_) => "the CA that issued --cert-file",
        None => "fixtures/client/cert.pem in the data directory",
    };
    format!(
        "\n  quorate put greeting hello --endpoints {one} --tls-ca CA_FILE{own}\
         \n  etcdctl --endpoints=https://{one} --cacert CA_FILE{etcd} get greeting\
         \n  curl --cacert CA_FILE{etcd} https://{one}/v1/services\n\
         \nCA_FILE is {note}.\n"
    )
}

/// Replaces a wildcard address with the loopback address.
fn reachable(mut address: SocketAddr) -> SocketAddr {
    match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(ip) if ip.is_unspecified() => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    address
}

fn secure_examples(config: &Config, one: SocketAddr, flag: &str) -> String {
    let files = Files::in_directory(&config.data_dir);
    let [root, ca] = [files.root, files.ca].map(|path| {
        let path = std::path::absolute(&path).unwrap_or(path);
        format!("'{}'", path.display().to_string().replace('\'', r"'\''"))
    });
    // A wildcard address is not in the certificate.
    let one = reachable(one);
    let endpoints = if flag.is_empty() {
        String::new()
    } else {
        format!(" QUORATE_ENDPOINTS={one}")
    };
    let files = format!("--cacert {ca} --cert \"$QUORATE_CREDENTIALS\"");
    format!(
        "\n  export QUORATE_CREDENTIALS={root}{endpoints}\
         \n  quorate put greeting hello\
         \n  etcdctl --endpoints=https://{one} {files} --key \"$QUORATE_CREDENTIALS\" get greeting\
         \n  curl {files} https://{one}/v1/services\n\
         \nTLS and authentication are on, and that file is root's key. Next:\n\
         \n  quorate cert issue --service NAME   # credentials for a service\
         \n  quorate user add NAME               # a login for the console, as root has no password\
         \n  quorate user grant-role NAME root   # all rights for that user\
         \n  quorate token create                # a token with which another server joins\n"
    )
}
