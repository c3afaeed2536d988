//! Copies ACLs and quotas.

use klamm_metadata::controller::{Decision, QuotaAlteration, QuotaOp};
use klamm_mirror::copying::AclChanges;

use super::{Failure, Round};

/// The quotas that mean the same here.
const COPIED_QUOTAS: [&str; 2] = ["producer_byte_rate", "consumer_byte_rate"];

impl Round<'_> {
    pub(super) async fn copy_rules(&mut self) -> Result<(), Failure> {
        let (mirror, definition) = (self.mirror, &self.plan.definition);
        let has_mirror_topic = mirror
            .topics(&mirror.shard().image())
            .iter()
            .any(|one| one.link.phase.is_mirror());
        if definition.quotas && has_mirror_topic {
            let quotas = self
                .source
                .quotas()
                .await
                .map_err(|error| format!("quotas are not copied: {error}"))?;
            let alterations = quotas.into_iter().filter_map(|quota| {
                let rates = quota
                    .limits
                    .into_iter()
                    .filter(|(key, _)| COPIED_QUOTAS.contains(&key.as_str()));
                let ops: Vec<_> = rates
                    .map(|(key, limit)| QuotaOp {
                        key,
                        value: Some(limit),
                    })
                    .collect();
                (!ops.is_empty()).then_some(QuotaAlteration {
                    entity: quota.entity.into_iter().collect(),
                    ops,
                })
            });
            let alterations: Vec<_> = alterations.collect();
            let altered = mirror
                .context
                .change(|decider| Ok(decider.alter_client_quotas(&alterations, false)))
                .await?;
            self.problems
                .extend(altered.into_iter().filter_map(|(_, outcome)| {
                    Some(format!("a quota is not copied: {}", outcome.err()?))
                }));
        }
        if !definition.acls || !has_mirror_topic {
            return Ok(());
        }
        let Some(listed) = self
            .source
            .acls(None)
            .await
            .map_err(|error| format!("ACLs are not copied, see --no-acls: {error}"))?
        else {
            return Ok(());
        };
        if mirror.shard().authorizer().is_none() && !listed.is_empty() {
            self.problems.push(
                "the source has ACLs, which have no effect here without an authorizer: see \
                `klamm secure`"
                    .to_owned(),
            );
        }
        let refused = mirror.context.change(|decider| {
            let (image, mut changes) = (decider.image, AclChanges::default());
            let edited = mirror.edited(decider, |definition| {
                changes = AclChanges::of(
                    image,
                    &mirror.name,
                    &self.plan.selector,
                    &listed,
                    &definition.copied_acls,
                );
                definition.copied_acls = std::mem::take(&mut changes.copied);
            })?;
            changes.records.extend(edited.records);
            Ok(Decision {
                records: changes.records,
                reply: changes.refused,
            })
        });
        self.problems.extend(refused.await?);
        Ok(())
    }
}
