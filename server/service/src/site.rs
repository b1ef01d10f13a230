//! The server that the service runs on: a member, or an edge node, which forwards all that needs a member.

use std::sync::Arc;

use quorate_registry::Registry;
use quorate_server_node::edge::Edge;
use quorate_server_node::host::Network;
use quorate_server_node::member::Member;
use quorate_server_node::member::traffic::Traffic;
use quorate_server_node::peers::PeerLinks;
use quorate_server_node::quotas::Quotas;
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::admin::Admin;
use crate::admission::Service;

pub(crate) enum Site {
    Member(Box<Admin>, Arc<PeerLinks>),
    Edge(Edge, Registry),
}

impl Service {
    /// Counts a call for `quorate doctor`. The route must have no secret. An edge node forwards such calls to a member.
    pub fn count_unserved(&self, api: &'static str, route: &str) {
        if let Ok(member) = self.site().member() {
            member.unserved_routes().count(api, route);
        }
    }
}

impl Site {
    pub(crate) fn admin(&self) -> Result<&Admin, Error> {
        match self {
            Self::Member(admin, _) => Ok(admin),
            Self::Edge(..) => Err(Error::new(
                ErrorCode::FailedPrecondition,
                "this is an edge node, and the operation needs a member; connect to one",
            )),
        }
    }

    pub(crate) fn member(&self) -> Result<&Member, Error> {
        self.admin().map(|admin| &admin.member)
    }

    pub(crate) fn registry(&self) -> &Registry {
        match self {
            Self::Member(admin, _) => &admin.registry,
            Self::Edge(_, registry) => registry,
        }
    }

    pub(crate) fn catalog(&self) -> Catalog {
        match self {
            Self::Member(admin, _) => admin.member.catalog(),
            Self::Edge(edge, _) => edge.catalog.borrow().clone(),
        }
    }

    pub(crate) fn catalog_changes(&self) -> watch::Receiver<Catalog> {
        match self {
            Self::Member(admin, _) => admin.member.store().catalog(),
            Self::Edge(edge, _) => edge.catalog.clone(),
        }
    }

    pub(crate) fn traffic(&self) -> &Traffic {
        match self {
            Self::Member(admin, _) => admin.member.traffic(),
            Self::Edge(edge, _) => &edge.traffic,
        }
    }

    pub(crate) fn quotas(&self) -> &Quotas {
        match self {
            Self::Member(admin, _) => admin.member.quotas(),
            Self::Edge(edge, _) => &edge.quotas,
        }
    }

    pub(crate) fn network(&self) -> Network {
        match self {
            Self::Member(admin, _) => Network::of_member(&admin.member),
            Self::Edge(edge, _) => edge.agent.network(&edge.status.borrow()),
        }
    }

    pub(crate) fn has_leader(&self) -> bool {
        match self {
            Self::Member(admin, _) => admin.member.has_leader(),
            Self::Edge(edge, _) => edge.status.borrow().has_leader,
        }
    }

    /// The largest request and the largest response.
    pub(crate) fn max_bytes(&self) -> (usize, usize) {
        match self {
            Self::Member(admin, _) => {
                let options = admin.member.options();
                (options.max_request_bytes, options.max_answer_bytes)
            }
            Self::Edge(edge, _) => {
                let status = edge.status.borrow();
                (
                    status.max_request_bytes as usize,
                    status.max_response_bytes as usize,
                )
            }
        }
    }

    pub(crate) fn stopping(&self) -> CancellationToken {
        match self {
            Self::Member(admin, _) => admin.member.stopping(),
            Self::Edge(edge, _) => edge.stopping.child_token(),
        }
    }
}
