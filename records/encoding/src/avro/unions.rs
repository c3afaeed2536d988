//! Chooses the branch of a union.
//!
//! A value is either *bare*, or has a *label*: `{"shop.Created": {...}}`. Avro's own JSON labels all values but null.
//! Decoded values have a label only if another branch looks alike.

use super::logical::LogicalType;
use super::types::{Kind, Type, TypeId};
use super::{Writer, write_long};
use crate::json::Json;
use crate::mismatch::Mismatch;

#[derive(Clone, Copy)]
struct Branch<'a> {
    index: usize,
    declared: &'a Type,
}

impl Writer<'_> {
    pub(super) fn union(&mut self, ids: &[TypeId], json: &Json) -> Result<(), Mismatch> {
        let types = self.types;
        let branches = ids.iter().enumerate().map(|(index, id)| Branch {
            index,
            declared: types.get(*id),
        });
        let mut branches: Vec<_> = branches.collect();
        if self.is_in_default {
            return self.bare(&branches, json);
        }
        branches.sort_by_key(|branch| rank(branch.declared, json));
        let only_member = match json {
            Json::Object(members) if members.len() == 1 => members.first_key_value(),
            _ => None,
        };
        if let Some((label, inner)) = only_member
            && let Some(branch) = labelled(&branches, label)
        {
            // A union's only record or map is decoded without a label, and may have a field of that name.
            let objects = branches.iter().filter(|branch| is_object(branch.declared));
            if objects.count() == 1 && self.bare(&branches, json).is_ok() {
                return Ok(());
            }
            return self
                .branch(branch, inner)
                .map_err(|mismatch| mismatch.in_field(label));
        }
        self.bare(&branches, json)
    }

    /// Writes the first branch that fits, or nothing.
    fn bare(&mut self, branches: &[Branch<'_>], json: &Json) -> Result<(), Mismatch> {
        let mut reasons = Vec::new();
        let mut last_mismatch = None;
        for (position, branch) in branches.iter().enumerate() {
            match self.branch(*branch, json) {
                Ok(()) => return self.check_unambiguous(*branch, &branches[position + 1..], json),
                Err(_) if matches!(branch.declared.kind, Kind::Null) => {}
                Err(mismatch) => {
                    reasons.push(format!("as {}, {mismatch}", branch.declared.name));
                    last_mismatch = Some(mismatch);
                }
            }
        }
        Err(match last_mismatch {
            None => json.expected("null"),
            Some(mismatch) if reasons.len() == 1 => mismatch,
            Some(_) => Mismatch::new(format!(
                "no branch of the union fits: {}",
                reasons.join("; ")
            )),
        })
    }

    /// Events such as `Created` and `Deleted` often have the same fields, so a guess could reverse the meaning.
    fn check_unambiguous(
        &mut self,
        chosen: Branch<'_>,
        others: &[Branch<'_>],
        json: &Json,
    ) -> Result<(), Mismatch> {
        if self.is_in_default || !is_object(chosen.declared) {
            return Ok(());
        }
        let name = &chosen.declared.name;
        match others
            .iter()
            .find(|other| self.branch(**other, json).is_ok())
        {
            Some(other) => Err(Mismatch::new(format!(
                "it fits both {name} and {}: name one, as in {{\"{name}\": {{...}}}}",
                other.declared.name
            ))),
            None => Ok(()),
        }
    }

    /// Writes the value as this branch, or nothing.
    fn branch(&mut self, branch: Branch<'_>, json: &Json) -> Result<(), Mismatch> {
        let start = self.out.len();
        write_long(branch.index as i64, self.out);
        self.value(branch.declared, json)
            .inspect_err(|_| self.out.truncate(start))
    }
}

/// The branch with this full name, or the only one with this short name.
fn labelled<'a>(branches: &[Branch<'a>], label: &str) -> Option<Branch<'a>> {
    let mut namesakes = branches
        .iter()
        .filter(|branch| branch.declared.name.rsplit('.').next() == Some(label));
    let only_namesake = namesakes.next().filter(|_| namesakes.next().is_none());
    branches
        .iter()
        .find(|branch| branch.declared.name == label)
        .or(only_namesake)
        .copied()
}

fn is_object(declared: &Type) -> bool {
    matches!(declared.kind, Kind::Record(_) | Kind::Map(_))
}

/// The order in which branches are tried: first those that keep the value exactly as it is written.
fn rank(declared: &Type, json: &Json) -> u8 {
    match (json, &declared.kind, declared.logical) {
        (Json::Number(_), Kind::Int | Kind::Long, None) | (Json::Text(_), Kind::Enum(_), _) => 0,
        (Json::Number(_), _, Some(LogicalType::Decimal { .. } | LogicalType::BigDecimal))
        | (Json::Text(_), Kind::Text, _) => 1,
        (Json::Number(_), Kind::Double, _)
        | (Json::Text(_), _, Some(LogicalType::Time { .. } | LogicalType::BinaryUuid)) => 2,
        (Json::Number(_), Kind::Float, _) | (Json::Text(_), Kind::Bytes | Kind::Fixed(_), None) => {
            3
        }
        _ => 4,
    }
}
