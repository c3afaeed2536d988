//! Error codes and texts for requests that the controller refuses.

use klamm_control_plane::controller::requests::NO_CONTROLLER;
use klamm_metadata::Refusal;
use klamm_metadata::controller::{AlterReply, AlterResource};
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
