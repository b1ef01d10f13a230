//! What the client does when servers misbehave: scripted servers in this process fail in ways a
//! real one cannot be made to at will.

mod balancer;
mod calls;
mod one_address;
mod places;
mod revisions;
mod streams;
mod stub;
mod week;
