//! The whole node, on a disk that can be held up, fail and crash.

mod crashes;
mod founding;
mod history;
mod limits;
mod snapshots;
mod storage_suite;
