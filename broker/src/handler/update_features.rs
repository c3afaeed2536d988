//! UpdateFeatures (KIP-584): changes feature levels, for `kafka-features.sh upgrade` and
//! `downgrade`.

use klamm_control_plane::controller::change;
use klamm_metadata::controller::FeatureUpdate;
use klamm_protocol::messages::update_features_request::{FeatureUpdateKey, UpdateFeaturesRequest};
use klamm_protocol::messages::update_features_response::{
    UpdatableFeatureResult, UpdateFeaturesResponse,
};

use super::refusal;
use crate::handler::call::Call;

/// The last version whose response has a result for each feature.
const RESULTS_UNTIL: i16 = 1;

const UPGRADE: i8 = 1;
const UNSAFE_DOWNGRADE: i8 = 3;

pub(crate) fn handle(call: Call, request: UpdateFeaturesRequest) {
    let controller = call.broker.controller.clone();
    let version = call.version();
    call.reply_later(async move {
        let updates: Vec<_> = request
            .feature_updates
            .iter()
            .map(|update| wanted(update, version))
            .collect();
        let decided = change(&controller, |decider| {
            decider.update_features(&updates, request.validate_only)
        });
        let (code, text) = match decided.await {
            Ok(outcome) => refusal::of_outcome(&outcome),
            Err(error) => refusal::undecided(error),
        };
        let response = UpdateFeaturesResponse::default()
            .with_error_code(code)
            .with_error_message(text);
        if code != 0 || version > RESULTS_UNTIL {
            return response;
        }
        let results = request.feature_updates.iter().map(|update| {
            UpdatableFeatureResult::default()
                .with_feature(update.feature.clone())
                .with_error_message(None)
        });
        response.with_results(results.collect())
    });
}

fn wanted(update: &FeatureUpdateKey, version: i16) -> FeatureUpdate {
    let upgrade_type = match (version, update.allow_downgrade) {
        (0, true) => UNSAFE_DOWNGRADE,
        (0, false) => UPGRADE,
        _ => update.upgrade_type,
    };
    FeatureUpdate {
        name: update.feature.to_string(),
        level: update.max_version_level,
        upgrade_type,
    }
}
