//! The limits of the gateway documents. The xDS front end defines their content.

use quorate_proto::log::Amendment;
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode};

use crate::holder::Owner;
use crate::pool::Pool;

/// Followed by `NAMESPACE NAME`.
pub const GATEWAYS: &str = "gateway/";
const POOL: Pool = Pool {
    directory: GATEWAYS,
    max_count: 1_000,
    max_bytes: 16 << 20,
    holder: Owner::holder,
};

/// Counts the gateways that an amendment stores against a user's share. One that does not grow is never rejected.
///
/// # Errors
/// `ResourceExhausted`.
pub fn charge(catalog: &Catalog, amendment: &mut Amendment, user: &str) -> Result<(), Error> {
    for new in &mut amendment.put {
        if new.name.starts_with(GATEWAYS) {
            Owner::named(user).append_to(new);
        }
    }
    POOL.check(catalog, amendment).map_err(|_| {
        let why = format!(
            "gateway limit reached ({} gateways or {} MiB); remove some with 'quorate gateway delete'",
            POOL.max_count,
            POOL.max_bytes >> 20
        );
        Error::new(ErrorCode::ResourceExhausted, why)
    })
}
