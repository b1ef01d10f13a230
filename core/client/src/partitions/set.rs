//! A group's set: the check of its count, and adding and removing names.

use std::collections::BTreeSet;

use quorate_partition::records::{Set, decode, encode};
use quorate_partition::{MAX_NAMES, keys};
use quorate_types::{Error, ErrorCode};

use super::Partitions;
use crate::driver::call::Repeat;
use crate::kv::{Compare, KeyValue, Op, RangeOptions, Txn, txn_call};

/// The operations on one level of a nested transaction. Three levels stay within the server's limit of 128.
const FANOUT: usize = 40;

impl Partitions {
    /// Adds partitions to a group without a count: all or none. A name has 1 to [`MAX_NAME_BYTES`](super::MAX_NAME_BYTES)
    /// bytes. Adding one again has no effect.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`]; `Conflict` if the group has a count; `ResourceExhausted` beyond [`MAX_NAMES`]; those
    /// of [`Client::txn`](crate::Client::txn).
    pub async fn add(
        &self,
        names: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<(), Error> {
        let names = self.checked(names)?;
        let all = RangeOptions::prefix(self.key(keys::NAMES, "")).keys_only();
        let known = self.client.range(all.clone().count_only()).await?.count as usize;
        if known + names.len() > MAX_NAMES {
            let known = self.client.range(all).await?.kvs.into_iter();
            let new = names.iter().map(|name| self.key(keys::NAMES, name).into());
            if BTreeSet::from_iter(known.map(|kv| kv.key).chain(new)).len() > MAX_NAMES {
                let problem =
                    format!("limit of {MAX_NAMES} names reached; remove some, or use a count");
                return Err(self.error(ErrorCode::ResourceExhausted, problem));
            }
        }
        let put = |name: &String| Op::put(self.key(keys::NAMES, name), "");
        self.change(names.iter().map(put).collect()).await
    }

    /// Removes partitions with their checkpoints: all or none. Their owners are asked to stop. Unknown names are ignored.
    ///
    /// # Errors
    /// As [`Partitions::add`].
    pub async fn remove(
        &self,
        names: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<(), Error> {
        let names = self.checked(names)?;
        let delete = |name| {
            [keys::NAMES, keys::CHECKPOINTS, keys::PAUSED].map(|of| Op::delete(self.key(of, name)))
        };
        self.change(names.iter().map(String::as_str).flat_map(delete).collect())
            .await
    }

    fn checked(
        &self,
        names: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<BTreeSet<String>, Error> {
        self.check()?;
        let names: BTreeSet<String> = names.into_iter().map(Into::into).collect();
        if self.count.is_some() {
            let problem = "names cannot be added to or removed from a count; leave out the count";
            return Err(self.error(ErrorCode::Conflict, problem));
        }
        if names.len() > MAX_NAMES {
            let problem = format!("give at most {MAX_NAMES} names");
            return Err(self.error(ErrorCode::InvalidArgument, problem));
        }
        (names.iter()).try_for_each(|name| self.check_part("partition", name))?;
        Ok(names)
    }

    /// Applies `ops` in one transaction, if the set is one of names.
    async fn change(&self, mut ops: Vec<Op>) -> Result<(), Error> {
        while ops.len() > FANOUT {
            let nest = |ops: &[Op]| Op::txn(Txn::new().then(ops.to_vec()));
            ops = ops.chunks(FANOUT).map(nest).collect();
        }
        let key = self.key(keys::SET, "");
        loop {
            let stored = self.client.get(&*key).await?;
            let (unchanged, create) = self.expect_set(stored.as_ref())?;
            let txn = Txn::new().when([unchanged]).then(ops.clone()).then(create);
            let (calls, request) = (&self.client.inner.calls, txn.into_wire()?);
            if txn_call(calls, &request, Repeat::Safe).await?.succeeded {
                return Ok(());
            }
        }
    }

    /// Checks the stored set against this handle's. Returns the comparison that it is unchanged, and the write that
    /// creates it if it is missing.
    pub(super) fn expect_set(
        &self,
        stored: Option<&KeyValue>,
    ) -> Result<(Compare, Option<Op>), Error> {
        self.check_set(stored.map(|kv| decode(&kv.value)))?;
        let key = self.key(keys::SET, "");
        let revision = stored.map_or(0, |kv| kv.mod_revision);
        let create = (revision == 0).then(|| Op::put(&*key, encode(&Set { count: self.count })));
        Ok((Compare::written_at(key, revision), create))
    }

    pub(super) fn check_set(&self, stored: Option<Set>) -> Result<(), Error> {
        let Some(stored) = stored.filter(|set| set.count != self.count) else {
            return Ok(());
        };
        let describe = |count: Option<u32>| match count {
            Some(count) => format!("a count of {count}"),
            None => "no count".to_owned(),
        };
        let problem = format!(
            "it has {}, but this program states {}; state the same, or stop its workers and run 'quorate partitions delete'",
            describe(stored.count),
            describe(self.count)
        );
        Err(self.error(ErrorCode::Conflict, problem))
    }
}
