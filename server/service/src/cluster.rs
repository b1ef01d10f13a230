//! `etcdserverpb.Cluster`: lists the members, and changes the membership at run time.
//!
//! As in etcd, with one difference: a member that is added to vote is a learner until it has caught up, and then gets
//! its vote by itself. So it never counts for a majority that it can't help to make. etcd's clients expect a voter, so
//! it is listed as one in the response to MemberAdd, and under `quorate etcd` in every list.

use quorate_proto::etcdserverpb::{
    self as pb, MemberAddRequest, MemberAddResponse, MemberListRequest, MemberListResponse,
    MemberPromoteRequest, MemberPromoteResponse, MemberRemoveRequest, MemberRemoveResponse,
    MemberUpdateRequest, MemberUpdateResponse,
};
use quorate_raft::{Member as NodeMember, MemberChange, Suffrage};
use quorate_server_base::service_error::{ServiceError, refused};
use quorate_server_config::PeerUrl;
use quorate_server_data_dir::random_id;
use quorate_server_node::member::Member;
use quorate_store::EtcdError;

use super::{Caller, Service};

fn members(member: &Member, caller: &Caller) -> Vec<pb::Member> {
    let lists_future_voters =
        member.options().etcd.lists_future_voters && !caller.wants_exact_roles;
    let members = member.node().status().members.into_iter();
    let members = members.map(|known| pb::Member {
        id: known.id,
        name: known.member.name,
        peer_ur_ls: known.member.peer_urls,
        client_ur_ls: known.member.client_urls,
        is_learner: known.is_learner
            && !(lists_future_voters && known.member.suffrage == Suffrage::OnceInSync),
    });
    members.collect()
}

/// The header of a membership response, which has no revision, as in etcd.
fn header(member: &Member) -> Option<pb::ResponseHeader> {
    Some(member.header_at(0))
}

/// Normalizes peer URLs to etcd's stored form: with a scheme, without a path, and sorted.
fn peer_urls(given: Vec<String>) -> Result<Vec<String>, ServiceError> {
    let urls = given.iter().map(|url| match url.parse::<PeerUrl>() {
        Ok(parsed)
            if url.contains("://") && url.starts_with("http")
                || quorate_server_base::address::is_unix(url) =>
        {
            Ok(parsed.to_string())
        }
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

impl Service {
    /// The new entry of the member list.
    pub fn added(response: MemberAddResponse) -> quorate_proto::etcdserverpb::Member {
        response.member.unwrap_or_default()
    }

    /// Makes and audits a change that the caller was admitted to.
    pub(super) async fn change_members(
        &self,
        caller: &Caller,
        member: &Member,
        change: MemberChange,
    ) -> Result<(), ServiceError> {
        let action = match &change {
            MemberChange::Add { id, member } => {
                format!("add member {id:x} at {}", member.peer_urls.join(","))
            }
            MemberChange::Move { id, peer_urls } => {
                format!("move member {id:x} to {}", peer_urls.join(","))
            }
            MemberChange::Remove { id } => format!("remove member {id:x}"),
            MemberChange::Promote { id } => format!("promote member {id:x}"),
            MemberChange::Lead { id } => format!("transfer leadership to member {id:x}"),
        };
        let changing = member.change_members(change);
        self.audited_if_enabled(caller, action, changing).await
    }

    pub async fn member_list(
        &self,
        caller: &Caller,
        request: MemberListRequest,
    ) -> Result<MemberListResponse, ServiceError> {
        let (member, _) = self.admit_user(caller).await?;
        if request.linearizable {
            member.read_barrier().await?;
            member.until_published().await;
        }
        Ok(MemberListResponse {
            header: header(member),
            members: members(member, caller),
        })
    }

    pub async fn member_add(
        &self,
        caller: &Caller,
        request: MemberAddRequest,
    ) -> Result<MemberAddResponse, ServiceError> {
        let member = self.admit_member_change(caller).await?;
        let id = random_id().0;
        let peer_urls = peer_urls(request.peer_ur_ls)?;
        member.until_published().await;
        // Concurrent requests must see each other's learners.
        let _turn = self.maintenance().adding_member.lock().await;
        member
            .check_addition(&peer_urls, request.is_learner)
            .map_err(refused)?;
        let added = NodeMember {
            peer_urls,
            suffrage: if request.is_learner {
                Suffrage::OnPromotion
            } else {
                Suffrage::OnceInSync
            },
            ..NodeMember::default()
        };
        let change = MemberChange::Add { id, member: added };
        self.change_members(caller, member, change).await?;
        let mut members = members(member, caller);
        let added = members
            .iter_mut()
            .find(|member| member.id == id)
            .map(|added| {
                added.is_learner = request.is_learner;
                added.clone()
            });
        Ok(MemberAddResponse {
            header: header(member),
            member: added,
            members,
        })
    }

    pub async fn member_remove(
        &self,
        caller: &Caller,
        request: MemberRemoveRequest,
    ) -> Result<MemberRemoveResponse, ServiceError> {
        let member = self.admit_member_change(caller).await?;
        let id = request.id;
        member.until_published().await;
        member.check_removal(id).map_err(refused)?;
        let change = MemberChange::Remove { id };
        self.change_members(caller, member, change).await?;
        member.withdraw_alarms(id).await;
        Ok(MemberRemoveResponse {
            header: header(member),
            members: members(member, caller),
        })
    }

    pub async fn member_update(
        &self,
        caller: &Caller,
        request: MemberUpdateRequest,
    ) -> Result<MemberUpdateResponse, ServiceError> {
        let member = self.admit_member_change(caller).await?;
        let change = MemberChange::Move {
            id: request.id,
            peer_urls: peer_urls(request.peer_ur_ls)?,
        };
        self.change_members(caller, member, change).await?;
        Ok(MemberUpdateResponse {
            header: header(member),
            members: members(member, caller),
        })
    }

    pub async fn member_promote(
        &self,
        caller: &Caller,
        request: MemberPromoteRequest,
    ) -> Result<MemberPromoteResponse, ServiceError> {
        let member = self.admit_member_change(caller).await?;
        let id = request.id;
        member.until_published().await;
        let change = MemberChange::Promote { id };
        self.change_members(caller, member, change).await?;
        Ok(MemberPromoteResponse {
            header: header(member),
            members: members(member, caller),
        })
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
