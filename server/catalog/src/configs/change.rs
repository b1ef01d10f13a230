//! The actions on a document other than a publication.

use quorate_documents::state::{
    active_release, grays, number, previous, revert_warning, rolled_back,
};
use quorate_proto::log::Amendment;
use quorate_proto::v1::{
    ChangeConfigRequest, ConfigAction as Action, ConfigDocument, ConfigVersion, RolloutAction,
    Signature,
};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::check::check;
use super::publish::is_identical;
use super::review::was_taken_back;
use super::store::{self, Editor, without_body};
use super::{Request, gray, group, invalid, rejected, release};
use crate::catalog::audited;

/// The amendment is `None` if the action has been taken already.
///
/// # Errors
/// `NotFound`, `FailedPrecondition`, `Conflict`, `PermissionDenied`, `InvalidArgument` or `ResourceExhausted`.
pub fn change(
    catalog: &Catalog,
    key: &ServiceKey,
    given: &ChangeConfigRequest,
    request: &Request<'_>,
) -> Result<(Option<Amendment>, ConfigDocument), Error> {
    let mut change = Change {
        editor: Editor::new(catalog, &request.signature.user)?,
        document: store::existing(catalog, key)?,
        key,
        given,
        request,
        warnings: Vec::new(),
    };
    let action = given.action();
    if given.plan.is_some() && action != Action::Release {
        return Err(invalid("only a release takes a plan"));
    }
    let version = match action {
        Action::Approve => change.approve(),
        Action::Discard => change.discard(),
        Action::Release => change.release(),
        Action::Pause => change.steer(RolloutAction::Pause),
        Action::Resume => change.steer(RolloutAction::Resume),
        Action::Promote => change.steer(RolloutAction::Promote),
        Action::PromoteFull => change.steer(RolloutAction::PromoteFull),
        Action::Abort if !change.document.grays.is_empty() => change.stop_gray(),
        Action::Abort => change.steer(RolloutAction::Abort),
        Action::Revert => change.revert(),
        Action::Delete | Action::Purge => change.delete(),
        Action::RequireApproval => change.set_approval(true),
        Action::WaiveApproval => change.set_approval(false),
        Action::Unspecified => Err(invalid(
            "the request names no action that this server knows",
        )),
    }?;
    let (mut editor, mut document) = (change.editor, change.document);
    match action {
        Action::Purge => editor.purge(key),
        // It has only had gray versions.
        Action::Abort
            if !document.requires_approval && store::versions(&editor.after, key).is_empty() =>
        {
            editor.purge(key)
        }
        _ => editor.put_document(key, &mut document),
    }
    let verb = action
        .as_str_name()
        .trim_start_matches("CONFIG_ACTION_")
        .to_lowercase()
        .replace('_', " ");
    let record = match version {
        0 => format!("config {verb}: {key}"),
        version => format!("config {verb}: version {version} of {key}"),
    };
    let amendment = editor
        .finish()?
        .map(|amendment| audited(catalog, amendment, record, request.signature));
    document.warnings = change.warnings;
    Ok((amendment.transpose()?, document))
}

/// Leaves a document only its history. The caller checks that it may, and stores it.
pub(super) fn delete(
    editor: &mut Editor<'_>,
    key: &ServiceKey,
    document: &mut ConfigDocument,
    signature: &Signature,
) {
    if let Some(draft) = document.draft.take() {
        editor.delete_version(key, draft.number);
    }
    gray::stop(editor, key, document, |_| true);
    document.current = None;
    document.deleted.get_or_insert_with(|| signature.clone());
}

/// Each action returns the version that it concerns, or 0.
struct Change<'a> {
    editor: Editor<'a>,
    key: &'a ServiceKey,
    document: ConfigDocument,
    given: &'a ChangeConfigRequest,
    request: &'a Request<'a>,
    warnings: Vec<String>,
}

impl Change<'_> {
    /// The number of the current version, or 0.
    fn current(&self) -> u64 {
        number(self.document.current.as_ref())
    }

    /// Fails if the request is meant for another version than this one, which has a `role`.
    fn expect(&self, role: &str, actual: u64) -> Result<u64, Error> {
        self.compare(role, self.given.version, actual)
    }

    fn compare(&self, role: &str, expected: u64, actual: u64) -> Result<u64, Error> {
        let key = self.key;
        if expected == 0 || expected == actual {
            return Ok(actual);
        }
        let why = format!(
            "{role} of {key} is version {actual}, not {expected}; look at it, and repeat the action if it is still right"
        );
        Err(Error::new(ErrorCode::Conflict, why))
    }

    fn draft(&self) -> Result<ConfigVersion, Error> {
        let none = || {
            rejected(format!(
                "{} has no draft; publish one first ('quorate config publish --draft')",
                self.key
            ))
        };
        let draft = self.document.draft.as_ref().ok_or_else(none)?;
        let number = self.expect("the draft", draft.number)?;
        store::version(&self.editor.after, self.key, number)
    }

    fn approve(&mut self) -> Result<u64, Error> {
        if self.given.version == 0 {
            return Err(invalid(
                "an approval must name the version that was reviewed",
            ));
        }
        let mut draft = self.draft()?;
        // Without authentication, a name is all that tells two people apart.
        let person = |signature: &Signature| match &*self.request.signature.user {
            "" => signature.by.clone(),
            _ => signature.user.clone(),
        };
        if draft.signature.as_ref().map(person) == Some(person(self.request.signature)) {
            return Err(rejected(format!(
                "you have written version {} of {}, so another user must approve it",
                draft.number, self.key
            )));
        }
        draft
            .approval
            .get_or_insert_with(|| self.request.signature.clone());
        self.editor.put_version(self.key, &draft);
        self.document.draft = Some(without_body(&draft));
        Ok(draft.number)
    }

    fn discard(&mut self) -> Result<u64, Error> {
        let draft = self.draft()?.number;
        self.editor.delete_version(self.key, draft);
        self.document.draft = None;
        Ok(draft)
    }

    fn release(&mut self) -> Result<u64, Error> {
        let (key, draft) = (self.key, self.draft()?);
        release::require_no_release(key, &self.document)?;
        if self.document.requires_approval && draft.approval.is_none() {
            let number = draft.number;
            return Err(rejected(format!(
                "version {number} of {key} is not approved; have another user run 'quorate config approve {key} {number}'"
            )));
        }
        let current = self.current();
        if draft.base != current {
            let why = format!(
                "the draft of {key} was written for version {}, but {current} is current; merge the newer changes into it, or discard it, and publish it again",
                draft.base
            );
            return Err(Error::new(ErrorCode::Conflict, why));
        }
        let (catalog, plan) = (&self.editor.after, self.given.plan.as_ref());
        self.warnings = check(catalog, (key, Some(&draft)), self.request)?;
        self.warnings
            .extend(was_taken_back(catalog, key, &self.document, &draft));
        self.document.draft = None;
        release::start(key, &mut self.document, &draft, (plan, None), self.request)?;
        Ok(draft.number)
    }

    fn steer(&mut self, action: RolloutAction) -> Result<u64, Error> {
        let key = self.key;
        if !self.document.grays.is_empty() {
            return Err(rejected(format!(
                "{key} has no release, but a gray version; publish its content, and then stop it"
            )));
        }
        let rollout = active_release(&self.document).and_then(|release| release.rollout.as_ref());
        let rollout = rollout.ok_or_else(|| {
            rejected(format!("{key} has no release that is running or paused; to undo a finished one, use 'quorate config revert'"))
        })?;
        let version = self.expect("the release", rollout.number)?;
        let count = group::steer(&mut self.editor, key, action, self.request)?;
        self.warnings.extend(
            (count > 1)
                .then(|| format!("this applies to all {count} documents that its push releases")),
        );
        self.document = store::existing(&self.editor.after, key)?;
        Ok(version)
    }

    fn stop_gray(&mut self) -> Result<u64, Error> {
        let (key, wanted) = (self.key, self.given.version);
        let is_meant = |number| wanted == 0 || number == wanted;
        if !grays(&self.document).any(is_meant) {
            let why = format!("{key} has no gray version {wanted}; see 'quorate config status'");
            return Err(Error::new(ErrorCode::Conflict, why));
        }
        gray::stop(&mut self.editor, key, &mut self.document, is_meant);
        Ok(wanted)
    }

    fn revert(&mut self) -> Result<u64, Error> {
        let (key, catalog) = (self.key, &self.editor.after);
        release::require_no_release(key, &self.document)?;
        let current = self.current();
        self.compare("the current version", self.given.if_current, current)?;
        let wanted = Some(self.given.version).filter(|number| *number > 0);
        let wanted = wanted.or(previous(&self.document)).ok_or_else(|| {
            let gone = rolled_back(&self.document)
                .map(|bad| format!("; version {bad} was rolled back and is gone already"));
            rejected(format!(
                "{key} has no earlier version that was current{}",
                gone.unwrap_or_default()
            ))
        })?;
        let mut old = store::version(catalog, key, wanted)?;
        // A version from before the first schema must not switch the checks off unnoticed.
        let latest = self.document.history.last().copied().unwrap_or(0);
        let latest = store::version(catalog, key, latest)
            .ok()
            .and_then(|one| one.body);
        let body = old.body.get_or_insert_default();
        let schema = latest.map(|body| body.schema).unwrap_or_default();
        let keeps_schema = body.schema.is_empty() && !schema.is_empty() && !self.request.force;
        if keeps_schema {
            body.schema = schema;
        }
        if self.document.requires_approval && !self.document.history.contains(&wanted) {
            return Err(rejected(format!(
                "version {wanted} of {key} has never been current, so it needs approval; publish it as a draft"
            )));
        }
        if store::version(catalog, key, current)
            .is_ok_and(|current| is_identical(&current, &old) && current.rules == old.rules)
        {
            return Ok(current);
        }
        self.document.last_version += 1;
        let copy = ConfigVersion {
            number: self.document.last_version,
            signature: Some(self.request.signature.clone()),
            approval: None,
            base: current,
            restores: wanted,
            is_unpushed: true,
            ..old
        };
        check(catalog, (key, Some(&copy)), self.request).map_err(|error| match error.code() {
            ErrorCode::InvalidArgument if keeps_schema => rejected(format!(
                "{}; version {wanted} had no schema, and forcing the revert restores it without one (--force)",
                error.message()
            )),
            _ => error,
        })?;
        self.warnings.extend(revert_warning(&self.document, wanted));
        self.warnings
            .extend(was_taken_back(catalog, key, &self.document, &copy));
        self.editor.put_version(key, &copy);
        release::start(key, &mut self.document, &copy, (None, None), self.request)?;
        Ok(copy.number)
    }

    fn delete(&mut self) -> Result<u64, Error> {
        self.require_root("delete")?;
        release::require_no_release(self.key, &self.document)?;
        let current = self.expect("the current version", self.current())?;
        check(&self.editor.after, (self.key, None), self.request)?;
        if current > 0 {
            self.document.pruned_by = 0;
        }
        delete(
            &mut self.editor,
            self.key,
            &mut self.document,
            self.request.signature,
        );
        Ok(current)
    }

    fn set_approval(&mut self, is_required: bool) -> Result<u64, Error> {
        if !is_required {
            self.require_root("stop requiring approval for")?;
        }
        self.expect("the current version", self.current())?;
        if is_required && self.document.current.is_some() {
            self.document.pruned_by = 0;
        }
        self.document.requires_approval = is_required;
        Ok(0)
    }

    /// Requires root if the document needs approval, so that a single user cannot bypass the approval.
    fn require_root(&self, verb: &str) -> Result<(), Error> {
        if self.document.requires_approval && !self.request.is_root {
            let why = format!(
                "permission denied: only the role root may {verb} {}, which requires approval",
                self.key
            );
            return Err(Error::new(ErrorCode::PermissionDenied, why));
        }
        Ok(())
    }
}
