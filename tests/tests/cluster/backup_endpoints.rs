//! SDK clients with backup endpoints, while their whole primary cluster dies, is superseded, and returns.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate::watch::WatchOptions;
use quorate::{
    Client, ErrorCode, InstanceStatus, InstanceUpdate, Outcome, PickOptions, Registered,
    Registration, ServiceHandle,
};
use quorate_tests::cluster::{Cluster, PATIENCE, eventually};
use quorate_tests::process::OwnedChild;
use quorate_tests::server::{Server, binary};
use tokio::sync::watch;
use tokio::time::timeout;

const STEADY: [&str; 3] = ["steady-1", "steady-2", "primary-only"];
const LONG: Duration = Duration::from_secs(600);

fn client(primary: &str, backup: Option<&Server>) -> Result<Client> {
    let builder = Client::builder()
        .endpoints([primary])
        .backup_endpoints(backup.map(Server::address));
    Ok(builder.request_timeout(PATIENCE).build()?)
}

async fn register(client: &Client, id: &str) -> Result<Registered> {
    let registration = Registration::new("web", format!("{id}:80")).id(id);
    Ok(client.register(registration.ttl(LONG)).await?)
}

/// Waits until the instances that are up are exactly these.
async fn until_up(client: &Client, expected: &[&[&str]]) -> Result<()> {
    let mut expected = expected.concat();
    expected.sort_unstable();
    eventually(async || {
        let view = client.discover("web").await?;
        let up = view.instances.iter();
        let up = up.filter(|one| one.status == InstanceStatus::Up);
        let up: Vec<_> = up.map(|one| one.id.as_str()).collect();
        ensure!(up == expected, "{up:?}");
        Ok(())
    })
    .await
}

/// Picks until the sender is dropped. Every view must have the instances that the sender names. Returns the picks.
async fn load(web: ServiceHandle, required: watch::Receiver<Vec<&'static str>>) -> Result<u64> {
    let mut picks = 0;
    while required.has_changed().is_ok() {
        for _ in 0..20 {
            let pick = web.pick(&PickOptions::default())?;
            pick.report(Outcome::Ok, None);
            picks += 1;
        }
        {
            let required = required.borrow();
            let view = web.view().context("no view")?;
            let missing = required.iter().find(|id| view.instance(id).is_none());
            ensure!(missing.is_none(), "{missing:?} is missing from {view:?}");
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    Ok(picks)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_lacks_an_instance_while_the_primary_dies_is_superseded_and_returns() -> Result<()>
{
    let mut primary = Cluster::start_with(3, &["--registry-warm-up", "12s"])?;
    primary.leader().await?;
    let (addresses, standby) = (primary.addresses(), Server::start()?);
    let mut mirror = Command::new(binary()?);
    mirror.args(["mirror", "--from", &addresses, "--to", standby.address()]);
    let mut mirror = OwnedChild::spawn(mirror.stdout(Stdio::null()).stderr(Stdio::null()))?;
    let (at_primary, at_standby) = (client(&addresses, None)?, client(standby.address(), None)?);
    let provider = client(&addresses, Some(&standby))?;
    let consumer = client(&addresses, Some(&standby))?;

    let _steady = [
        register(&provider, STEADY[0]).await?,
        register(&provider, STEADY[1]).await?,
        register(&at_primary, STEADY[2]).await?,
    ];
    let leaving = register(&provider, "leaving").await?;
    let draining = register(&provider, "draining").await?;
    until_up(&consumer, &[&STEADY, &["leaving", "draining"]]).await?;
    until_up(&at_standby, &[&STEADY[..2], &["leaving", "draining"]]).await?;
    let (required, checked) = watch::channel(STEADY.to_vec());
    let picking = tokio::spawn(load(consumer.service("web")?, checked));

    let held = provider.lock("lock").ttl(LONG).acquire().await?;
    let waiting = tokio::spawn(consumer.lock("lock").ttl(LONG).acquire());
    provider.put("key", "mirrored").await?;
    let mut watch = consumer.watch("unchanged", WatchOptions::new()).await?;
    watch.started().await?;
    eventually(async || at_standby.get("key").await?.context("not mirrored yet")).await?;
    // The standby falls behind: it never sees the newest token.
    mirror.kill()?;
    let mut newest_token = 0;
    for _ in 0..10 {
        let guard = provider.lock("other").acquire().await?;
        newest_token = guard.token();
        guard.unlock().await?;
    }

    for number in 0..3 {
        primary.member(number).kill();
    }
    leaving.deregister().await?;
    let update = InstanceUpdate {
        status: Some(InstanceStatus::Draining),
        ..InstanceUpdate::default()
    };
    draining.update(update).await?;
    for round in 0..5 {
        let id = format!("brief-{round}");
        let brief = register(&provider, &id).await?;
        until_up(&consumer, &[&STEADY, &[&id]]).await?;
        brief.deregister().await?;
    }
    let newcomer = client(&addresses, Some(&standby))?;
    newcomer.connected().await?;
    let _late = register(&newcomer, "late").await?;
    until_up(&newcomer, &[&STEADY[..2], &["late"]]).await?;
    ensure!(newcomer.list_services(None).await?.len() == 1);
    until_up(&consumer, &[&STEADY, &["late"]]).await?;
    required.send_modify(|ids| ids.push("late"));
    let backup = consumer.metrics().backup;
    ensure!(backup.services == 1 && !backup.promoted, "{backup:?}");
    ensure!(!held.is_lost() && !waiting.is_finished());

    standby.command("standby promote").await?;
    timeout(PATIENCE, held.lost()).await?;
    // The standby has the lock's lease, which lasts until the work ends.
    ensure!(at_standby.get(held.key()).await?.is_some());
    drop(held);
    let next = timeout(PATIENCE, waiting).await???;
    ensure!(next.token() > newest_token);
    let end = timeout(PATIENCE, watch.next()).await?.context("no error")?;
    ensure!(end.is_err_and(|error| error.code() == ErrorCode::OutOfRange));
    ensure!(newcomer.get("key").await?.is_some());

    primary.start_all()?;
    until_up(&at_primary, &[&STEADY, &["late"]]).await?;
    eventually(async || {
        ensure!(consumer.metrics().backup.services == 0, "not back yet");
        Ok(())
    })
    .await?;
    until_up(&consumer, &[&STEADY, &["late"]]).await?;
    drop(required);
    ensure!(picking.await?? > 0);

    // Neither the old clients nor a new one write to the old primary.
    for writer in [&provider, &consumer, &client(&addresses, Some(&standby))?] {
        let revision = writer.put("after", "promotion").await?.revision;
        ensure!(revision > next.token() && writer.metrics().backup.promoted);
    }
    ensure!(at_primary.get("after").await?.is_none() && !next.is_lost());

    provider.close().await;
    until_up(&at_primary, &[&["primary-only", "late"]]).await?;
    until_up(&at_standby, &[&["late"]]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_follow_a_promotion_unless_they_name_another_cluster() -> Result<()> {
    let (primary, standby, other) = (Server::start()?, Server::start()?, Server::start()?);
    let run = |line: &str| {
        let mut command = Command::new(binary()?);
        command.env("QUORATE_ENDPOINTS", primary.address());
        command.env("QUORATE_BACKUP_ENDPOINTS", standby.address());
        command.env("QUORATE_REQUEST_TIMEOUT", "60");
        let output = command.args(line.split(' ')).output()?;
        ensure!(output.status.success(), "{line}: {output:?}");
        anyhow::Ok(String::from_utf8(output.stdout)?.trim().to_owned())
    };
    run("put key old")?;
    let (from, to) = (primary.address(), standby.address());
    run(&format!("mirror --once --from {from} --to {to}"))?;
    standby.command("standby promote --yes").await?;
    run("put key new")?;
    run("lease grant 600")?;
    run(&format!("put key other --endpoints {}", other.address()))?;
    for (server, value, leases) in [
        (&primary, "old", 0),
        (&standby, "new", 1),
        (&other, "other", 0),
    ] {
        let found = client(server.address(), None)?.get("key").await?;
        ensure!(found.context("no key")?.value == value.as_bytes());
        let listed = server.command("lease list").await?;
        ensure!(listed.as_array().map(Vec::len) == Some(leases), "{listed}");
    }
    Ok(())
}
