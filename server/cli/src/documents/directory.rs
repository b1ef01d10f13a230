//! `quorate config push` and `pull`. Neither overwrites what the other side has changed since the last one.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::Args;
use quorate_documents::json::full_name;
use quorate_proto::v1::{ConfigChange, ConfigPublication, PublishConfigRequest, ServiceKey};
use quorate_server_base::failure::{Exit, Failure, warn};
use serde_json::json;

use super::actions::Plan;
use super::caution::Caution;
use super::drift::Drift;
use super::publish::{Options, submit};
use super::read::{listing, source};
use super::{files, key};
use crate::{Context, Ending, failed, usage};

/// The file that records the base versions. It is hidden, so it is not pushed.
const BASES_FILE: &str = ".quorate-versions.json";

/// The version that each file is based on, by the document's full name.
pub(super) type Bases = BTreeMap<String, u64>;

#[derive(Args, Debug)]
pub struct Push {
    /// Each file below it is the document of its relative name, and a text unless its suffix names a format. Hidden files other than .env, and links to directories outside it, are left out with a warning
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Also replace the versions that others have published since the directory was pulled or pushed
    #[arg(long)]
    overwrite: bool,
    /// Publish the other files although an edited one's document is in a release, and then exit with 8. It replaces no earlier push
    #[arg(long)]
    skip_busy: bool,
    #[command(flatten)]
    drift: Drift,
    #[command(flatten)]
    caution: Caution,
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    plan: Plan,
}

#[derive(Args, Debug)]
pub struct Pull {
    /// Directory to write to, created if necessary. Files of other names stay
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Also replace the files that were edited and not pushed
    #[arg(long)]
    overwrite: bool,
}

/// `None` for a directory that was never pulled.
fn read_bases(directory: &Path) -> Result<Option<Bases>, Failure> {
    let path = directory.join(BASES_FILE);
    let bases = match std::fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        read => read.and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)),
    };
    bases.map(Some).map_err(|error| {
        let why = format!(
            "cannot read {}: {error}; delete it, and pull again",
            path.display()
        );
        usage(why)
    })
}

fn write_bases(directory: &Path, bases: &Bases) -> Result<(), Failure> {
    let text = format!("{:#}\n", json!(bases));
    files::replace(&directory.join(BASES_FILE), text.as_bytes(), false)
}

pub(super) async fn push(context: &Context, given: Push) -> Ending<()> {
    let directory = &given.directory;
    let (found, bases) = (files::below(directory)?, read_bases(directory)?);
    let publications = found.files.into_iter().map(|(name, path)| {
        let namespace = context.connection.namespace.replace('/', "%2F");
        let document = key(&format!("{namespace}/{name}"), "")?;
        let base = bases
            .as_ref()
            .and_then(|all| all.get(&full_name(&document)));
        Ok(ConfigPublication {
            if_version: base.copied().filter(|_| !given.overwrite),
            document: Some(document),
            content: Some(files::read(&path)?),
            ..ConfigPublication::default()
        })
    });
    let publications = publications.collect::<Result<Vec<_>, Failure>>()?;
    if publications.is_empty() {
        let why = format!("{} has no file to publish", directory.display());
        return Err(usage(why));
    }
    let mut request = PublishConfigRequest {
        documents: publications,
        plan: given.plan.given(),
        is_directory: true,
        skips_busy: given.skip_busy,
        ..PublishConfigRequest::default()
    };
    let pulled = bases.as_ref().map(|bases| (bases, given.overwrite));
    let (verdict, undoes) = Box::pin(given.drift.survey(
        context,
        &mut request,
        (pulled, &found.unfollowed),
        &given.options,
    ))
    .await?;
    let deletions = request.deletions.iter();
    let pruned = Vec::from_iter(deletions.filter_map(|deletion| deletion.document.clone()));
    let in_use = Box::pin(given.caution.survey(context, &pruned)).await?;
    let is_dry_run = given.options.dry_run;
    let verdict = match verdict {
        None => given.caution.permit(&in_use, is_dry_run).await.err(),
        verdict => verdict,
    };
    // The confirmation of a deletion has covered all warnings.
    if verdict.is_none() && in_use.is_empty() && !is_dry_run {
        let consent = given.caution.consent;
        if undoes && !given.overwrite {
            consent.require().await?;
        } else if !pruned.is_empty() {
            let question = format!("Delete the documents without a file ({})?", pruned.len());
            consent.confirm(&question).await?;
        }
    }
    // A dry run still shows its diffs.
    let verdict = match verdict {
        Some(failure) if !is_dry_run => return Err(failure),
        verdict => verdict,
    };
    let pruned = Vec::from_iter(pruned.iter().map(full_name));
    let mut is_stored = false;
    let stored = |changes: &[ConfigChange]| {
        is_stored = true;
        let Some(mut bases) = bases else {
            return Ok(());
        };
        let named = |one: &ConfigChange| Some((full_name(one.document.as_ref()?), one.version));
        bases.extend(changes.iter().filter_map(named));
        bases.retain(|name, _| !pruned.contains(name));
        write_bases(directory, &bases)
    };
    match submit(context, request, given.options, &in_use, stored).await {
        Err(failure) if !is_stored && failure.exit() == Exit::NotAcquired => Err(Failure::new(
            Exit::NotAcquired,
            format!("{failure}: run 'quorate config pull', or push with --overwrite"),
        )),
        ending => ending.and(verdict.map_or(Ok(()), Err)),
    }
}

pub(super) async fn content(
    context: &Context,
    key: &ServiceKey,
    version: u64,
) -> Result<String, Failure> {
    let version = source(context, key.clone(), version).await?.version;
    Ok(version.and_then(|one| one.body).unwrap_or_default().content)
}

pub(super) async fn pull(context: &Context, given: Pull) -> Ending<()> {
    let (directory, overwrite) = (given.directory, given.overwrite);
    let namespace = &context.connection.namespace;
    if namespace == "*" {
        return Err(usage(
            "a directory has the documents of one namespace; name it with --namespace",
        ));
    }
    let mut bases = read_bases(&directory)?.unwrap_or_default();
    let documents = listing(context).await?.documents.into_iter();
    let documents = Vec::from_iter(documents.filter_map(|one| one.key.zip(one.current)));
    if documents.is_empty() {
        return Err(Failure::new(
            Exit::NotFound,
            format!("the namespace {namespace:?} has no document; choose another with --namespace"),
        ));
    }
    let mut pulled = Vec::new();
    for (key, current) in documents {
        let (name, path) = (full_name(&key), directory.join(&key.name));
        if !files::is_plain(&key.name) {
            warn(format!("left out {name}, whose name is no plain file name"));
            continue;
        }
        let new = content(context, &key, current.number).await?;
        let own = std::fs::read(&path).ok();
        if let Some(own) = own.filter(|own| !overwrite && own != new.as_bytes()) {
            let base = match bases.get(&name) {
                Some(base) => content(context, &key, *base).await.ok(),
                None => None,
            };
            if base.as_ref() == Some(&new) {
                warn(format!("kept {}, whose edit is not pushed", path.display()));
                bases.insert(name, current.number);
                continue;
            }
            if base.is_none_or(|base| own != base.as_bytes()) {
                let why = format!(
                    "{} has an edit that version {} would overwrite; move the file away and merge the two, or pull with --overwrite",
                    path.display(),
                    current.number
                );
                return Err(Failure::new(Exit::NotAcquired, why));
            }
        }
        bases.insert(name, current.number);
        pulled.push((key, current.number, path, new));
    }
    for (key, version, path, content) in pulled {
        let parent = path.parent().unwrap_or(&directory);
        std::fs::create_dir_all(parent)
            .map_err(|error| failed(format!("cannot create {}: {error}", parent.display())))?;
        files::replace(&path, content.as_bytes(), false)?;
        let file = path.display().to_string();
        let json =
            json!({"namespace": key.namespace, "name": key.name, "version": version, "file": file});
        context
            .printer
            .step(&[&format!("{file}: version {version}")], &json)?;
    }
    if !bases.is_empty() {
        write_bases(&directory, &bases)?;
    }
    Ok(())
}
