//! A shared pointer for the server's large handles, which hides their fields from the compiler.
//!
//! To prove that a future is `Send`, rustc visits every type that the future can reach, several times for each handler.
//! Through an `Arc` of the member, that is most of the server. A trait object ends the walk, and its destructor is
//! compiled in one crate only.

use std::borrow::Borrow;
use std::ops::Deref;
use std::sync::Arc;

/// An `Arc<T>` at the cost of one indirect call for each access.
pub struct Opaque<T>(Arc<dyn Borrow<T> + Send + Sync>);

impl<T: Send + Sync + 'static> Opaque<T> {
    /// Moves the value to the heap.
    pub fn new(value: T) -> Self {
        Self(Arc::new(value))
    }
}

impl<T> Clone for Opaque<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Deref for Opaque<T> {
    type Target = T;

    fn deref(&self) -> &T {
        (*self.0).borrow()
    }
}
