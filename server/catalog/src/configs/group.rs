//! Moves the releases of one push together, in one amendment. Any other release is a group of one.

use quorate_auth::ServiceRight;
use quorate_documents::state::{active_release, candidate};
use quorate_proto::log::Amendment;
use quorate_proto::v1::{
    self, ConfigDocument, ConfigGroup, ConfigListenerState, Rollout, RolloutAction as Action,
    RolloutState as State, Signature,
};
use quorate_rollout::act;
use quorate_rollout::releases::Cut;
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};

use super::change::delete;
use super::store::{self, Editor};
use super::{Request, release};

/// The judge's result for one release.
pub struct Transition {
    pub key: ServiceKey,
    pub before: Rollout,
    pub next: Rollout,
    pub cut: Cut,
    pub listeners: Vec<ConfigListenerState>,
}

/// A document in release, and the state that it is to get.
struct Part<'a> {
    key: ServiceKey,
    document: ConfigDocument,
    now: Rollout,
    next: Rollout,
    cut: Cut,
    listeners: &'a [ConfigListenerState],
}

impl Part<'_> {
    fn new((key, document): (ServiceKey, ConfigDocument)) -> Option<Self> {
        let now = active_release(&document)?.rollout.clone()?;
        Some(Self {
            key,
            document,
            next: now.clone(),
            now,
            cut: Cut::Forward,
            listeners: &[],
        })
    }

    fn is_judged(&self) -> bool {
        group_of(&self.document).is_none_or(|group| !group.is_unjudged)
    }

    fn succeeds(&self) -> bool {
        self.next.state() == State::Succeeded
    }

    fn passes(&self) -> bool {
        self.succeeds() || self.next.step > self.now.step
    }
}

/// The group of the document's active release.
pub fn group_of(document: &ConfigDocument) -> Option<&ConfigGroup> {
    active_release(document)?.group.as_ref()
}

fn parts<'a>(catalog: &Catalog, id: u64) -> Vec<Part<'a>> {
    store::all(catalog)
        .filter(|(_, document)| group_of(document).is_some_and(|group| group.id == id))
        .filter_map(Part::new)
        .collect()
}

fn parts_with<'a>(catalog: &Catalog, key: &ServiceKey) -> Vec<Part<'a>> {
    let document = store::document(catalog, key).unwrap_or_default();
    match group_of(&document).map(|group| group.id) {
        Some(id) => parts(catalog, id),
        None => Vec::from_iter(Part::new((key.clone(), document))),
    }
}

/// A document in release, and the others of its group.
pub fn released_with(catalog: &Catalog, key: &ServiceKey) -> Vec<ServiceKey> {
    Vec::from_iter(parts_with(catalog, key).into_iter().map(|part| part.key))
}

/// Completes a new group. Returns the catalog to check its versions in, which has the changes that no listener gets in steps.
pub(super) fn begin(
    editor: &mut Editor<'_>,
    id: u64,
    signature: &Signature,
) -> Result<Catalog, Error> {
    let all = parts(&editor.after, id);
    commit(editor, all, signature.at_ms)?;
    let mut preview = Editor::new(&editor.after, "")?;
    for mut part in parts(&editor.after, id)
        .into_iter()
        .filter(|part| !part.is_judged())
    {
        let promoted = act(&part.now, Action::PromoteFull, signature)?;
        release::transition(&mut part.document, (promoted, Cut::Forward), &[]);
        preview.put_document(&part.key, &mut part.document);
    }
    settle_deletions(&mut preview, id, Some(signature));
    Ok(preview.after)
}

/// Returns the versions that were in release.
pub(super) fn abort(
    editor: &mut Editor<'_>,
    id: u64,
    signature: &Signature,
) -> Result<Vec<(ServiceKey, u64)>, Error> {
    let (mut all, mut versions) = (parts(&editor.after, id), Vec::new());
    for part in &mut all {
        part.next = act(&part.now, Action::Abort, signature)?;
        versions.push((part.key.clone(), part.now.number));
    }
    commit(editor, all, signature.at_ms)?;
    Ok(versions)
}

/// Takes an operator's action on a document's whole group, and returns its size.
pub(super) fn steer(
    editor: &mut Editor<'_>,
    key: &ServiceKey,
    action: Action,
    request: &Request<'_>,
) -> Result<usize, Error> {
    let mut all = parts_with(&editor.after, key);
    for part in &mut all {
        // The owner of any one document can stop the push, as any of its listeners can.
        if !matches!(action, Action::Pause | Action::Abort) {
            (request.require)(&part.key, ServiceRight::WriteConfig)?;
        }
        part.next = act(&part.now, action, request.signature)?;
        part.listeners = request.listeners_of(&part.key);
    }
    // A release with fewer steps waits for the others, and must not stay paused.
    if !all
        .iter()
        .filter(|part| part.is_judged())
        .all(Part::succeeds)
    {
        for part in all.iter_mut().filter(|part| part.succeeds()) {
            part.next = act(&part.now, Action::Resume, request.signature)?;
        }
    }
    let count = all.len();
    commit(editor, all, request.signature.at_ms)?;
    Ok(count)
}

/// Stores the transitions of one evaluation of a group, unless an operator has changed it meanwhile.
///
/// # Errors
/// `FailedPrecondition` on a standby.
pub fn advance(
    catalog: &Catalog,
    transitions: &[Transition],
    now_ms: u64,
) -> Result<Option<Amendment>, Error> {
    let Some(first) = transitions.first() else {
        return Ok(None);
    };
    let mut all = parts_with(catalog, &first.key);
    for one in transitions {
        let Some(part) = all
            .iter_mut()
            .find(|part| part.key == one.key && part.now == one.before)
        else {
            return Ok(None);
        };
        part.next.clone_from(&one.next);
        (part.cut, part.listeners) = (one.cut, &one.listeners);
    }
    // A step or a success needs all. One that passes early is judged again at the next look.
    let judged = || all.iter().filter(|part| part.is_judged());
    let (all_pass, all_succeed) = (judged().all(Part::passes), judged().all(Part::succeeds));
    for part in &mut all {
        if (part.passes() && !all_pass) || (part.succeeds() && !all_succeed) {
            part.next.clone_from(&part.now);
        }
    }
    let mut editor = Editor::new(catalog, "")?;
    commit(&mut editor, all, now_ms)?;
    editor.finish()
}

/// Extends one part's rollback, pause or success to the others.
fn agree(all: &mut [Part<'_>], at_ms: u64) -> Result<(), Error> {
    for (state, action, fate) in [
        (State::RolledBack, Action::Abort, "was rolled back"),
        (State::Paused, Action::Pause, "is paused"),
        (State::Succeeded, Action::PromoteFull, "has succeeded"),
    ] {
        let Some(cause) = all.iter().find(|part| part.next.state() == state) else {
            continue;
        };
        // Without its reason, which may quote values that the readers of the others may not see.
        let signature = Signature {
            why: format!("{} of the same push {fate}", cause.key),
            at_ms,
            ..Signature::default()
        };
        for part in all.iter_mut().filter(|part| part.next.state() != state) {
            part.next = act(&part.now, action, &signature)?;
        }
        break;
    }
    Ok(())
}

fn commit(editor: &mut Editor<'_>, mut all: Vec<Part<'_>>, at_ms: u64) -> Result<(), Error> {
    agree(&mut all, at_ms)?;
    let ended = all
        .first()
        .filter(|part| !quorate_rollout::is_active(&part.next));
    let ended = ended.and_then(|part| {
        let author = part.now.started.clone().filter(|_| part.succeeds());
        let author = author.map(|author| Signature { at_ms, ..author });
        Some((group_of(&part.document)?.id, author))
    });
    // The unjudged come last, and follow the release that has chosen the most.
    all.sort_by_key(|part| !part.is_judged());
    let mut widest = (0, Rollout::default());
    for mut part in all {
        let is_judged = part.is_judged();
        if !is_judged {
            (part.next.step, part.next.percent) = (widest.1.step, widest.1.percent);
            part.next.plan.clone_from(&widest.1.plan);
        }
        release::transition(
            &mut part.document,
            (part.next.clone(), part.cut),
            part.listeners,
        );
        let cut = &mut part.document.release.get_or_insert_default().cut;
        if !is_judged {
            *cut = widest.0;
        } else if *cut >= widest.0 {
            widest = (*cut, part.next);
        }
        editor.put_document(&part.key, &mut part.document);
    }
    if let Some((id, author)) = ended {
        settle_deletions(editor, id, author.as_ref());
    }
    Ok(())
}

/// Makes a group's deletions in the name of its `author`, or cancels them. A document that still has an heir stays.
fn settle_deletions(editor: &mut Editor<'_>, id: u64, author: Option<&Signature>) {
    let (pruned, others): (Vec<_>, Vec<_>) =
        store::all(&editor.after).partition(|(_, document)| document.pruned_by == id);
    for (key, mut document) in pruned {
        let own = v1::ServiceKey::from(&key);
        let mut live = others
            .iter()
            .flat_map(|(_, other)| other.current.iter().chain(candidate(other)));
        let has_heir = live.any(|version| version.inherits.contains(&own));
        match author.filter(|_| !has_heir) {
            Some(author) => delete(editor, &key, &mut document, author),
            None => document.pruned_by = 0,
        }
        editor.put_document(&key, &mut document);
    }
}
