//! Users, roles and their rights. No I/O, no clock.
