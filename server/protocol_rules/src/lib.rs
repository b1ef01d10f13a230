//! The values of `--protocol-rules`, and every difference among them.
//!
//! Each row of `table` is a predicate on [`Rules`] and a row of `docs/reference/protocol-rules.md`. Other code calls a
//! predicate, and never compares the values. `Legacy` and `Current` are frozen, so a new row begins with `Exact`.

mod table;

/// The meaning of requests to Consul's and Nacos's APIs where releases differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, clap::ValueEnum)]
pub enum Rules {
    /// As in release 0.2.0
    Legacy,
    /// As in release 0.3.0
    #[default]
    Current,
    /// As in Consul and Nacos
    Exact,
}

impl Rules {
    /// Decodes a message's `has_current_protocol_rules` and `has_exact_protocol_rules`.
    #[must_use]
    pub fn from_wire(has_current: bool, has_exact: bool) -> Self {
        match (has_current, has_exact) {
            (false, _) => Self::Legacy,
            (true, false) => Self::Current,
            (true, true) => Self::Exact,
        }
    }

    /// Encodes those two fields. Release 0.3.0 reads only the first, and so takes `Exact` for `Current`.
    #[must_use]
    pub fn to_wire(self) -> (bool, bool) {
        (self != Self::Legacy, self == Self::Exact)
    }

    /// Whether status 503 becomes 500 at this path of Consul's API. Where 503 means a critical instance, it stays.
    #[must_use]
    pub fn replaces_503_at(self, path: &str) -> bool {
        self.fails_with_500() && !path.starts_with("/v1/agent/health/")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE_INTRO: &str = "\
# Protocol rules

<!-- Generated from server/protocol_rules/src/table.rs by `make docs`. -->

`--protocol-rules` chooses the meaning of the requests to Consul's and Nacos's APIs on which Quorate's releases differ.

- `exact` does what the real server does. Use it for programs that come from Consul or Nacos.
- `current` keeps the behaviour of 0.3.0, and is the default of a new cluster.
- `legacy` keeps that of 0.2.0, and is the default of a cluster that began below cluster version 6.

A few [corrections of 0.4.0](../operations/upgrading.md#from-030) apply under all values, so `current` and `legacy` differ from their releases in those.
[Upgrading](../operations/upgrading.md#consul-nacos-and-eureka) has the steps to change the value.

| | `legacy` | `current` | `exact` |
|---|---|---|---|
";

    #[test]
    fn reference_page_lists_every_difference() {
        let mut page = PAGE_INTRO.to_owned();
        for (since, [subject, before, after]) in table::ROWS {
            page += &match since {
                Rules::Exact => format!("| {subject} | {before} | as `legacy` | {after} |\n"),
                _ => format!("| {subject} | {before} | {after} | as `current` |\n"),
            };
        }
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../docs/reference/protocol-rules.md"
        );
        expect_test::expect_file![path].assert_eq(&page);
    }
}
