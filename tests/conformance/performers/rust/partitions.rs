//! Groups of partitions and their workers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use quorate::partitions::{Partition, Partitions};
use quorate::{Error, Registration};
use quorate_tests::conformance::line::{Answer, Fields};

use crate::arguments::Arguments;
use crate::names::{Thing, unknown};
use crate::values::one;
use crate::{Done, NAMES};

fn group(arguments: &mut Arguments) -> Result<Partitions, Answer> {
    let client = NAMES.client(arguments)?;
    let group = client.partitions(arguments.needed("name", Arguments::text)?);
    Ok(match arguments.number("count")? {
        Some(count) => group.count(count),
        None => group,
    })
}

pub(crate) async fn run_partitions(arguments: &mut Arguments) -> Done {
    let mut group = group(arguments)?;
    if let Some(ttl) = arguments.millis("ttl_ms")? {
        group = group.ttl(ttl);
    }
    if let Some(weight) = arguments.number("weight")? {
        group = group.weight(weight);
    }
    if let Some(worker) = arguments.text("worker")? {
        group = group.worker(worker);
    }
    if let Some(grace) = arguments.millis("grace_ms")? {
        group = group.grace(grace);
    }
    if let Some(timeout) = arguments.millis("handover_timeout_ms")? {
        group = group.handover_timeout(timeout);
    }
    if let Some(service) = arguments.text("service")? {
        let address = arguments.needed("address", Arguments::text)?;
        group = group.register(Registration::new(service, address));
    }
    let name = arguments.needed("as", Arguments::text)?;
    let prefix = arguments.needed("prefix", Arguments::text)?;
    let save = arguments.needed("save", Arguments::bytes)?;
    arguments.end()?;
    NAMES.set(name, Thing::Worker(Box::new(group.clone())));
    let (calls, saved) = (Arc::new(AtomicU32::new(0)), Arc::new(AtomicU32::new(0)));
    let (count_call, count_save) = (calls.clone(), saved.clone());
    let job = async move |partition: &Partition| {
        count_call.fetch_add(1, Relaxed);
        let index = partition.index().map(|index| index.to_string());
        let index = format!("{}:", index.as_deref().unwrap_or("none"));
        let checkpoint = partition.checkpoint().unwrap_or_else(|| b"none".to_vec());
        let key = format!("{prefix}{}", partition.name());
        let value = [index.into_bytes(), checkpoint].concat();
        partition.put(key, value).await?;
        partition.stopping().await;
        partition.save(save.clone()).await?;
        count_save.fetch_add(1, Relaxed);
        Ok::<_, Error>(())
    };
    group.run(job).await?;
    let mut fields = one("calls", calls.load(Relaxed));
    fields.show("saved", saved.load(Relaxed));
    Ok(fields)
}

pub(crate) fn stop_partitions(arguments: &mut Arguments) -> Done {
    let name = arguments.needed("run", Arguments::text)?;
    arguments.end()?;
    let Thing::Worker(group) = NAMES.take(&name)? else {
        return Err(unknown(&name));
    };
    group.stop();
    Ok(Fields::new())
}

pub(crate) async fn add_partitions(arguments: &mut Arguments) -> Done {
    let group = group(arguments)?;
    let names = arguments.needed("names", Arguments::texts)?;
    arguments.end()?;
    group.add(names).await?;
    Ok(Fields::new())
}

pub(crate) async fn remove_partitions(arguments: &mut Arguments) -> Done {
    let group = group(arguments)?;
    let names = arguments.needed("names", Arguments::texts)?;
    arguments.end()?;
    group.remove(names).await?;
    Ok(Fields::new())
}

pub(crate) fn partition_of(arguments: &mut Arguments) -> Done {
    let group = group(arguments)?;
    let key = arguments.needed("key", Arguments::bytes)?;
    arguments.end()?;
    Ok(one("value", group.partition_of(key)))
}
