//! Opening what is stored: the state, then the log on top of it.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_raft::{
    ConsensusThread, Directory, DiskTimer, Member as NodeMember, Node, NodeConfig, Peers, RaftFault,
};
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_data_dir::{DataDir, Origin};
use quorate_server_node::member::MemberOptions;
use quorate_store::{Store, StoreFault, StoreOptions};
use quorate_types::ErrorCode;

use crate::bootstrap;

/// Maximum number of non-voters. Each member has a connection to and from each of the others.
pub(crate) const MAX_NON_VOTERS: usize = 128;
const PRESENCE_INTERVAL: Duration = Duration::from_secs(1);

/// Recovers, or founds, what a data directory holds. Blocks for as long as that takes.
///
/// # Errors
/// When it cannot be read or written, or is damaged.
pub(super) fn open(
    data_dir: &DataDir,
    options: &MemberOptions,
    peers: Arc<dyn Peers>,
    thread: ConsensusThread,
) -> Result<(Store, Node), Failure> {
    let (path, directory) = (data_dir.path(), data_dir.store());
    let io_failure = |error| failure(path, ErrorCode::Io, &error);
    data_dir.create_private_parts().map_err(io_failure)?;
    let store_options = StoreOptions {
        max_txn_ops: options.max_txn_ops,
        most_answer_bytes: options.max_answer_bytes,
        lease_extension: 2 * options.timing.election,
        ..StoreOptions::default()
    };
    let disk = Directory::open(&directory).map_err(io_failure)?;
    let store_timer = DiskTimer::default();
    let store = Store::open_on(store_timer.attach(Arc::new(disk)), store_options)
        .map_err(|fault| store_failure(path, &fault))?;
    if store.durable_applied().index == 0 {
        data_dir.require_log()?;
    }
    let member = NodeMember {
        name: options.name.clone(),
        peer_urls: options.peer_urls.clone(),
        client_urls: options.client_urls.clone(),
        suffrage: options.suffrage,
    };
    let mut config = NodeConfig::new(
        options.cluster_id,
        options.member_id,
        member,
        data_dir.wal(),
    );
    config.founding = bootstrap::founding(data_dir.identity());
    config.timing = options.timing.clone();
    config.store_timer = store_timer;
    config.lease_reads = options.lease_reads;
    config.limits.learners = MAX_NON_VOTERS.max(options.etcd.max_learners.unwrap_or(0));
    config.promotes = options.auto_promote;
    if let Some(bytes) = test_segment_bytes(options.max_request_bytes) {
        config.wal.segment_bytes = bytes.min(config.wal.segment_bytes);
    }
    if let Some(lost) = data_dir.identity().lost() {
        quorate_raft::rebuild_alone(&config, lost, &store)
            .map_err(|fault| node_failure(path, &fault))?;
        data_dir.settle()?;
    }
    let node = Node::start(config, store.clone(), peers, thread)
        .map_err(|fault| node_failure(path, &fault))?;
    data_dir.mark_started()?;
    Ok((store, node))
}

/// Returns when the directory is deleted or replaced. Open files would go on accepting writes that no restart finds.
pub(super) async fn until_lost(data_dir: &Arc<DataDir>) -> Failure {
    loop {
        tokio::time::sleep(PRESENCE_INTERVAL).await;
        let data_dir = Arc::clone(data_dir);
        if let Ok(Err(failure)) =
            tokio::task::spawn_blocking(move || data_dir.require_present()).await
        {
            return failure;
        }
    }
}

/// The size of log segments that a test asks for, raised so that the largest entry fits. A start writes a whole segment
/// of zeros, on the disk that other tests' servers wait for.
fn test_segment_bytes(max_request_bytes: usize) -> Option<u32> {
    let wanted: usize = std::env::var("QUORATE_TEST_LOG_SEGMENT_BYTES")
        .ok()?
        .parse()
        .ok()?;
    let bytes = wanted.max(max_request_bytes + (2 << 20));
    u32::try_from(bytes.checked_next_multiple_of(4096)?).ok()
}

/// The members as of the store's last checkpoint, or the initial ones if there is none. Changes no data.
///
/// # Errors
/// When the store cannot be read.
pub(super) fn recorded_members(data_dir: &DataDir) -> Result<BTreeMap<u64, NodeMember>, Failure> {
    let mut known = BTreeMap::new();
    if data_dir.store().exists() {
        let mark = Store::durable_mark_in(&data_dir.store())
            .map_err(|fault| store_failure(data_dir.path(), &fault))?;
        known = quorate_raft::members_in(&mark)
            .map_err(|fault| node_failure(data_dir.path(), &fault))?;
    }
    Ok(match data_dir.identity().origin() {
        Origin::Together(founders) if known.is_empty() => founders,
        _ => known,
    })
}

fn store_failure(path: &Path, fault: &StoreFault) -> Failure {
    let failure = failure(path, fault.error_code(), fault);
    damage_if(matches!(fault, StoreFault::Foreign { .. }), failure)
}

fn node_failure(path: &Path, fault: &RaftFault) -> Failure {
    damage_if(
        fault.is_unrecognized_file(),
        failure(path, fault.code(), fault),
    )
}

fn damage_if(is_damage: bool, failure: Failure) -> Failure {
    if is_damage {
        failure.caused_by_damage()
    } else {
        failure
    }
}

/// What went wrong with stored data, where it is, and what to do.
pub(super) fn failure(path: &Path, code: ErrorCode, what: &dyn std::fmt::Display) -> Failure {
    let exit = match code {
        ErrorCode::Io | ErrorCode::Corrupt => Exit::Storage,
        ErrorCode::FailedPrecondition => Exit::DataDirectory,
        _ => Exit::Failed,
    };
    let message = format!(
        "data directory {}: {what}; {}",
        path.display(),
        code.next_step()
    );
    damage_if(code == ErrorCode::Corrupt, Failure::new(exit, message))
}
