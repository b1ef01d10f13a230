//! TLS on the server's ports, and on the connections that it opens.

mod clients;
mod expiry;
mod migration;
mod outgoing;
mod peers;
mod startup;

use anyhow::{Context, Result, ensure};
use quorate_tests::cluster::eventually;
use quorate_tests::pki::{Identity, Pki};
use quorate_tests::server::Server;
use quorate_tls::{ClientOptions, Connector, Stream};
use tokio::net::TcpStream;

/// A connector that trusts the CA of `pki`.
fn connector(pki: &Pki, identity: Option<&Identity>) -> Result<Connector> {
    Ok(Connector::new(&ClientOptions {
        ca: Some(pki.ca.cert.clone().into()),
        cert: identity.map(|identity| identity.cert.clone().into()),
        key: identity.map(|identity| identity.key.clone().into()),
        ..ClientOptions::default()
    })?)
}

async fn connect(connector: &Connector, address: &str) -> Result<Stream> {
    let socket = TcpStream::connect(address).await?;
    Ok(connector.connect("127.0.0.1", socket).await?)
}

/// Fails unless `result` is an error with these words.
fn fails_with<T>(result: Result<T>, words: &str) -> Result<()> {
    let error = result
        .err()
        .with_context(|| format!("no error about '{words}'"))?;
    ensure!(
        format!("{error:#}").contains(words),
        "'{words}' is not in: {error:#}"
    );
    Ok(())
}

async fn until_logged(server: &Server, words: &str) -> Result<()> {
    eventually(async || {
        let log = server.log();
        ensure!(log.contains(words), "'{words}' is not in: {log}");
        Ok(())
    })
    .await
}

/// Runs curl and returns its stdout, whatever the status of the response.
async fn curl(arguments: &[&str]) -> Result<String> {
    let mut command = tokio::process::Command::new("curl");
    command.args([
        "--silent",
        "--show-error",
        "--noproxy",
        "*",
        "--max-time",
        "60",
    ]);
    let output = command.args(arguments).output().await?;
    ensure!(
        output.status.success(),
        "curl: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?)
}

/// The flags that give a member this certificate, and the CA of `pki`.
fn peer_flags<'a>(pki: &'a Pki, identity: &'a Identity) -> Vec<&'a str> {
    let mut flags = vec!["--peer-trusted-ca-file", &pki.ca.cert];
    flags.extend([
        "--peer-cert-file",
        &identity.cert,
        "--peer-key-file",
        &identity.key,
    ]);
    flags
}
