//! Requests about mirrors.

use hyper::StatusCode;
use klamm_admin_api::mirror::{MirrorChange, MirrorCommand, MirrorOptions};
use klamm_admin_api::to_json;
use klamm_http::Parameters;
use klamm_mirror::first_names;
use klamm_mirror_service::{MirrorError, verification};
use serde::de::DeserializeOwned;

use super::archive::{StateOf, job_response};
use super::call::{Call, Failure, Outcome, json, malformed};

/// The largest body of a request. It may contain certificates, or the names of many topics.
const BODY_BYTES_MAX: usize = 64 << 10;

pub(super) const VERIFICATION: StateOf = |broker, number| broker.mirrors.verification.state(number);

/// `GET /mirrors`: the status of all mirrors, or of the one in `?name=`.
pub(super) async fn list(call: Call<'_>) -> Outcome {
    let mut parameters = Parameters::decoded(call.query);
    let name = parameters.text("name");
    parameters.end().map_err(malformed)?;
    let wanted = name.clone();
    let status = call
        .ask(async move |broker| broker.mirrors.status(wanted.as_deref()).await)
        .await?;
    match name {
        Some(name) if status.mirrors.is_empty() => Err(failure(MirrorError::Missing(name))),
        _ => Ok(json(&to_json(&status))),
    }
}

/// `POST /mirrors`: creates a mirror.
pub(super) async fn create(mut call: Call<'_>) -> Outcome {
    let options: MirrorOptions = body(&mut call).await?;
    let created = call
        .ask(async move |broker| broker.mirrors.create(options).await)
        .await?;
    respond(&call, "create", created).await
}

/// `POST /mirrors/NAME/ACTION`.
pub(super) async fn change(mut call: Call<'_>) -> Outcome {
    let (name, action) = call.name.rsplit_once('/').unwrap_or_default();
    let name = name.to_owned();
    let mut action = action.to_owned();
    let changed = match action.as_str() {
        "set" => {
            let options = body(&mut call).await?;
            call.ask(async move |broker| broker.mirrors.set(&name, options).await)
                .await?
        }
        "delete" => {
            check_options(&action, &body(&mut call).await?)?;
            call.ask(async move |broker| broker.mirrors.delete(&name).await)
                .await?
        }
        _ => {
            let command: MirrorCommand = body(&mut call).await?;
            check_options(&action, &command)?;
            let word = action.clone();
            let flags = [
                (command.force, " by force"),
                (command.dry_run, " as a dry run"),
                (command.accept_gap, " accepting a gap"),
            ];
            action.extend(
                flags
                    .iter()
                    .filter(|(is_set, _)| *is_set)
                    .map(|(_, text)| *text),
            );
            action.extend(command.groups.iter().map(|group| format!(" {group:?}")));
            let done = call
                .ask(async move |broker| broker.mirrors.command(&name, &word, &command).await)
                .await?;
            done.ok_or_else(|| {
                Failure::new(
                    StatusCode::NOT_FOUND,
                    "the action must be set, pause, resume, take, promote, revert, resync, unfence or \
                delete",
                )
            })?
        }
    };
    respond(&call, &action, changed).await
}

/// Refuses the options that would limit an action, if it does not have them. It would do more than was asked for.
fn check_options(action: &str, command: &MirrorCommand) -> Result<(), Failure> {
    let has_dry_run = !matches!(action, "delete" | "pause" | "resume" | "take");
    let has_topics = !matches!(action, "delete" | "pause" | "take");
    let has_groups = !matches!(
        action,
        "delete" | "pause" | "resume" | "promote" | "resync" | "unfence"
    );
    let lacking = match command {
        _ if command.dry_run && !has_dry_run => "has no dry run",
        _ if !command.topics.is_empty() && !has_topics => "cannot be limited to topics",
        _ if !command.groups.is_empty() && !has_groups => "cannot be limited to groups",
        _ => return Ok(()),
    };
    Err(malformed(format!(
        "{action} {lacking}; nothing was changed"
    )))
}

/// `POST /mirror-verification?topic=NAME`: starts to compare the partitions that this broker leads.
pub(super) async fn verify(mut call: Call<'_>) -> Outcome {
    let topic = call.only_topic().await?;
    job_response(
        call.ask(async move |broker| verification::begin(&broker.mirrors, topic))
            .await?,
    )
}

async fn body<T: DeserializeOwned + Default>(call: &mut Call<'_>) -> Result<T, Failure> {
    call.refuse_query()?;
    let body = call.read_body(BODY_BYTES_MAX).await?;
    if body.is_empty() {
        return Ok(T::default());
    }
    // The parser's other messages could quote a password.
    serde_json::from_slice(&body).map_err(|error| match error.to_string() {
        message if message.starts_with("unknown field") => malformed(message),
        _ => malformed(format!(
            "the body is not a JSON object with the options of `klamm mirror` line={} column={}",
            error.line(),
            error.column()
        )),
    })
}

/// Adds a change to the audit log, and responds with it.
async fn respond(
    call: &Call<'_>,
    action: &str,
    changed: Result<MirrorChange, MirrorError>,
) -> Outcome {
    let changed = changed.map_err(failure)?;
    let client = call.client.clone();
    let change = format!(
        "mirror {} {action} {}",
        changed.name,
        first_names(&changed.topics)
    );
    call.ask(async move |broker| client.report_change(&broker, change.trim_end().to_owned()))
        .await?;
    Ok(json(&to_json(&changed)))
}

fn failure(error: MirrorError) -> Failure {
    let status = match &error {
        MirrorError::Request(_) => StatusCode::BAD_REQUEST,
        MirrorError::Missing(_) => StatusCode::NOT_FOUND,
        MirrorError::Conflict(_) | MirrorError::Refused(_) => StatusCode::CONFLICT,
        MirrorError::Source(_) => StatusCode::FAILED_DEPENDENCY,
        MirrorError::NoController => StatusCode::MISDIRECTED_REQUEST,
        MirrorError::Metadata(_) => StatusCode::SERVICE_UNAVAILABLE,
    };
    Failure::new(status, error)
}
