//! The record by which edge nodes and other regions recognize a cluster's successor, and find its standbys.

use quorate_proto::log::Amendment;
use quorate_proto::v1::{ClusterIdentity, Installation, StandbyCluster};
use quorate_server_base::address;
use quorate_store::kinds::INSTALLATION;
use quorate_types::{Error, ErrorCode};

use crate::catalog::{document, putting, read};
use crate::{Catalog, handover};

/// Empty. A restore and a forced new cluster drop it, even if the cluster keeps its id.
const EPOCH_MARK: &str = "cluster/epoch";
const MAX_STANDBYS: usize = 8;
/// Maximum number of addresses recorded for one standby.
const MAX_ADDRESSES: usize = 16;
const MAX_ADDRESS_BYTES: usize = 300;

/// `None` until the first leader has stored it. A standby has that of its source.
pub fn of(catalog: &Catalog) -> Option<Installation> {
    let mirrored = handover::pending(catalog).and_then(|handover| handover.installation);
    mirrored.or_else(|| own(catalog))
}

pub(crate) fn own(catalog: &Catalog) -> Option<Installation> {
    read(catalog, INSTALLATION)
}

/// The identity that the cluster shows to others. Its epoch is 0 unless it is a primary.
pub fn identity(catalog: &Catalog, cluster_id: u64) -> ClusterIdentity {
    let record = of(catalog).unwrap_or_default();
    let is_primary = !catalog.is_standby() && !is_outdated(catalog);
    ClusterIdentity {
        cluster_id,
        installation_id: record.id,
        epoch: if is_primary { record.epoch } else { 0 },
    }
}

/// The standbys that were announced to this cluster.
pub fn standbys(catalog: &Catalog) -> Vec<StandbyCluster> {
    own(catalog).unwrap_or_default().standbys
}

pub fn standby_addresses(catalog: &Catalog) -> Vec<String> {
    standbys(catalog)
        .into_iter()
        .flat_map(|one| one.addresses)
        .collect()
}

/// Whether the record is missing, or older than this cluster's time as the primary.
pub fn is_outdated(catalog: &Catalog) -> bool {
    own(catalog).is_none_or(|record| {
        !catalog.is_standby()
            && (catalog.get(EPOCH_MARK).is_none()
                || record.epoch < catalog.standby().since_ms
                || handover::is_stored(catalog))
    })
}

/// Begins this cluster's epoch, and applies a promoted standby's handover. `new_id` is for a new installation.
pub fn begin_epoch(catalog: &Catalog, cluster_id: u64, new_id: u64, now_ms: u64) -> Amendment {
    let mut record = of(catalog).unwrap_or(Installation {
        id: new_id,
        ..Installation::default()
    });
    record.cluster_id = cluster_id;
    record.epoch = record
        .epoch
        .saturating_add(1)
        .max(now_ms)
        .max(catalog.standby().since_ms);
    record.standbys.retain(|one| one.cluster_id != cluster_id);
    let mut amendment = handover::apply(catalog);
    amendment.put.push(document(EPOCH_MARK.to_owned(), &()));
    amendment
        .put
        .push(document(INSTALLATION.to_owned(), &record));
    amendment
}

/// The client URLs of a standby that other hosts can use; loopback ones only if it has no others.
pub fn usable_addresses(mut urls: Vec<String>) -> Vec<String> {
    urls.retain(|url| {
        url.len() <= MAX_ADDRESS_BYTES
            && !address::is_unix(url)
            && address::defect(url, false).is_none()
    });
    if urls.iter().any(|url| !address::is_local(url)) {
        urls.retain(|url| !address::is_local(url));
    }
    urls.truncate(MAX_ADDRESSES);
    urls
}

/// Records a standby, in place of an earlier one at the same addresses; `None` if nothing changes.
///
/// # Errors
/// `InvalidArgument`, or `ResourceExhausted`.
pub fn announce(catalog: &Catalog, new: &StandbyCluster) -> Result<Option<Amendment>, Error> {
    if new.cluster_id == 0
        || ![0, 32].contains(&new.ca_pin.len())
        || usable_addresses(new.addresses.clone()) != new.addresses
    {
        let why = "invalid standby; send the announcement from its StandbyStatus";
        return Err(Error::new(ErrorCode::InvalidArgument, why));
    }
    let mut all = standbys(catalog);
    if all.contains(new) {
        return Ok(None);
    }
    // Standbys on different hosts can have the same loopback address.
    let is_taken = |url: &String| !address::is_local(url) && new.addresses.contains(url);
    all.retain(|old| old.cluster_id != new.cluster_id && !old.addresses.iter().any(is_taken));
    if all.len() >= MAX_STANDBYS {
        let why = format!(
            "standby limit reached ({MAX_STANDBYS}); remove one with 'quorate standby forget'"
        );
        return Err(Error::new(ErrorCode::ResourceExhausted, why));
    }
    all.push(new.clone());
    Ok(Some(set_standbys(catalog, all)))
}

/// # Errors
/// `NotFound`.
pub fn forget(catalog: &Catalog, cluster_id: u64) -> Result<Amendment, Error> {
    let mut all = standbys(catalog);
    let Some(index) = all.iter().position(|one| one.cluster_id == cluster_id) else {
        let why = "no standby has this ID; 'quorate standby list' on the primary shows them";
        return Err(Error::new(ErrorCode::NotFound, why));
    };
    all.remove(index);
    Ok(set_standbys(catalog, all))
}

fn set_standbys(catalog: &Catalog, standbys: Vec<StandbyCluster>) -> Amendment {
    let record = own(catalog).map(|old| Installation { standbys, ..old });
    let stored = record.map(|record| document(INSTALLATION.to_owned(), &record));
    putting(catalog, stored)
}
