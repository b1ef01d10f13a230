//! `quorate.v1.RegistryAdmin`: what operators decide, into the catalog.

use std::time::{SystemTime, UNIX_EPOCH};

use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_proto::v1::change_slots_request::Change;
use quorate_proto::v1::registry_admin_server::{RegistryAdmin, RegistryAdminServer};
use quorate_registry::{Registry, change_slots};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode};
use tonic::{Request, Response, Status};

use super::registry::refused;
use crate::member::Member;
use crate::member::catalog as documents;

/// How often a change is tried while others come first.
const ATTEMPTS: usize = 32;

struct AdminDoor {
    member: Member,
    registry: Registry,
    /// Changes made here wait for each other, rather than all fail but one.
    turn: tokio::sync::Mutex<()>,
}

/// The service.
pub(crate) fn service(
    member: Member,
    registry: Registry,
) -> RegistryAdminServer<impl RegistryAdmin> {
    RegistryAdminServer::new(AdminDoor {
        member,
        registry,
        turn: tokio::sync::Mutex::default(),
    })
}

impl AdminDoor {
    /// Makes a change of the newest catalog.
    async fn amend(
        &self,
        change: impl Fn(&Catalog) -> Result<Amendment, Error>,
    ) -> Result<(), Status> {
        let _turn = self.turn.lock().await;
        self.member.read_barrier().await?;
        for _ in 0..ATTEMPTS {
            let amendment = change(&self.member.catalog()).map_err(refused)?;
            if self.member.amend(amendment).await? {
                return Ok(());
            }
        }
        Err(refused(Error::new(
            ErrorCode::Unavailable,
            "other changes came first again and again",
        )))
    }

    fn placement(&self) -> v1::SlotsResponse {
        let known = self.member.node().status().members;
        let mut members = self.registry.members();
        for member in &mut members {
            let known = known.iter().find(|known| known.id == member.id);
            member.name = known
                .map(|known| known.member.name.clone())
                .unwrap_or_default();
        }
        v1::SlotsResponse {
            table: Some((*self.registry.table()).clone()),
            members,
        }
    }
}

#[tonic::async_trait]
impl RegistryAdmin for AdminDoor {
    async fn slots(
        &self,
        _: Request<v1::SlotsRequest>,
    ) -> Result<Response<v1::SlotsResponse>, Status> {
        Ok(Response::new(self.placement()))
    }

    async fn decide(
        &self,
        request: Request<v1::Decision>,
    ) -> Result<Response<v1::Decided>, Status> {
        let v1::Decision { what, signature } = request.into_inner();
        let what = what.ok_or_else(|| Status::invalid_argument("nothing is decided"))?;
        let signature = dated(signature);
        self.amend(|catalog| documents::decide(catalog, what.clone(), &signature))
            .await?;
        Ok(Response::new(v1::Decided {}))
    }

    async fn decisions(
        &self,
        _: Request<v1::DecisionsRequest>,
    ) -> Result<Response<v1::DecisionsResponse>, Status> {
        let catalog = self.member.catalog();
        Ok(Response::new(v1::DecisionsResponse {
            overrides: documents::overrides(&catalog),
            instances: documents::persistent_instances(&catalog),
            audit: documents::audit(&catalog),
        }))
    }

    async fn change_slots(
        &self,
        request: Request<v1::ChangeSlotsRequest>,
    ) -> Result<Response<v1::SlotsResponse>, Status> {
        let change = request
            .get_ref()
            .change
            .ok_or_else(|| Status::invalid_argument("no change is named"))?;
        let signature = dated(request.into_inner().signature);
        let action = match change {
            Change::Drain(id) => format!("drain member {id:x}"),
            Change::Fill(id) => format!("fill member {id:x}"),
            Change::Replicas(count) => format!("keep {count} replicas"),
        };
        self.amend(|catalog| {
            let table =
                documents::slot_table(catalog).unwrap_or_else(|| (*self.registry.table()).clone());
            let amendment = documents::set_slot_table(catalog, &change_slots(table, change)?);
            documents::audited(catalog, amendment, action.clone(), &signature)
        })
        .await?;
        self.registry
            .adopt(documents::slot_table(&self.member.catalog()).unwrap_or_default());
        Ok(Response::new(self.placement()))
    }
}

fn dated(signature: Option<v1::Signature>) -> v1::Signature {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    v1::Signature {
        at_ms: now.as_millis() as u64,
        ..signature.unwrap_or_default()
    }
}
