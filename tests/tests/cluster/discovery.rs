//! Members that are not told of each other, and found a cluster all the same.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use quorate::Client;
use quorate::watch::WatchOptions;
use quorate_tests::cluster::{Cluster, PATIENCE, status};
use quorate_tests::pki::Pki;
use quorate_tests::server::Server;
use tokio::net::UdpSocket;

use super::{get, kv, put};

const DOMAIN: &str = "cluster.example.com";

/// A DNS server's answer to a question: an SRV record with each port, if the name is that of our members.
fn answer(question: &[u8], service: &str, ports: &[u16]) -> Option<Vec<u8>> {
    // Behind a header of 12 bytes: the name, label by label, and two bytes each for type and class.
    let mut name = String::new();
    let mut end = 12;
    while let length @ 1.. = usize::from(*question.get(end)?) {
        name += std::str::from_utf8(question.get(end + 1..=end + length)?).ok()?;
        name += ".";
        end += 1 + length;
    }
    end += 5;
    let is_known = name.eq_ignore_ascii_case(&format!("_{service}._tcp.{DOMAIN}."));
    let ports = if is_known { ports } else { &[] };
    let code = if is_known { 0 } else { 3 };
    let mut answer = question.get(..2)?.to_vec();
    answer.extend([0x85, 0x80 | code, 0, 1, 0, ports.len() as u8, 0, 0, 0, 0]);
    answer.extend(question.get(12..end)?);
    for port in ports {
        let target = b"\x09localhost\0";
        // The name from above, SRV, Internet, for a minute; then priority and weight.
        answer.extend([0xc0, 12, 0, 33, 0, 1, 0, 0, 0, 60, 0]);
        answer.extend([6 + target.len() as u8, 0, 0, 0, 0]);
        answer.extend(port.to_be_bytes());
        answer.extend(target);
    }
    Some(answer)
}

/// Answers until the test ends; where.
fn serve_dns(service: &'static str, members: &[SocketAddr]) -> Result<SocketAddr> {
    let socket = std::net::UdpSocket::bind("127.0.0.1:0")?;
    socket.set_nonblocking(true)?;
    let address = socket.local_addr()?;
    let socket = UdpSocket::from_std(socket)?;
    let ports: Vec<u16> = members.iter().map(SocketAddr::port).collect();
    tokio::spawn(async move {
        let mut question = [0; 512];
        while let Ok((length, from)) = socket.recv_from(&mut question).await {
            if let Some(answer) = answer(&question[..length], service, &ports) {
                // Who is gone asks no more.
                let _ = socket.send_to(&answer, from).await;
            }
        }
    });
    Ok(address)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_find_each_other_by_dns() -> Result<()> {
    let mut dns = None;
    let mut cluster = Cluster::prepare_finding(3, |members| {
        let server = serve_dns("etcd-server", members).expect("a free port");
        dns = Some(server.to_string());
        let flags = ["--discovery-srv", DOMAIN, "--discovery-dns"].map(str::to_owned);
        flags.into_iter().chain([server.to_string()]).collect()
    })?;
    cluster.start_all()?;
    cluster.leader().await?;
    kv(&cluster.members()[0]).await?.put(put("k", "v")).await?;
    for member in cluster.members() {
        ensure!(get(member, "k").await?.as_deref() == Some("v"));
    }
    // It knows the others by now, whatever DNS says.
    cluster.member(1).set_flags(&["--name", "m1"]);
    cluster.member(1).restart()?;
    let read = get(&cluster.members()[1], "k");
    ensure!(tokio::time::timeout(PATIENCE, read).await??.as_deref() == Some("v"));

    let dns = dns.context("nobody asked for flags")?;
    for (domain, told) in [
        ("nobody.example.com", "no SRV records"),
        (DOMAIN, "--advertise-peer"),
    ] {
        let flags = ["--discovery-srv", domain, "--discovery-dns", &dns];
        let refused = Server::start_with(&flags).err().context("it started")?;
        ensure!(refused.to_string().contains(told), "{refused}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_with_tls_find_each_other_by_the_ssl_records() -> Result<()> {
    let pki = Pki::new()?;
    let mut cluster = Cluster::prepare_finding(2, |members| {
        let server = serve_dns("etcd-server-ssl", members)
            .expect("a free port")
            .to_string();
        let flags = ["--discovery-srv", DOMAIN, "--discovery-dns", &server];
        flags
            .into_iter()
            .chain(pki.peer_flags())
            .map(str::to_owned)
            .collect()
    })?;
    cluster.start_all()?;
    cluster.leader().await?;
    let members = cluster.members()[0]
        .command("member list")
        .await?
        .to_string();
    ensure!(
        members.matches("https://localhost:").count() == 2,
        "{members}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_find_each_other_by_a_list_in_another_cluster() -> Result<()> {
    let keeper = Server::start()?;
    let list = Client::builder().endpoints([keeper.address()]).build()?;
    list.put("/_etcd/registry/t/_config/size", "3").await?;
    let flags = [
        "--discovery-endpoints",
        keeper.address(),
        "--discovery-token",
        "t",
    ];
    let mut cluster =
        Cluster::prepare_finding(3, |_| flags.iter().map(ToString::to_string).collect())?;

    // One that is killed while it waits has its place when it comes back.
    cluster.member(0).spawn()?;
    let members = "/_etcd/registry/t/members/";
    let from_the_beginning = WatchOptions::new().prefix().start_revision(1);
    let mut arrivals = list.watch(members, from_the_beginning).await?;
    let first = tokio::time::timeout(PATIENCE, arrivals.next()).await?;
    first.context("the watch has ended")??;
    cluster.start_all()?;
    cluster.leader().await?;
    kv(&cluster.members()[2]).await?.put(put("k", "v")).await?;
    for member in cluster.members() {
        ensure!(get(member, "k").await?.as_deref() == Some("v"));
    }

    let late = Server::start_with(&flags).err().context("it started")?;
    ensure!(late.to_string().contains("--discovery-fallback"), "{late}");
    let as_learner = [&flags[..], &["--discovery-fallback", "learner"]].concat();
    let mut late = Server::start_with(&as_learner)?;
    ensure!(status(&late).await?.is_learner);
    ensure!(get(&late, "k").await?.as_deref() == Some("v"));

    // The list is of no more use.
    list.close().await;
    drop(keeper);
    late.restart()?;
    cluster.member(0).restart()?;
    ensure!(get(&cluster.members()[0], "k").await?.as_deref() == Some("v"));
    ensure!(get(&late, "k").await?.as_deref() == Some("v"));
    Ok(())
}
