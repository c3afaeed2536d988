//! Searches a topic, and streams the matching records.
//!
//! The request becomes a [`Plan`]: a range of offsets for each partition. The [`Scan`] reads them in
//! small steps, and the [`Report`] sends what it finds. A search has no state in the broker once its
//! connection is closed: its [`Cursor`] says what is left.
//!
//! Invariant: a search ends as `finished` only if it has read every record of its ranges. It also reports the
//! offsets that open transactions hold back.

mod cursor;
mod held;
mod pace;
mod plan;
mod report;
mod scan;
mod slice;

use std::rc::Rc;

use klamm_client::{Isolation, Topic};
use klamm_http::Parameters;
use klamm_http::response::{self, Response};
use klamm_metadata::acl::{Operation, Resource};
use klamm_model::SeekPosition;
use klamm_search::{Matcher, Presentation, Query};
use klamm_view::time::{self, Window};

use self::cursor::{Cursor, Span};
use self::plan::Plan;
use self::report::{Report, silence_max};
use self::scan::{Limits, Scan};
use crate::caller::Caller;
use crate::error::ApiError;
use crate::gateway::in_background;
use crate::input::malformed;
use crate::selection::{parse_position, select_partitions};

/// The limit on concurrent searches and live views. They share the gateway's two background threads.
pub(crate) const RUNNING_MAX: usize = 32;

/// Checks the request, and starts the search. It runs until it ends or the client disconnects.
pub(crate) async fn start(
    caller: &Rc<Caller>,
    topic: &str,
    mut parameters: Parameters,
    is_proxied: bool,
) -> Result<Response, ApiError> {
    // 1. Parse the request.
    let [key, text, filter] = ["key", "text", "filter"].map(|name| parameters.text(name));
    let presentation = Presentation {
        decodes: parameters.flag("decode")?,
        preview_bytes: parameters.number("preview")?,
    };
    let limits = Limits {
        records: parameters.number("limit")?.unwrap_or(u64::MAX),
        bytes: parameters.number("max_bytes")?.unwrap_or(u64::MAX),
    };
    let isolation = isolation(&mut parameters)?;
    let has_events = parameters.flag("events")?;
    let is_download = parameters.flag("download")?;
    let topic = caller.kafka.topic(topic).await?;
    let cursor = cursor(&mut parameters, &topic)?;
    let is_newest_first = is_newest_first(&mut parameters, &cursor)?;
    parameters.end()?;

    // 2. Check and plan before the response begins, while an error can still have its own status.
    check_permission(caller, &topic).await?;
    let gateway = caller.gateway();
    let permit = gateway.searches.clone().try_acquire_owned();
    let permit = permit.map_err(|_| {
        ApiError::Busy(format!("{RUNNING_MAX} searches are running on this broker"))
    })?;
    // Regular expressions can take long to compile.
    let query =
        in_background(move || Query::new(key.as_deref(), text.as_deref(), filter.as_deref()));
    let query = query.await?;
    let mut plan = Plan::make(caller, topic, cursor, isolation, query.key()).await?;
    if is_newest_first {
        plan.reverse();
    }
    // A response without events cannot say that a partition is missing, so it has to fail.
    if !has_events && let Some(problem) = plan.problems.pop() {
        return Err(problem.error);
    }
    // 3. Stream the results from a task, which holds the permit until it ends.
    let (mut response, parts) = response::lines();
    if is_download {
        response::offer_as_file(&mut response, &format!("{}.ndjson", plan.topic.name));
    }
    let held = held::count(&plan.held);
    response
        .headers_mut()
        .insert("klamm-held-offsets", held.into());
    let matcher = Matcher::new(
        &plan.topic.name,
        query,
        presentation,
        gateway.schemas.clone(),
    );
    let report = Report::new(
        parts.clone(),
        has_events,
        silence_max(plan.follows(), is_proxied),
    );
    let scan = Scan::new(caller.clone(), plan, matcher, limits, report);
    tokio::task::spawn_local(async move {
        tokio::select! {
            _ = scan.run() => {}
            () = parts.closed() => {}
        }
        drop(permit);
    });
    Ok(response)
}

fn isolation(parameters: &mut Parameters) -> Result<Isolation, ApiError> {
    match parameters.text("isolation").as_deref() {
        None | Some("read_committed") => Ok(Isolation::Committed),
        Some("read_uncommitted") => Ok(Isolation::Uncommitted),
        Some(_) => Err(malformed(
            "isolation must be read_committed or read_uncommitted",
        )),
    }
}

fn is_newest_first(parameters: &mut Parameters, cursor: &Cursor) -> Result<bool, ApiError> {
    match parameters.text("order").as_deref() {
        None | Some("oldest") => Ok(false),
        Some("newest") if cursor.spans.values().all(|span| span.until.is_some()) => Ok(true),
        Some("newest") => Err(malformed(
            "follow=true has no newest record: leave out order",
        )),
        Some(_) => Err(malformed("order must be oldest or newest")),
    }
}

/// The spans to search: from the parameter `cursor` if there is one, and otherwise from `from`, `until` and
/// `partition`.
fn cursor(parameters: &mut Parameters, topic: &Topic) -> Result<Cursor, ApiError> {
    let mut position = |name| {
        let position = parameters.text(name);
        position.map(|text| parse_position(name, &text)).transpose()
    };
    let from = position("from")?;
    let until = position("until")?;
    let partitions = parameters.text("partition");
    let follows = parameters.flag("follow")?;
    if follows && until.is_some() {
        return Err(malformed("follow=true has no end: leave out until"));
    }
    let late_by = parameters.text("late_by");
    let late_by = late_by.map(|text| time::parse_length(&text)).transpose();
    let late_by = late_by.map_err(|error| malformed(format!("late_by: {error}")))?;
    let mut cursor = match parameters.text("cursor") {
        Some(text) => Cursor::parse(&text)?,
        None => {
            let (span, window) = range(from.unwrap_or(SeekPosition::Beginning), until, late_by)?;
            let partitions = select_partitions(topic, partitions.as_deref())?.into_iter();
            let spans = partitions
                .map(|partition| (partition.number(), span))
                .collect();
            Cursor { spans, window }
        }
    };
    for span in cursor.spans.values_mut().filter(|_| !follows) {
        span.until.get_or_insert(SeekPosition::End);
    }
    Ok(cursor)
}

/// The span to read, and the window of timestamps to match in it. A record that arrives late can be at any later
/// offset, so a search for a time has to read to the partition's end, unless `late_by` bounds the delay.
fn range(
    from: SeekPosition,
    until: Option<SeekPosition>,
    late_by: Option<i64>,
) -> Result<(Span, Window), ApiError> {
    let window = Window {
        from: from.time(),
        until: until.and_then(SeekPosition::time),
    };
    let until = match (window.until, late_by) {
        (Some(time), _) if window.from > Some(time) => {
            return Err(malformed("until is earlier than from"));
        }
        (Some(time), Some(late_by)) => Some(SeekPosition::Time(time.saturating_add(late_by))),
        (Some(_), None) => Some(SeekPosition::End),
        (None, Some(_)) => return Err(malformed("late_by needs a time as until")),
        (None, None) => until,
    };
    Ok((Span { from, until }, window))
}

/// Checks the permission before the response begins, and even if there is nothing to read.
async fn check_permission(caller: &Caller, topic: &Topic) -> Result<(), ApiError> {
    if caller.may(Operation::Read, Resource::topic(&topic.name)) {
        return Ok(());
    }
    let kafka = &caller.kafka;
    let own = caller.cluster().own;
    // This fetch is expected to be refused. It is sent so that the audit log records the attempt.
    let refused = kafka.fetch(own, &topic.name, &[(0, 0)], Isolation::Committed);
    refused.await?;
    let user = &caller.principal;
    let name = &topic.name;
    let text = format!("{user} needs the permission Read on the topic {name}");
    Err(ApiError::Denied(text))
}
