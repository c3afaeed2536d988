//! Error codes and texts for requests that the controller refuses.

use klamm_control_plane::controller::Controller;
use klamm_control_plane::controller::requests::NO_CONTROLLER;
use klamm_metadata::controller::{AlterReply, AlterResource, ConfigChange};
use klamm_metadata::{Refusal, ResourceKind};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::{StrBytes, text_of};

/// The error code of a refusal, and the text that tools show.
pub(crate) fn told(refusal: &Refusal) -> (i16, Option<StrBytes>) {
    (refusal.code(), Some(text_of(&refusal.to_string())))
}

/// The error code and text for a request that no controller has decided about.
pub(crate) fn undecided(error: ErrorCode) -> (i16, Option<StrBytes>) {
    let text = match error {
        ErrorCode::NotController => NO_CONTROLLER,
        other => other.message(),
    };
    (error.code(), Some(text_of(text)))
}

/// The error code and text for the outcome of a request; 0 and `None` if it succeeded.
pub(crate) fn of_outcome<T>(outcome: &Result<T, Refusal>) -> (i16, Option<StrBytes>) {
    match outcome {
        Ok(_) => (0, None),
        Err(refusal) => told(refusal),
    }
}

/// The outcome of changing the settings of one resource.
pub(crate) struct AlterOutcome {
    pub(crate) kind: i8,
    pub(crate) name: StrBytes,
    pub(crate) code: i16,
    pub(crate) text: Option<StrBytes>,
}

/// The outcome for each resource: the controller's decision, or the same error for all if there was
/// none.
pub(crate) fn of_alterations<C>(
    decided: Result<AlterReply, ErrorCode>,
    resources: &[AlterResource<C>],
) -> Vec<AlterOutcome> {
    let altered = |kind, name: &str, (code, text)| AlterOutcome {
        kind,
        name: text_of(name),
        code,
        text,
    };
    match decided {
        Ok(outcomes) => outcomes
            .iter()
            .map(|(kind, name, outcome)| altered(*kind, name, of_outcome(outcome)))
            .collect(),
        Err(error) => {
            let told = undecided(error);
            resources
                .iter()
                .map(|resource| altered(resource.kind, &resource.name, told.clone()))
                .collect()
        }
    }
}

/// The resources whose settings were changed.
pub(crate) fn done<'a, C>(
    resources: &'a [AlterResource<C>],
    altered: &'a [AlterOutcome],
) -> impl Iterator<Item = &'a AlterResource<C>> {
    resources.iter().filter(|resource| {
        let mut results = altered.iter();
        let result = results.find(|r| r.kind == resource.kind && *r.name == *resource.name);
        result.is_some_and(|result| result.code == 0)
    })
}

/// Names the settings of brokers that would be accepted but have no effect, in the text of a response without an error.
/// Kafka's clients ignore that text. `klamm config set` asks for it with `validate_only`, and then refuses.
pub(crate) fn describe_without_effect(
    controller: &Controller,
    validated: &mut [AlterOutcome],
    resources: &[AlterResource<ConfigChange>],
) {
    let config = controller.shard.config();
    let is_valid_broker = |outcome: &&mut AlterOutcome| {
        outcome.code == 0 && outcome.kind == ResourceKind::Broker as i8
    };
    for outcome in validated.iter_mut().filter(is_valid_broker) {
        let resource = resources
            .iter()
            .find(|resource| resource.kind == outcome.kind && *resource.name == *outcome.name);
        let changes = resource.iter().flat_map(|resource| &resource.changes);
        let with_value = changes.filter(|change| change.value.is_some());
        let reasons = with_value.filter_map(|change| config.why_without_effect(&change.key));
        let text = reasons.collect::<Vec<_>>().join("; ");
        outcome.text = (!text.is_empty()).then(|| text_of(&text));
    }
}

/// Warns of settings of brokers and topics that were accepted but have no effect. `set_by` returns
/// the setting to which a change gives a value, if it does.
pub(crate) fn warn_without_effect<C>(
    controller: &Controller,
    altered: &[AlterOutcome],
    resources: &[AlterResource<C>],
    set_by: impl Fn(&C) -> Option<&str>,
) {
    let config = controller.shard.config();
    for resource in done(resources, altered) {
        for name in resource.changes.iter().filter_map(&set_by) {
            if resource.kind == ResourceKind::Topic as i8 {
                controller
                    .warnings
                    .of_setting(&controller.shard, &resource.name, name);
            } else if resource.kind == ResourceKind::Broker as i8
                && let Some(warning) = config.why_without_effect(name)
            {
                tracing::warn!("{warning}");
            }
        }
    }
}
