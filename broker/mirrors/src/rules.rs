//! Copies the source's rules for its clients, on the controller: ACLs, quotas, the settings of groups, and push
//! subscriptions. Each round also looks for what a standby [lacks](uncopied).

mod acls;
mod group_settings;
mod subscriptions;
mod uncopied;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_metadata::Acl;
use klamm_metadata::controller::{QuotaAlteration, QuotaOp};
use klamm_mirror_client::Source;
use klamm_model::Instant;

use super::rounds::Rounds;
use super::{Mirror, MirrorError};

/// How often the rules are compared, and how soon again after a failure.
const INTERVAL: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How often to check for new topics or groups, which need their rules at once.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a command waits for a round.
const ROUND_TIMEOUT: Duration = Duration::from_secs(4);
/// The quotas that mean the same here.
const COPIED_QUOTAS: [&str; 2] = ["producer_byte_rate", "consumer_byte_rate"];

#[derive(Default)]
pub(super) struct RuleCopier {
    pub(super) rounds: Rounds,
    /// The ACLs that were removed here lately, and when. Every broker notes them, to be ready as controller.
    removed_acls: RefCell<BTreeMap<Acl, Instant>>,
    /// The status lines from the last comparison with a Klamm source.
    pub(super) uncopied: RefCell<Vec<String>>,
}

/// The numbers of a mirror's topics and groups. A change of either starts a round.
#[derive(PartialEq, Eq)]
struct MirrorSize {
    following_topics: usize,
    groups: usize,
}

/// `None` unless this broker is the controller.
fn mirror_size(mirror: &Mirror) -> Option<MirrorSize> {
    let image = mirror.shard().image();
    mirror.shard().is_controller().then(|| MirrorSize {
        following_topics: image
            .links()
            .filter(|(_, link)| link.mirror == mirror.name && link.phase.fetches())
            .count(),
        groups: image.mirrored_groups(&mirror.name).count(),
    })
}

/// Copies until the mirror is deleted.
pub(super) async fn run(mirror: Rc<Mirror>) {
    let rounds = &mirror.rules.rounds;
    let clock = mirror.shard().clock;
    while !mirror.is_deleted.get() {
        let size_before = mirror_size(&mirror);
        mirror.rules.forget_old_removals(clock.now());
        let copied = rounds
            .run(&mirror.name, async |problems| {
                copy_all(&mirror, problems).await
            })
            .await;
        let due = clock.now()
            + if copied.is_ok() {
                INTERVAL
            } else {
                RETRY_INTERVAL
            };
        while clock.now() < due && !mirror.is_deleted.get() {
            let is_wanted = tokio::time::timeout(SIZE_CHECK_INTERVAL, rounds.wanted.wait())
                .await
                .is_ok();
            if is_wanted || mirror_size(&mirror) != size_before {
                break;
            }
        }
    }
}

/// Requests a new round of copying, and waits for it. If the mirror copies ACLs, the round has to finish before
/// topics change sides, because a permission that the source has revoked would otherwise stay. If the mirror does
/// not copy ACLs, a timeout is ignored.
pub(super) async fn copy_now(mirror: &Mirror) -> Result<(), String> {
    match mirror.rules.rounds.request(ROUND_TIMEOUT).await {
        Some(copied) => copied,
        None if mirror.compiled().definition.acls => Err(format!(
            "the ACLs were not copied within {ROUND_TIMEOUT:?}: try again, or see --no-acls"
        )),
        None => Ok(()),
    }
}

/// Runs one round. Only a failure to copy ACLs is an error, which blocks commands; others are added to `problems`.
async fn copy_all(mirror: &Rc<Mirror>, problems: &mut Vec<String>) -> Result<(), String> {
    // The task that copies topics reports why there is no source.
    let (Some(size), Ok(source)) = (mirror_size(mirror), mirror.source()) else {
        return Ok(());
    };
    let compiled = mirror.compiled();
    let copied = match compiled.definition.acls {
        true => acls::copy(mirror, &source, problems).await,
        false => Ok(()),
    };
    if size.following_topics > 0
        && compiled.definition.quotas
        && let Err(reason) = copy_quotas(mirror, &source, problems).await
    {
        problems.push(format!("quotas are not copied: {reason}"));
    }
    if (size.following_topics > 0 || is_in_pair(mirror))
        && let Err(reason) = group_settings::copy(mirror, &source, problems).await
    {
        problems.push(format!("the settings of groups are not copied: {reason}"));
    }
    if let Err(reason) = subscriptions::copy(mirror, &source, problems).await {
        problems.push(format!("push subscriptions are not copied: {reason}"));
    }
    let is_standby =
        size.following_topics > 0 && !mirror.copier.described_klamm_topics().is_empty();
    let uncopied = match is_standby {
        true => uncopied::find(mirror, &source).await,
        false => Vec::new(),
    };
    mirror.rules.uncopied.replace(uncopied);
    copied.map_err(|reason| format!("ACLs are not copied, see --no-acls: {reason}"))
}

/// Whether the source follows this cluster, or has taken over from it.
fn is_in_pair(mirror: &Mirror) -> bool {
    mirror.compiled().definition.is_standby || mirror.copier.is_followed()
}

async fn copy_quotas(
    mirror: &Mirror,
    source: &Source,
    problems: &mut Vec<String>,
) -> Result<(), MirrorError> {
    let alterations = source.quotas().await?.into_iter().filter_map(|quota| {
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
    let refusals = altered.into_iter().filter_map(|(_, outcome)| outcome.err());
    problems.extend(refusals.map(|refusal| format!("a quota is not copied: {refusal}")));
    Ok(())
}
