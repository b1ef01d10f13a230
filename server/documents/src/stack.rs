//! A version, layered over the versions that it inherits. Readers, the schema and the diff all get its values from
//! here.

use std::collections::BTreeMap;

use quorate_proto::v1::{ConfigDrift, ConfigFormat, ConfigRules, ConfigValues, ConfigVersion};

use crate::merge::Merged;
use crate::profiles::{Condition, Profiles};
use crate::render::{render, splice};
use crate::schema::Schema;
use crate::secrets;
use crate::syntax::{MAX_NODES, Text, parse, too_many_nodes};
use crate::tree::{Node, Problem};
use crate::values::{check_size, values};

/// Maximum number of profile combinations that are checked and compared. Any other reader's are checked when it reads.
const MAX_EXAMPLES: usize = 32;

/// Each method parses one layer at a time, so that only that one and the result are in memory.
#[derive(Clone)]
pub struct Stack<'a> {
    /// The last is the document's own, whose rules decide how they are merged.
    layers: Vec<Text<'a>>,
    /// For each layer, by name. Without them, the placeholders stay.
    secrets: &'a [BTreeMap<&'a str, String>],
}

/// A summary of the conditions of all sections.
#[derive(Default)]
pub(crate) struct Conditions {
    pub(crate) any: bool,
    /// The first is a reader without profiles.
    pub(crate) examples: Vec<Profiles>,
    mistakes: Vec<Problem>,
}

impl<'a> Stack<'a> {
    /// For versions that may be too large. The parents come first.
    pub fn unchecked(versions: impl IntoIterator<Item = &'a ConfigVersion>) -> Self {
        let layers = versions.into_iter().enumerate();
        let layers = layers.map(|(layer, version)| Text {
            layer,
            ..Text::of(version)
        });
        Self {
            layers: layers.collect(),
            secrets: &[],
        }
    }

    /// For versions that have been accepted, whatever the limits are now.
    pub fn stored(versions: impl IntoIterator<Item = &'a ConfigVersion>) -> Self {
        let mut stack = Self::unchecked(versions);
        stack
            .layers
            .iter_mut()
            .for_each(|one| one.is_limited = false);
        stack
    }

    #[must_use]
    pub fn with_secrets(self, secrets: &'a [BTreeMap<&'a str, String>]) -> Self {
        Self { secrets, ..self }
    }

    fn own(&self) -> &Text<'a> {
        self.layers.last().expect("a document has its own version")
    }

    /// Whether its content alone does not show its values.
    pub(crate) fn is_composed(&self) -> bool {
        self.layers.len() > 1 || self.has_profiles()
    }

    fn fill(&self, text: &Text<'_>, section: &mut Node) {
        if let Some(secrets) = self.secrets.get(text.layer).filter(|own| !own.is_empty()) {
            secrets::fill(section, secrets);
        }
    }

    pub(crate) fn conditions(&self) -> Result<Conditions, Problem> {
        let mut found = Conditions {
            examples: vec![Profiles::default()],
            ..Conditions::default()
        };
        // The document's own profiles matter most.
        for text in self.layers.iter().rev().filter(|text| text.has_sections()) {
            for mut section in parse(*text)? {
                let condition = Condition::take(&mut section);
                found.any |= condition.is_given();
                if found.mistakes.is_empty() {
                    found
                        .mistakes
                        .extend(condition.mistake(&section, text.content));
                }
                for example in condition.examples().take(MAX_EXAMPLES) {
                    if found.examples.len() < MAX_EXAMPLES && !found.examples.contains(&example) {
                        found.examples.push(example);
                    }
                }
            }
        }
        Ok(found)
    }

    fn merge(&self, profiles: &Profiles) -> Result<Merged, Problem> {
        let (own, mut sizes) = (self.own(), 0);
        let mut merged = Merged::new(own.layer);
        for text in &self.layers {
            for mut section in parse(*text)? {
                if text.has_sections() && !Condition::take(&mut section).admits(profiles) {
                    continue;
                }
                check_size(&section)?;
                self.fill(text, &mut section);
                merged.add(section, own.rules);
                let nodes = merged.tree.count() + merged.covered.len();
                // Each section takes time in proportion to all before it.
                sizes += nodes;
                if text.is_limited && (nodes > MAX_NODES || sizes > 20 * MAX_NODES) {
                    return Err(too_many_nodes(merged.tree.place));
                }
                if text.is_limited {
                    check_size(&merged.tree)?;
                }
            }
        }
        Ok(merged)
    }

    /// Keys are like `db.hosts[0]`. With `as_json`, each value is JSON, and a list is one value.
    ///
    /// # Errors
    /// A mistake in the syntax, or a limit.
    pub fn values(&self, profiles: &Profiles, as_json: bool) -> Result<ConfigValues, Problem> {
        values(&self.merge(profiles)?, as_json)
    }

    /// The document as one file. For a reader without profiles, that has all sections, since its program may choose.
    ///
    /// # Errors
    /// As [`values`](Self::values).
    pub fn text(&self, profiles: &Profiles) -> Result<String, Problem> {
        let own = self.own();
        let has_conditions = self.conditions()?.any;
        let is_whole = self.layers.len() == 1 && (profiles.is_empty() || !has_conditions);
        if is_whole && self.secrets.iter().all(BTreeMap::is_empty) {
            return Ok(own.content.to_owned());
        }
        if own.format == ConfigFormat::Env {
            return self.concatenated();
        }
        if is_whole
            && own.rules != ConfigRules::Legacy
            && let Some(text) = self.spliced()?
        {
            return Ok(text);
        }
        if !has_conditions || !profiles.is_empty() {
            let mut tree = self.merge(profiles)?.tree;
            if own.rules == ConfigRules::Legacy {
                tree.normalize();
            }
            return Ok(render(own.format, &tree));
        }
        let mut texts = Vec::new();
        for text in &self.layers {
            for mut section in parse(*text)? {
                check_size(&section)?;
                self.fill(text, &mut section);
                texts.push(render(own.format, &section));
            }
        }
        Ok(texts.join(match own.format {
            ConfigFormat::Properties => "#---\n",
            _ => "---\n",
        }))
    }

    /// The layers' files as they were written, with their secrets. Readers of `.env` files disagree about quotes and escapes,
    /// but in all of them a later line wins.
    fn concatenated(&self) -> Result<String, Problem> {
        let mut all = String::new();
        for text in &self.layers {
            let mut sections = parse(*text)?;
            sections.iter_mut().for_each(|own| self.fill(text, own));
            let filled = splice(text.format, text.content, &mut sections);
            let filled = filled.as_deref().unwrap_or(text.content);
            // An empty line also ends a last one that a shell would continue.
            while !all.is_empty() && !all.ends_with("\n\n") {
                all.push('\n');
            }
            all.push_str(filled.trim_start_matches('\u{feff}'));
        }
        Ok(all)
    }

    /// `None` unless the result is known to have the right values.
    fn spliced(&self) -> Result<Option<String>, Problem> {
        let own = self.own();
        let mut sections = parse(*own)?;
        sections.iter_mut().for_each(|one| self.fill(own, one));
        let as_json = |sections: &[Node]| serde_json::to_string(sections).ok();
        let is_right = |content: &String, sections: &[Node]| {
            parse(Text { content, ..*own }).is_ok_and(|read| as_json(&read) == as_json(sections))
        };
        Ok(splice(own.format, own.content, &mut sections).filter(|text| is_right(text, &sections)))
    }

    /// The limits and the schema, for one reader. The second list has what may not be as its author meant.
    fn check_one(
        &self,
        profiles: &Profiles,
        schema: Option<&Schema>,
    ) -> Result<[Vec<Problem>; 2], Problem> {
        // The limits count the placeholders.
        let mut merged = self.clone().with_secrets(&[]).merge(profiles)?;
        values(&merged, false)?;
        values(&merged, true)?;
        let Some(schema) = schema else {
            return Ok([Vec::new(), merged.remarks]);
        };
        let mut violations = schema.check(self.own(), merged.tree);
        if !self.secrets.iter().all(BTreeMap::is_empty) {
            let filled = schema.check(self.own(), self.merge(profiles)?.tree);
            // A schema may be written for the placeholders, as one that forbids plain passwords is.
            if filled.is_empty()
                || schema.enforces_secrets
                || violations.iter().any(|one| !one.is_omission)
            {
                violations = filled;
            } else {
                merged
                    .remarks
                    .extend(filled.into_iter().filter(|one| !violations.contains(one)));
            }
        }
        for one in violations.iter_mut().filter(|_| !profiles.is_empty()) {
            one.message += &format!(" (with the profiles {profiles:.100})");
        }
        Ok([violations, merged.remarks])
    }

    /// Checks the values for each profile that a section names, and returns warnings. A value that the schema requires
    /// may be missing for some profiles, whose readers are then [refused](Self::admit).
    ///
    /// # Errors
    /// The first mistakes.
    pub fn check(&self, schema: Option<&Schema>) -> Result<Vec<Problem>, Vec<Problem>> {
        let conditions = self.conditions().map_err(|problem| vec![problem])?;
        let (mut warnings, mut incomplete) = (conditions.mistakes, Vec::new());
        for profiles in &conditions.examples {
            let [violations, remarks] =
                self.check_one(profiles, schema).map_err(|one| vec![one])?;
            if violations.iter().any(|one| !one.is_omission) {
                return Err(violations);
            }
            incomplete.extend((!violations.is_empty()).then_some((profiles, violations)));
            for remark in remarks {
                warnings.extend((!warnings.contains(&remark)).then_some(remark));
            }
        }
        if incomplete.len() == conditions.examples.len() {
            return Err(incomplete.swap_remove(0).1);
        }
        for (profiles, mut violations) in incomplete {
            let mut first = violations.swap_remove(0);
            first.message += match profiles.is_empty() {
                true => "; a reader without profiles gets no values",
                false => "; such a reader gets no values",
            };
            warnings.push(first);
        }
        Ok(warnings)
    }

    /// Whether the values depend on the reader, so that a check of all may not have covered a reader's.
    pub fn has_profiles(&self) -> bool {
        self.conditions().is_ok_and(|found| found.any)
    }

    /// # Errors
    /// The values for these profiles fail the schema.
    pub fn admit(&self, profiles: &Profiles, schema: &Schema) -> Result<(), Vec<Problem>> {
        match self.check_one(profiles, Some(schema)) {
            Ok([violations, _]) if violations.is_empty() => Ok(()),
            Ok([violations, _]) => Err(violations),
            Err(problem) => Err(vec![problem]),
        }
    }

    /// The change that readers would see if the document's own version had the newest rules.
    pub fn drift(&self, has_secrets: bool) -> ConfigDrift {
        let own = self.own();
        let is_plain = self.layers.len() == 1 && !has_secrets;
        let mut newer = self.clone();
        newer.layers[own.layer].rules = ConfigRules::OneParser;
        let may_differ = match own.rules {
            ConfigRules::Legacy => !is_plain || newer.own().has_sections(),
            ConfigRules::Sections => own.format == ConfigFormat::Yaml,
            ConfigRules::OneParser => false,
        };
        if !may_differ {
            return ConfigDrift::None;
        }
        let examples = newer.conditions().unwrap_or_default().examples;
        let differs =
            |profiles: &Profiles| self.values(profiles, false) != newer.values(profiles, false);
        if examples.iter().any(differs) {
            return ConfigDrift::Values;
        }
        // Any secret will do to have the text written anew.
        let any = vec![BTreeMap::from([("", String::new())]); self.layers.len()];
        let text = |stack: &Stack<'_>| {
            let secrets = if has_secrets { &any[..] } else { &[] };
            Stack::clone(stack)
                .with_secrets(secrets)
                .text(&Profiles::default())
        };
        match text(self) == text(&newer) {
            true => ConfigDrift::None,
            false => ConfigDrift::Text,
        }
    }
}
