//! Requests about push subscriptions.

use std::rc::Rc;
use std::time::Duration;

use hyper::StatusCode;
use klamm_admin_api::push::{Push, PushProgress, PushState, Pushes};
use klamm_admin_api::to_json;
use klamm_client::Pool;
use klamm_data_plane::peer::wire::ForwardedClient;
use klamm_metadata::acl::Operation;
use klamm_metadata::{PushImage, PushPause};
use klamm_model::TopicName;
use klamm_protocol::OffsetSpec;
use klamm_push::{GROUP_PREFIX, Options, check_name, masked};
use klamm_supervisor::push::changes::{self, NewPush, PushError, definition_of};
use klamm_supervisor::push::{secrets, sharing};
use serde_json::{Map, Value};

use super::access_check::Client;
use super::call::{Call, Failure, Outcome, json, malformed};
use super::gathering;
use super::route::Permission;
use crate::broker::Broker;

/// The largest body of a request. Options have a few hundred bytes.
const BODY_BYTES_MAX: usize = 64 << 10;
/// How long the leaders may take to name offsets. A broker that has passed the request on waits longer.
const LOOKUP_TIME: Duration = Duration::from_secs(6);
/// How far the clock of a client may be ahead.
const CLOCK_SKEW_MS: i64 = 60_000;

/// `GET /push`: all subscriptions, with the progress of all brokers.
pub(super) async fn list(call: Call<'_>) -> Outcome {
    let (others, unreachable) = gathering::of_others::<Pushes>(&call, "/push").await?;
    let subscriptions = call.ask(async move |broker| {
        let mut reports = broker.pushes.reports();
        for push in others.into_iter().flat_map(|other| other.subscriptions) {
            reports.entry(push.name).or_default().add(&push.progress);
        }
        let image = broker.shard.image();
        let described = image.pushes().map(|(name, push)| {
            describe(
                &broker,
                name,
                push,
                reports.remove(name).unwrap_or_default(),
            )
        });
        described.collect()
    });
    Ok(json(&to_json(&Pushes {
        subscriptions: subscriptions.await?,
        unreachable,
    })))
}

/// `POST /push`: creates or replaces a subscription.
pub(super) async fn create(mut call: Call<'_>) -> Outcome {
    call.refuse_query()?;
    let body = call.read_body(BODY_BYTES_MAX).await?;
    let (new, from) = parse(&body, &call.client).map_err(malformed)?;
    let client = call.client.clone();
    let name = new.name.clone();
    let options = new.options.clone();
    let checked = call.ask(async move |broker| {
        let mut needed = vec![
            Permission::Topic(Operation::Read, options.topic.clone()),
            Permission::Group(Operation::Read, format!("{GROUP_PREFIX}{name}")),
        ];
        needed.extend(
            options
                .dead_letters
                .clone()
                .map(|topic| Permission::Topic(Operation::Write, topic)),
        );
        needed
            .into_iter()
            .try_for_each(|permission| check(&broker, &client, permission))?;
        // A time in the future would resolve to the end of the log, and skip all existing records.
        if matches!(from, OffsetSpec::Time(time) if time > broker.shard.clock.wall().millis() + CLOCK_SKEW_MS) {
            return Err(malformed("from is in the future; times without a zone are UTC"));
        }
        changes::check(&broker.controller, &options).map_err(failure)
    });
    checked.await??;
    let starts = offsets(&call, &new.options.topic, from).await?;
    let name = new.name.clone();
    let change = format!("of {}", new.options.topic);
    let creating =
        async move |broker: Rc<Broker>| changes::create(&broker.controller, new, starts).await;
    let push = call.ask(creating).await?.map_err(failure)?;
    respond(&call, (&name, &change), &push, |described, secret| {
        described.secret = secret
    })
    .await
}

fn parse(body: &[u8], client: &Client) -> Result<(NewPush, OffsetSpec), String> {
    let mut fields: Map<String, Value> = serde_json::from_slice(body)
        .map_err(|error| format!("the body is not a JSON object: {error}"))?;
    fields.retain(|_, value| !value.is_null());
    let name = fields
        .remove("name")
        .and_then(|name| name.as_str().map(str::to_owned))
        .unwrap_or_default();
    check_name(&name)?;
    let from = fields.remove("from");
    let spec = match &from {
        None => Some(OffsetSpec::LastStable),
        Some(word) if word == "end" => Some(OffsetSpec::LastStable),
        Some(word) if word == "beginning" => Some(OffsetSpec::LogStart),
        Some(time) => time
            .as_i64()
            .filter(|millis| *millis >= 0)
            .map(OffsetSpec::Time),
    };
    let replaces = fields
        .remove("replace")
        .map_or(Some(false), |flag| flag.as_bool());
    // The parser's own error message would quote the credentials.
    let credentials = fields
        .remove("credentials")
        .map(serde_json::from_value)
        .transpose();
    let credentials = credentials.map_err(|_| "credentials has headers, an object of texts, and oauth, with token_url, client_id, client_secret, scope and audience")?;
    let options: Options =
        serde_json::from_value(fields.into()).map_err(|error| error.to_string())?;
    let new = NewPush {
        name,
        options: options.completed()?,
        credentials,
        user: client.principal.clone(),
        has_start: from.is_some(),
        replaces: replaces.ok_or("replace must be true or false")?,
    };
    Ok((
        new,
        spec.ok_or("from must be beginning, end, or milliseconds since 1970")?,
    ))
}

/// `POST /push/NAME/pause`, `/resume`, `/redrive`, `/rotate` or `/delete`.
pub(super) async fn change(mut call: Call<'_>) -> Outcome {
    call.refuse_query()?;
    call.refuse_body().await?;
    let (name, action) = call.name.rsplit_once('/').unwrap_or_default();
    let user = &call.client.principal;
    let reason = if user.is_broker() {
        PushPause::EndpointGone
    } else {
        PushPause::ByUser(user.to_string())
    };
    let ends = match action {
        "redrive" => dead_letter_ends(&call, name).await?,
        "pause" | "resume" | "rotate" | "delete" => Vec::new(),
        _ => {
            let reason = "the action must be pause, resume, redrive, rotate or delete";
            return Err(Failure::new(StatusCode::NOT_FOUND, reason));
        }
    };
    let words = (name.to_owned(), action.to_owned());
    let changed = call.ask(async move |broker| {
        let controller = &broker.controller;
        let (name, action) = words;
        match action.as_str() {
            "redrive" => changes::redrive(controller, &name, ends).await,
            "rotate" => changes::rotate(controller, &name).await,
            "delete" => changes::delete(controller, &name).await,
            _ => changes::set_pause(controller, &name, (action == "pause").then_some(reason)).await,
        }
    });
    let push = changed.await?.map_err(failure)?;
    let responding = respond(
        &call,
        (name, action),
        &push,
        |described, secret| match action {
            "rotate" => described.secret = secret,
            "delete" => (described.state, described.reason) = (PushState::Deleted, None),
            _ => {}
        },
    );
    responding.await
}

/// The ends of the dead-letter topic, which the subscription's user has to be allowed to read.
async fn dead_letter_ends(call: &Call<'_>, name: &str) -> Result<Vec<i64>, Failure> {
    let mut client = call.client.clone();
    let name = name.to_owned();
    let topic = call.ask(async move |broker| {
        let push = changes::find(&broker.controller, &name).map_err(failure)?;
        let options = definition_of(&broker.shard, &push)
            .map_err(failure)?
            .options;
        changes::check(&broker.controller, &options).map_err(failure)?;
        let topic = options
            .dead_letters
            .ok_or_else(|| malformed("the subscription has no dead-letter topic"))?;
        client.principal = push.user;
        check(
            &broker,
            &client,
            Permission::Topic(Operation::Read, topic.clone()),
        )?;
        Ok(topic)
    });
    offsets(call, &topic.await??, OffsetSpec::LastStable).await
}

async fn offsets(call: &Call<'_>, topic: &str, spec: OffsetSpec) -> Result<Vec<i64>, Failure> {
    let topic = TopicName::new(topic).map_err(malformed)?;
    let own = call.ask(async |broker| broker.shard.node_id).await?;
    let pool = Pool::new(Rc::new(call.subject.data_plane.clone()), "klamm-push", 1);
    let client = ForwardedClient::broker();
    let mut problem = "the leaders do not respond".to_owned();
    // A topic that was just created may need a moment to elect its leaders.
    let found = tokio::time::timeout(LOOKUP_TIME, async {
        loop {
            match pool.offsets(&client, own, &topic, spec).await {
                Ok(offsets) => break offsets,
                Err(error) => problem = error,
            }
            tokio::time::sleep(LOOKUP_TIME / 60).await;
        }
    });
    let found = found.await;
    found.map_err(|_| {
        Failure::new(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("nothing was changed: {problem}"),
        )
    })
}

/// Adds a change to the audit log, and responds with the subscription. `amend` gets its signing secret.
async fn respond(
    call: &Call<'_>,
    (name, change): (&str, &str),
    push: &PushImage,
    amend: impl FnOnce(&mut Push, Option<String>),
) -> Outcome {
    let client = call.client.clone();
    let change = format!("push subscription {name} {change}");
    let name = name.to_owned();
    let push = push.clone();
    let describing = call.ask(async move |broker| {
        client.report_change(&broker, change);
        let described = describe(&broker, &name, &push, PushProgress::default());
        let definition = definition_of(&broker.shard, &push).ok();
        (described, definition.map(|definition| definition.secret))
    });
    let (mut described, secret) = describing.await?;
    amend(&mut described, secret);
    Ok(json(&to_json(&described)))
}

fn check(broker: &Broker, client: &Client, permission: Permission) -> Result<(), Failure> {
    client
        .check(broker, permission)
        .map_err(|denied| Failure::new(StatusCode::FORBIDDEN, denied))
}

fn describe(broker: &Broker, name: &str, push: &PushImage, progress: PushProgress) -> Push {
    let image = broker.shard.image();
    let definition = definition_of(&broker.shard, push);
    let unreadable = definition.as_ref().err().map(PushError::to_string);
    let definition = definition.unwrap_or_default();
    let credentials = secrets::credentials(&broker.shard, &definition);
    let stands_by = sharing::stands_by(&image, &definition);
    let awaits_resync = sharing::awaits_resync(&image, &definition);
    let denial = definition.options.to.parse().ok().and_then(|destination| {
        let allowed = broker.shard.config().push.allow.check(&destination);
        allowed.err().map(|denial| denial.to_string())
    });
    let options = Options {
        to: masked(&definition.options.to),
        ..definition.options
    };
    let partitions = image
        .topic(&options.topic)
        .map(|topic| topic.partitions.len() as u64);
    let dead_letters = options.dead_letters.as_ref();
    let (state, reason) = match partitions {
        _ if unreadable.is_some() => (PushState::Failing, unreadable),
        _ if let Some(pause) = &push.pause => (PushState::Paused, Some(pause.to_string())),
        // Nobody has checked a copy's destination against this cluster's settings.
        _ if stands_by => (PushState::Standby, denial),
        _ if awaits_resync => (
            PushState::Starting,
            Some("its topic or its dead letters are being resynced".to_owned()),
        ),
        _ if let Err(error) = &credentials => (PushState::Failing, Some(error.to_string())),
        None => (
            PushState::Failing,
            Some(format!("there is no topic {}", options.topic)),
        ),
        Some(_) if let Some(name) = dead_letters.filter(|name| image.topic(name).is_none()) => (
            PushState::Failing,
            Some(format!(
                "there is no topic {name}, so bad records hold up their keys"
            )),
        ),
        Some(_) if progress.is_failing => (PushState::Failing, progress.problem.clone()),
        Some(all) if progress.partitions < all => (
            PushState::Starting,
            Some(format!(
                "{} of {all} partitions are being delivered",
                progress.partitions
            )),
        ),
        Some(_) => (PushState::Running, progress.problem.clone()),
    };
    Push {
        name: name.to_owned(),
        user: push.user.to_string(),
        state,
        reason,
        paused_by: match &push.pause {
            Some(PushPause::ByUser(user)) => Some(user.clone()),
            _ => None,
        },
        options: to_json(&options),
        credentials: credentials.unwrap_or_default().names(),
        delay_mean_ms: progress.recent_delays.mean_ms(),
        delay_p99_ms: progress.recent_delays.p99_ms(),
        progress,
        secret: None,
    }
}

fn failure(error: PushError) -> Failure {
    let status = match &error {
        PushError::Request(_) => StatusCode::BAD_REQUEST,
        PushError::Missing => StatusCode::NOT_FOUND,
        PushError::Exists
        | PushError::StandsBy
        | PushError::Credentials(_)
        | PushError::Unreadable(_)
        | PushError::Refused(_) => StatusCode::CONFLICT,
        PushError::NoController => StatusCode::MISDIRECTED_REQUEST,
        PushError::Metadata(_) => StatusCode::SERVICE_UNAVAILABLE,
    };
    Failure::new(status, error)
}
