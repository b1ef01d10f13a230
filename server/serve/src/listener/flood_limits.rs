//! Settings that keep h2's flood protection from closing the connections of healthy clients.
//!
//! h2 decodes everything that the socket has before it hands out any of it. After a short pause of either side, its
//! default limits take an ordinary backlog for an attack.

/// Flow control window of one request stream on the client port, in bytes.
pub(super) const STREAM_WINDOW: u32 = 1 << 20;

/// h2 charges each unread DATA frame up to 256 bytes, and closes the connection when the charges pass half the
/// connection window. The smallest gRPC message has 5 bytes, so with this ratio a stream runs into flow control first.
/// A stream that the server does not read also leaves room for the others.
pub(super) const CONNECTION_WINDOW: u32 = 128 * STREAM_WINDOW;

/// Streams that the client has cancelled before the server saw them; h2's default is 20. They are released whenever the
/// connection's task yields, which tokio forces after 128 reads, and those hold fewer streams than this.
pub(super) const MAX_PENDING_RESETS: usize = 1 << 18;

/// Streams that h2 itself resets in the life of a connection; the default is 1,024. Healthy clients cause some: a request
/// body that arrives after an early response, or a stream over the concurrency limit. It stays finite because it is the
/// only bound on the resets that queue up for a client that does not read.
pub(super) const MAX_ERROR_RESETS: usize = 1 << 18;
