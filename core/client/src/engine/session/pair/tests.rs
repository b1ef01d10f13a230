//! Two sessions without driver or servers.
