//! An SDK client with one address, while the servers behind it are cut off, compacted, restored or replaced.

use anyhow::{Context, Result, ensure};
use futures::StreamExt;
use quorate::kv::RangeOptions;
use quorate::watch::WatchOptions;
use quorate::{Client, ErrorCode, Registration};
use quorate_proto::etcdserverpb::watch_client::WatchClient;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{WatchCreateRequest, WatchRequest};
use quorate_tests::accidents::wipe;
use quorate_tests::cluster::{Cluster, PATIENCE, connect, eventually};
use quorate_tests::server::Server;
use tokio::time::timeout;

use super::balancer::balancer;
use super::recovery::{restore, save};

fn client(address: &str) -> Result<Client> {
    let builder = Client::builder().endpoints([address]);
    Ok(builder.request_timeout(PATIENCE).build()?)
}

async fn balanced_client(first: &Server, later: &Server) -> Result<Client> {
    let address = balancer(first.address().parse()?, later.address().parse()?).await;
    client(&address.to_string())
}

#[tokio::test]
async fn no_call_fails_at_a_proxys_body_limit() -> Result<()> {
    let server = Server::start()?;
    let client = balanced_client(&server, &server).await?;
    let writers = (0..32).map(async |writer| {
        for _ in 0..16 {
            client.put(format!("k{writer}"), vec![0; 8000]).await?;
        }
        anyhow::Ok(())
    });
    futures::future::try_join_all(writers).await?;
    let written = client.range(RangeOptions::prefix("k")).await?.kvs;
    ensure!(written.len() == 32 && written.iter().all(|kv| kv.version == 16));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_provider_behind_a_balancer_leaves_a_member_that_is_cut_off() -> Result<()> {
    let (mut cluster, other) = (Cluster::start(2)?, Server::start()?);
    cluster.leader().await?;
    let provider = balanced_client(&cluster.members()[0], &other).await?;
    let _registered = provider
        .register(Registration::new("shop", "10.0.0.1:80"))
        .await?;
    cluster.member(1).kill();
    let consumer = client(other.address())?;
    eventually(async || {
        ensure!(consumer.discover("shop").await?.instances.len() == 1);
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watches_end_and_observers_resync_when_the_data_goes_back() -> Result<()> {
    // A restore changes the cluster id. An emptied directory keeps it.
    for restores in [true, false] {
        let mut server = Server::start()?;
        let (old, file) = (client(server.address())?, tempfile::NamedTempFile::new()?);
        save(&server, file.path())?;
        for _ in 0..20 {
            old.put("other", "v").await?;
        }
        let mut watch = old.watch("k", WatchOptions::new()).await?;
        let mut leaders = old.election("chair").observe();
        let _earlier = old.election("chair").campaign("earlier").await?;
        ensure!(leaders.next().await.context("ended")??.value == "earlier");

        if restores {
            restore(&mut server, file.path(), &[])?;
        } else {
            wipe(&mut server)?;
        }
        server.restart()?;
        let ended = timeout(PATIENCE, watch.next()).await?.context("no error")?;
        ensure!(ended.is_err_and(|error| error.code() == ErrorCode::OutOfRange));
        let _later = old.election("chair").campaign("later").await?;
        let leader = timeout(PATIENCE, leaders.next())
            .await?
            .context("ended")??;
        ensure!(leader.value == "later");
        let mut watch = old.watch("k", WatchOptions::new()).await?;
        let revision = old.put("k", "v").await?.revision;
        ensure!(
            timeout(PATIENCE, watch.next())
                .await?
                .context("ended")??
                .revision
                == revision
        );
    }
    Ok(())
}

#[tokio::test]
async fn an_idle_watcher_of_the_sdk_is_moved_past_each_compaction() -> Result<()> {
    let cluster = Cluster::start(2)?;
    cluster.leader().await?;
    let server = &cluster.members()[0];
    let create = WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(WatchCreateRequest {
            key: "idle".into(),
            progress_notify: true,
            ..WatchCreateRequest::default()
        })),
    };
    let mut request = tonic::Request::new(futures::stream::iter([create]));
    let metadata = request.metadata_mut();
    metadata.insert("quorate-progress", "compaction".parse()?);
    let mut watches = WatchClient::new(connect(server).await?);
    let mut responses = watches.watch(request).await?.into_inner();
    ensure!(responses.message().await?.context("ended")?.created);
    for member in cluster.members() {
        let client = client(member.address())?;
        let revision = client.put("other", "v").await?.revision;
        client.compact(revision).await?;
        let mut reached = 0;
        while reached < revision {
            let progress = timeout(PATIENCE, responses.message()).await??;
            reached = progress
                .and_then(|progress| progress.header)
                .context("ended")?
                .revision;
        }
    }
    Ok(())
}
