//! Compares a schema with the earlier versions that the subject's level selects.

use std::sync::Arc;

use klamm_schema_languages::{PackedSchema, Problem, SchemaKind, Strictness, Verdict};

use super::lookup::Candidate;
use super::{Filter, Proposal, Registry, VersionEntry};
use crate::error::Refusal;
use crate::names::Version;

impl Registry {
    /// Checks a schema as a registration would, or only against `version`.
    pub fn check(&self, proposal: &Proposal, version: Option<Version>) -> Result<Verdict, Refusal> {
        let subject = &proposal.subject;
        let versions = match version {
            None => self.versions(subject, Filter::Live).rev().collect(),
            // Build pipelines check against `latest` before the subject exists.
            Some(Version::LATEST) => Vec::from_iter(self.latest(subject)),
            Some(version) => {
                version.check()?;
                let key = subject.at(version);
                vec![
                    self.entry(&key, Filter::Live)
                        .ok_or(Refusal::VersionNotFound(key))?,
                ]
            }
        };
        self.judge(&self.candidate(proposal)?, &versions)
    }

    /// Checks that a candidate is valid as a new version, and compares it with `versions`, of which the newest is first.
    pub(super) fn judge(
        &self,
        candidate: &Candidate,
        versions: &[VersionEntry],
    ) -> Result<Verdict, Refusal> {
        let config = self.effective_config(&candidate.subject);
        let strictness = if config.validates_new_schemas() {
            Strictness::New
        } else {
            Strictness::Stored
        };
        // This parses the printed text, so no text is stored that could not be read again.
        let new = self.parse(&candidate.subject, &candidate.definition, strictness);
        let new = new.map_err(|refusal| self.with_advice(refusal, candidate))?;
        candidate.full_contract.check()?;
        let is_in_group = |entry: &&VersionEntry| {
            let has_same_value = |key| {
                entry.definition.contract.property(key) == candidate.full_contract.property(key)
            };
            config.group_property().is_none_or(has_same_value)
        };
        let mut verdict = Verdict::default();
        for entry in versions
            .iter()
            .filter(is_in_group)
            .take(config.level().versions())
        {
            let old = self.parse_for_comparison(entry)?;
            let number = entry.key.version.0;
            if config.level().is_backward() {
                add(
                    &mut verdict,
                    old.check_is_read_by(&new, config.policy()),
                    &format!("version {number} writes"),
                );
            }
            if config.level().is_forward() {
                add(
                    &mut verdict,
                    old.check_reads(&new, config.policy()),
                    &format!("version {number} reads"),
                );
            }
            // Older versions would mostly repeat these reasons.
            if !verdict.problems.is_empty() {
                break;
            }
        }
        Ok(verdict)
    }

    /// Older registries accept invalid names and defaults in Avro, and references that are not named like a Protobuf file's
    /// imports. So a subject that was moved from one can need them.
    fn with_advice(&self, refusal: Refusal, candidate: &Candidate) -> Refusal {
        let Candidate {
            subject,
            definition,
            ..
        } = candidate;
        let may_be_moved = match definition.kind {
            SchemaKind::Avro => true,
            SchemaKind::Protobuf => !definition.references.is_empty(),
            SchemaKind::Json => false,
        };
        match refusal {
            Refusal::InvalidSchema(reason)
                if may_be_moved && self.parse(subject, definition, Strictness::Stored).is_ok() =>
            {
                Refusal::InvalidSchema(format!(
                    "{reason}; to allow that, set validateNewSchemas to false in the configuration"
                ))
            }
            refusal => refusal,
        }
    }

    fn parse_for_comparison(&self, entry: &VersionEntry) -> Result<Arc<PackedSchema>, Refusal> {
        self.packed(entry).map_err(|error| {
            Refusal::NotPermitted(format!(
                "{} cannot be compared, so delete it or use the level NONE: {error}",
                entry.key
            ))
        })
    }
}

/// Adds the result of one comparison. `role` says which side the earlier version had.
fn add(verdict: &mut Verdict, added: Verdict, role: &str) {
    let with_role = |problem: Problem| Problem {
        reason: format!("{} ({role})", problem.reason),
        ..problem
    };
    verdict
        .problems
        .extend(added.problems.into_iter().map(with_role));
    if verdict.warnings.is_empty() {
        verdict
            .warnings
            .extend(added.warnings.into_iter().map(with_role));
    }
}
