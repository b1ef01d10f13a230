//! A running cluster moves from plaintext to TLS.

use std::cell::{Cell, RefCell};

use anyhow::{Result, ensure};
use quorate::Client;
use quorate::kv::RangeOptions;
use quorate_tests::cluster::{Cluster, eventually};
use quorate_tests::credentials::Credentials;
use quorate_tests::pki::{Pki, Tls};

use super::curl;

#[tokio::test]
#[ignore = "needs curl: make test-tools"]
async fn two_rolling_restarts_lose_no_write_and_no_quorum() -> Result<()> {
    let pki = Pki::new()?;
    let mut cluster = Cluster::start(3)?;
    cluster.leader().await?;
    let (initial, addresses) = (cluster.initial(), cluster.addresses());
    let client = RefCell::new(Credentials::default().client(&addresses).build()?);
    let (written, is_done) = (Cell::new(0), Cell::new(false));
    let writing = async {
        while !is_done.get() {
            let client: Client = client.borrow().clone();
            // One that is in flight while its server stops may fail; then the next server must take it.
            let key = format!("key/{}", written.get());
            eventually(async || Ok(client.put(key.clone(), "v").await?)).await?;
            written.set(written.get() + 1);
        }
        anyhow::Ok(())
    };
    let progress = async || {
        let goal = written.get() + 10;
        eventually(async || {
            ensure!(written.get() >= goal, "writes have stopped");
            Ok(())
        })
        .await
    };
    let moving = async {
        let tls = [pki.client_flags(Tls::Mutual), pki.peer_flags()].concat();
        for step in [&["--allow-plaintext", "client,peer"][..], &[]] {
            for number in 0..3 {
                let (member, name) = (cluster.member(number), format!("m{number}"));
                member.signal(rustix::process::Signal::TERM)?;
                eventually(async || {
                    member
                        .has_ended()?
                        .ok_or_else(|| anyhow::anyhow!("it runs"))
                })
                .await?;
                // The other two are a quorum, in every combination of steps that occurs.
                progress().await?;
                member.set_flags(
                    &[
                        &["--name", &name, "--initial-cluster", &initial],
                        &tls[..],
                        step,
                    ]
                    .concat(),
                );
                member.restart()?;
                member.set_credentials(pki.credentials(Tls::Mutual));
                member.command("get key/0").await?;
            }
            client.replace(pki.credentials(Tls::Mutual).client(&addresses).build()?);
            progress().await?;
        }
        is_done.set(true);
        anyhow::Ok(())
    };
    tokio::try_join!(writing, moving)?;

    let all = client
        .into_inner()
        .range(RangeOptions::prefix("key/"))
        .await?;
    ensure!(all.kvs.len() == written.get());
    for member in cluster.members() {
        eventually(async || {
            let list = member.command("member list").await?.to_string();
            ensure!(
                list.matches("https://").count() == 6 && !list.contains("http://"),
                "{list}"
            );
            Ok(())
        })
        .await?;
        for address in [member.address(), member.peer_address()] {
            ensure!(
                curl(&[&format!("http://{address}/version")])
                    .await?
                    .contains("requires TLS")
            );
        }
    }
    // The flags of the first start still describe this cluster.
    cluster.member(0).restart()
}
