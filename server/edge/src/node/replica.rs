//! An edge node's copy of the cluster's state: the catalog, the users, and the list of members.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use quorate_proto::v1::{MirrorCatalogResponse, RegistryDetour, UpstreamStatus};
use quorate_registry::Registry;
use quorate_server_base::authority::records::Revocations;
use quorate_server_catalog::catalog;
use quorate_server_node::auth::Auth;
use quorate_server_node::tasks::slot_placement;
use quorate_store::{AuthFeed, Catalog};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::dialer::Known;
use super::link::Link;

pub(super) struct Replica {
    pub(super) id: u64,
    pub(super) link: Arc<Link>,
    pub(super) registry: Registry,
    pub(super) auth: Auth,
    pub(super) feed: AuthFeed,
    pub(super) catalog: watch::Sender<Catalog>,
    pub(super) status: watch::Sender<UpstreamStatus>,
    /// The version of the cluster's catalog that was copied. The local copy numbers its versions
    /// separately.
    pub(super) catalog_version: u64,
    /// The pages of a change that has not arrived in full.
    pub(super) pending: BTreeMap<String, Option<Vec<u8>>>,
    /// Each member's last state and replicator task, by member id.
    pub(super) members: HashMap<u64, (u64, AbortOnDropHandle<()>)>,
}

impl Replica {
    pub(super) fn known(&self) -> Known {
        Known {
            status: self.status.borrow().clone(),
            catalog_version: self.catalog_version,
        }
    }

    /// Takes the first status of a stream.
    pub(super) fn connected(&mut self, status: UpstreamStatus) {
        self.pending.clear();
        self.update(status);
        self.members
            .keys()
            .for_each(|member| self.registry.recheck(*member));
    }

    pub(super) fn update(&mut self, status: UpstreamStatus) {
        self.members
            .retain(|id, _| status.members.iter().any(|one| one.id == *id));
        for member in &status.members {
            let (state, _) = self.members.entry(member.id).or_insert_with(|| {
                let (link, from, to) = (Arc::clone(&self.link), self.id, member.id);
                let send = move |request| {
                    let connection = link.connection();
                    let detour = RegistryDetour {
                        from,
                        to,
                        request: Some(request),
                        ..RegistryDetour::default()
                    };
                    async move { connection?.outbox.call_registry(detour).await }
                };
                let replicating = crate::replicate(self.registry.replicator(to), send);
                (
                    member.state,
                    AbortOnDropHandle::new(tokio::spawn(replicating)),
                )
            });
            if std::mem::replace(state, member.state) != member.state {
                self.registry.recheck(member.id);
            }
        }
        self.status.send_replace(status);
    }

    /// Applies a change once its last page has arrived.
    ///
    /// # Errors
    /// The name of a document that cannot be read.
    pub(super) fn add_page(&mut self, page: MirrorCatalogResponse) -> Result<(), String> {
        self.pending.extend(
            page.documents
                .into_iter()
                .map(|one| (one.name, one.content)),
        );
        if page.more {
            return Ok(());
        }
        let (before, mut changes) = (
            self.catalog.borrow().clone(),
            std::mem::take(&mut self.pending),
        );
        if page.is_listing {
            for (name, _) in before.under("") {
                changes.entry(name.to_owned()).or_default();
            }
        }
        changes.retain(|name, content| before.get(name) != content.as_deref());
        let revokes = changes.keys().any(|name| name.starts_with("revoked/"));
        let logs_out = changes
            .keys()
            .any(|name| name.starts_with(quorate_store::kinds::LOGOUTS));
        let mut now = before.clone();
        now.copy(changes)?;
        if logs_out {
            self.auth.apply_logouts(&now);
        }
        self.catalog_version = page.version;
        if revokes {
            self.auth.revoke(Revocations::of(&now));
        }
        self.feed.publish(now.auth());
        if !Arc::ptr_eq(before.auth(), now.auth()) {
            self.link
                .tickets
                .lock()
                .retain(|user, _| now.auth().user(user).is_some());
        }
        if catalog::slots_or_overrides_changed(&before, &now) {
            slot_placement::hand_over(Some(&before), &now, &self.registry);
        }
        self.catalog.send_replace(now);
        self.auth.set_has_copy();
        Ok(())
    }
}
