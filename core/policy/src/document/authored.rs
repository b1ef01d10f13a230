//! Strict validation of a text that a person wrote. All its problems are reported in one pass.

use super::shape::Mode;
use super::{Document, merged, references, yaml};
use crate::name::Scope;
use crate::problem::{Problem, Problems};

impl Document {
    /// Reads YAML or JSON, and checks each field and value. A `service` without a namespace is in `namespace`.
    ///
    /// # Errors
    /// All problems that were found.
    pub fn parse(text: &str, namespace: &str) -> Result<Self, Problems> {
        let (document, problems) = Self::load(text, namespace)?;
        Problems::check(problems)?;
        Ok(document)
    }

    /// Reads a document like [`parse`](Self::parse), and also checks it merged over its namespace's defaults, so that
    /// [`Effective::new`](super::Effective::new) accepts the two. A namespace's document must be valid on its own.
    ///
    /// # Errors
    /// All problems that were found.
    pub fn validate(
        text: &str,
        namespace: &str,
        defaults: impl FnOnce(&str) -> Option<Self>,
    ) -> Result<Self, Problems> {
        let (document, mut problems) = Self::load(text, namespace)?;
        let is_service = matches!(document.scope, Scope::Service(_));
        let defaults = is_service.then(|| defaults(document.scope.namespace()));
        let value = merged(defaults.flatten().as_ref(), Some(&document));
        let mut found = references::check(&value, Mode::Strict);

        if problems.is_empty() {
            // Two valid mappings can be too large together.
            let (_, findings) = Self::check(&value, namespace, Mode::Lenient);
            found.extend(findings.problems.into_iter().map(|mut problem| {
                problem.message += " together with the namespace's defaults";
                problem
            }));
        }
        let has_plan = ["route", "subset"].map(|key| value["rollout"].get(key).is_some());
        if is_service && document.value["rollout"].is_object() && has_plan == [false; 2] {
            let fix = "add \"route\" and \"subset\"";
            found.push(Problem::new("rollout", "names no route", fix));
        }

        document.lines.locate(&mut found);
        for problem in found.iter_mut().filter(|problem| problem.line.is_none()) {
            let defaults = Scope::Namespace(document.scope.namespace().to_owned());
            problem.message += &format!(" (the field is inherited from {defaults})");
        }
        problems.extend(found);
        Problems::check(problems)?;
        Ok(document)
    }

    fn load(text: &str, namespace: &str) -> Result<(Self, Vec<Problem>), Problems> {
        let loaded = yaml::load(text)?;
        let (mut document, findings) = Self::check(&loaded.value, namespace, Mode::Strict);
        let mut problems = [loaded.problems, findings.problems].concat();
        document.lines = loaded.lines;
        document.lines.locate(&mut problems);
        for problem in &mut problems {
            problem.line.get_or_insert(1);
        }
        Ok((document, problems))
    }
}
