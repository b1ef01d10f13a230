//! One server's protocols and lifecycle. The tests are one binary, because each binary costs a link and its own copy of
//! the same generics.

mod connections;
mod drop_in;
mod etcd;
mod history;
mod http;
mod lifecycle;
mod limits;
mod maintenance;
mod probes;
