//! `quorate.v1.RegistryAdmin`: what operators decide, into the catalog.

use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_proto::v1::registry_admin_server::{RegistryAdmin, RegistryAdminServer};
use quorate_registry::{Registry, change_slots};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode};
use tonic::{Request, Response, Status};

use super::member::Member;
use super::registry::refused;
use crate::documents;

/// How often a change is tried while others come first.
const ATTEMPTS: usize = 32;

struct AdminDoor {
    member: Member,
    registry: Registry,
    /// Changes made here wait for each other, rather than all fail but one.
    turn: tokio::sync::Mutex<()>,
}

/// The service.
pub(super) fn service(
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

    async fn change_slots(
        &self,
        request: Request<v1::ChangeSlotsRequest>,
    ) -> Result<Response<v1::SlotsResponse>, Status> {
        let change = request
            .get_ref()
            .change
            .ok_or_else(|| Status::invalid_argument("no change is named"))?;
        self.amend(|catalog| {
            let table =
                documents::slot_table(catalog).unwrap_or_else(|| (*self.registry.table()).clone());
            Ok(documents::set_slot_table(
                catalog,
                &change_slots(table, change)?,
            ))
        })
        .await?;
        self.registry
            .adopt(documents::slot_table(&self.member.catalog()).unwrap_or_default());
        Ok(Response::new(self.placement()))
    }
}
