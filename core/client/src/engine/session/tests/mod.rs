//! Every transition of the session, with the server played by hand.

mod bench;
mod closing;
mod following;
mod governing;
mod living;
mod model;
mod registering;
