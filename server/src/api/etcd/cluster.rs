//! `etcdserverpb.Cluster`: who the members are, and changing that while they run.
//!
//! As etcd 3.6, with one difference: a member that is added to vote is a learner until it has caught up, and then gets
//! its vote by itself. So it never counts for a majority that it can't help to make.

use quorate_proto::etcdserverpb::cluster_server::{Cluster, ClusterServer};
use quorate_proto::etcdserverpb::{
    self as pb, MemberAddRequest, MemberAddResponse, MemberListRequest, MemberListResponse,
    MemberPromoteRequest, MemberPromoteResponse, MemberRemoveRequest, MemberRemoveResponse,
    MemberUpdateRequest, MemberUpdateResponse,
};
use quorate_raft::{Member as NodeMember, MemberChange, Suffrage};
use quorate_store::EtcdError;
use tonic::{Request, Response, Status};

use crate::config::PeerUrl;
use crate::data_dir::random_id;
use crate::member::Member;
use crate::member::error::refused;

struct ClusterDoor {
    member: Member,
}

/// The service.
pub(crate) fn service(member: Member) -> ClusterServer<impl Cluster> {
    ClusterServer::new(ClusterDoor { member })
}

impl ClusterDoor {
    fn members(&self) -> Vec<pb::Member> {
        let members = self.member.node().status().members.into_iter();
        let members = members.map(|known| pb::Member {
            id: known.id,
            name: known.member.name,
            peer_ur_ls: known.member.peer_urls,
            client_ur_ls: known.member.client_urls,
            is_learner: known.is_learner,
        });
        members.collect()
    }

    /// As etcd's: these answers are about no revision.
    fn header(&self) -> Option<pb::ResponseHeader> {
        Some(self.member.header_at(0))
    }
}

/// Addresses as they are kept. etcd has them with a scheme, without a path, and sorted.
fn peer_urls(given: Vec<String>) -> Result<Vec<String>, Status> {
    let urls = given.iter().map(|url| match url.parse::<PeerUrl>() {
        Ok(parsed) if url.starts_with("http://") => Ok(parsed.to_string()),
        _ => Err(refused(EtcdError::BadMemberUrls)),
    });
    let mut urls = urls.collect::<Result<Vec<_>, _>>()?;
    urls.sort();
    urls.dedup();
    if urls.is_empty() {
        return Err(refused(EtcdError::BadMemberUrls));
    }
    Ok(urls)
}

#[tonic::async_trait]
impl Cluster for ClusterDoor {
    async fn member_list(
        &self,
        request: Request<MemberListRequest>,
    ) -> Result<Response<MemberListResponse>, Status> {
        if request.into_inner().linearizable {
            self.member.read_barrier().await?;
        }
        Ok(Response::new(MemberListResponse {
            header: self.header(),
            members: self.members(),
        }))
    }

    async fn member_add(
        &self,
        request: Request<MemberAddRequest>,
    ) -> Result<Response<MemberAddResponse>, Status> {
        let request = request.into_inner();
        let id = random_id().0;
        let member = NodeMember {
            peer_urls: peer_urls(request.peer_ur_ls)?,
            suffrage: if request.is_learner {
                Suffrage::OnPromotion
            } else {
                Suffrage::OnceInSync
            },
            ..NodeMember::default()
        };
        let change = MemberChange::Add { id, member };
        self.member.change_members(change).await?;
        let members = self.members();
        Ok(Response::new(MemberAddResponse {
            header: self.header(),
            member: members.iter().find(|member| member.id == id).cloned(),
            members,
        }))
    }

    async fn member_remove(
        &self,
        request: Request<MemberRemoveRequest>,
    ) -> Result<Response<MemberRemoveResponse>, Status> {
        let id = request.into_inner().id;
        let change = MemberChange::Remove { id };
        self.member.change_members(change).await?;
        self.member.withdraw_alarms(id).await;
        Ok(Response::new(MemberRemoveResponse {
            header: self.header(),
            members: self.members(),
        }))
    }

    async fn member_update(
        &self,
        request: Request<MemberUpdateRequest>,
    ) -> Result<Response<MemberUpdateResponse>, Status> {
        let request = request.into_inner();
        let change = MemberChange::Move {
            id: request.id,
            peer_urls: peer_urls(request.peer_ur_ls)?,
        };
        self.member.change_members(change).await?;
        Ok(Response::new(MemberUpdateResponse {
            header: self.header(),
            members: self.members(),
        }))
    }

    async fn member_promote(
        &self,
        request: Request<MemberPromoteRequest>,
    ) -> Result<Response<MemberPromoteResponse>, Status> {
        let id = request.into_inner().id;
        let change = MemberChange::Promote { id };
        self.member.change_members(change).await?;
        Ok(Response::new(MemberPromoteResponse {
            header: self.header(),
            members: self.members(),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_checked_and_sorted() {
        let read = |urls: &[&str]| peer_urls(urls.iter().map(ToString::to_string).collect());
        let sorted = read(&["http://b:2", "http://a:1/", "http://b:2"]).unwrap();
        assert_eq!(sorted, ["http://a:1", "http://b:2"]);
        for bad in [&["a:1"][..], &["http://a"], &["ftp://a:1"], &[]] {
            let refused = read(bad).unwrap_err();
            assert_eq!(
                refused.message(),
                "etcdserver: given member URLs are invalid"
            );
        }
    }
}
