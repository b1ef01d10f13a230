//! Asks a server which cluster it belongs to. That needs no login.

use quorate_proto::v1::edges_client::EdgesClient;
use quorate_proto::v1::{ClusterIdentity, DescribeClusterRequest};
use quorate_tls::Connector;
use tonic::Status;
use tonic::transport::Channel;

use crate::authority::pinned::{self, Successors};
use crate::dial::{Outgoing, dial, dial_with};

/// `None` without a response. A server that lacks the pinned CA has the default identity, which is unrelated to all.
pub async fn query(url: &str, tls: &Outgoing, pin: Option<&[u8]>) -> Option<ClusterIdentity> {
    let channel = match pin {
        Some(pin) => {
            let pinned = pinned::connector(Connector::default(), url, pin, Successors::Trusted);
            let Some(connector) = pinned.await.ok()? else {
                return Some(ClusterIdentity::default());
            };
            dial(url, Some(&connector), |endpoint| endpoint)
                .await
                .ok()?
        }
        None => dial_with(url, Some(tls), |endpoint| endpoint).await.ok()?,
    };
    describe(channel).await.ok()
}

pub async fn describe(member: Channel) -> Result<ClusterIdentity, Status> {
    let mut client = EdgesClient::new(member);
    Ok(client
        .describe_cluster(DescribeClusterRequest {})
        .await?
        .into_inner())
}
