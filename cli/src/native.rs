//! Calls of librdkafka that the crate `rdkafka` does not offer, or whose results it does not pass
//! on completely.
//!
//! `rdkafka` cannot change single settings ([`settings`]), ACLs ([`acls`]) and users ([`users`]). For
//! refused topics it keeps only the error code, and would lose the broker's explanation of what is
//! wrong ([`topics`]). For refused records only the code can be shown: librdkafka frees the
//! explanation before it reports the record. Only this module and its children have `unsafe` code,
//! so the one call of glibc, in `name_service`, is here too.
#![expect(
    unsafe_code,
    reason = "calls of librdkafka that the crate rdkafka has no safe form of"
)]

pub(crate) mod acls;
#[cfg(target_env = "gnu")]
pub(crate) mod name_service;
pub(crate) mod offsets;
pub(crate) mod settings;
pub(crate) mod topics;
pub(crate) mod users;

use std::ffi::{CStr, CString, c_char};
use std::ptr;
use std::time::Duration;

use rdkafka::bindings as native;
use rdkafka::bindings::rd_kafka_admin_op_t as Operation;
use rdkafka::consumer::Consumer as _;
use rdkafka::types::{RDKafkaErrorCode, RDKafkaRespErr};

use self::topics::Refusal;
use crate::cluster::Cluster;
use crate::error::{CliError, reason};

/// Size of the buffer for librdkafka's description of an invalid request.
const ERROR_TEXT_BYTES: usize = 512;

/// Sends an admin request and waits for the answer. If only one broker can answer, `broker` names
/// it.
///
/// `send` receives the client, the options and the queue, which are valid until it returns.
///
/// # Errors
/// The whole request was refused, or not answered in time.
fn call(
    cluster: &Cluster,
    what: &str,
    operation: Operation,
    broker: Option<i32>,
    send: impl FnOnce(
        *mut native::rd_kafka_t,
        *const native::rd_kafka_AdminOptions_t,
        *mut native::rd_kafka_queue_t,
    ),
) -> Result<Event, CliError> {
    let event = call_unchecked(cluster, operation, broker, send)?;
    event.check(what, cluster.timeout().as_secs())?;
    Ok(event)
}

/// Like [`call`], but leaves it to the caller to check whether the request was refused.
fn call_unchecked(
    cluster: &Cluster,
    operation: Operation,
    broker: Option<i32>,
    send: impl FnOnce(
        *mut native::rd_kafka_t,
        *const native::rd_kafka_AdminOptions_t,
        *mut native::rd_kafka_queue_t,
    ),
) -> Result<Event, CliError> {
    let client = cluster.consumer().client().native_ptr();
    // SAFETY: the client lives as long as `cluster`, which is borrowed; the options and the queue
    // are ours until they are dropped at the end, after the last call that uses them.
    let (options, queue) = unsafe {
        let options = native::rd_kafka_AdminOptions_new(client, operation);
        (Options(options), Queue(native::rd_kafka_queue_new(client)))
    };
    options.set_timeout(cluster.timeout())?;
    if let Some(broker) = broker {
        options.set_broker(broker)?;
    }
    // librdkafka accepts this option only for these two requests.
    if [
        Operation::RD_KAFKA_ADMIN_OP_CREATETOPICS,
        Operation::RD_KAFKA_ADMIN_OP_CREATEPARTITIONS,
    ]
    .contains(&operation)
    {
        options.set_operation_timeout(cluster.timeout())?;
    }
    send(client, options.0, queue.0);
    // librdkafka applies the timeout itself. One more second lets its own error arrive.
    let timeout = cluster.timeout() + Duration::from_secs(1);
    // SAFETY: the queue is valid; the event that comes, or null, is ours.
    let event = unsafe { native::rd_kafka_queue_poll(queue.0, milliseconds(timeout)) };
    Ok(Event(event))
}

/// Calls a constructor of librdkafka, which describes an error in the buffer that it receives.
fn construct<T>(
    what: &str,
    make: impl FnOnce(*mut c_char, usize) -> *mut T,
) -> Result<*mut T, CliError> {
    let mut why = [0; ERROR_TEXT_BYTES];
    let object = make(why.as_mut_ptr(), why.len());
    match object.is_null() {
        true => Err(CliError::Usage(format!(
            "{what}: {}",
            copy_c_string(why.as_ptr())
        ))),
        false => Ok(object),
    }
}

/// The refusal that an error of librdkafka describes; `None` if there is no error.
///
/// # Safety
/// The error must be valid or null.
unsafe fn failure(name: String, error: *const native::rd_kafka_error_t) -> Option<Refusal> {
    if error.is_null() {
        return None;
    }
    // SAFETY: the caller guarantees that the error is valid, and its text is copied.
    let (code, why) = unsafe {
        let code = native::rd_kafka_error_code(error);
        (code, copy_c_string(native::rd_kafka_error_string(error)))
    };
    match RDKafkaErrorCode::from(code) {
        RDKafkaErrorCode::NoError => None,
        code => {
            let why = broker_explanation(code, &why).to_owned();
            Some(Refusal { name, code, why })
        }
    }
}

/// The meaning of an error code, followed by the broker's explanation if it adds anything.
pub(crate) fn explanation(code: RDKafkaErrorCode, why: &str) -> String {
    match broker_explanation(code, why) {
        "" => reason(code),
        why => format!("{}: {why}", reason(code)),
    }
}

/// The broker's explanation; empty if it only repeats librdkafka's text for the code.
fn broker_explanation(code: RDKafkaErrorCode, why: &str) -> &str {
    let why = why.trim().trim_end_matches('.');
    match why.ends_with(&reason(code)) {
        true => "",
        false => why,
    }
}

fn milliseconds(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}

fn to_c_string(text: &str) -> Result<CString, CliError> {
    CString::new(text)
        .map_err(|_| CliError::Usage("names and settings cannot contain a zero byte".to_owned()))
}

/// Copies a text returned by librdkafka; empty for null.
fn copy_c_string(text: *const c_char) -> String {
    if text.is_null() {
        return String::new();
    }
    // SAFETY: the pointer is not null. librdkafka's texts end with a zero byte and live as long as
    // their owner, which outlives this call.
    unsafe { CStr::from_ptr(text) }
        .to_string_lossy()
        .into_owned()
}

struct Options(*mut native::rd_kafka_AdminOptions_t);

impl Options {
    fn set_timeout(&self, timeout: Duration) -> Result<(), CliError> {
        // SAFETY: the options are ours, and no buffer for an error text is passed.
        let code = unsafe {
            native::rd_kafka_AdminOptions_set_request_timeout(
                self.0,
                milliseconds(timeout),
                ptr::null_mut(),
                0,
            )
        };
        check_code("--timeout", code)
    }

    fn set_broker(&self, id: i32) -> Result<(), CliError> {
        // SAFETY: as above.
        let code =
            unsafe { native::rd_kafka_AdminOptions_set_broker(self.0, id, ptr::null_mut(), 0) };
        check_code("the broker's id", code)
    }

    /// How long the broker may wait until a new topic or partition is ready.
    fn set_operation_timeout(&self, timeout: Duration) -> Result<(), CliError> {
        // SAFETY: as above.
        let code = unsafe {
            native::rd_kafka_AdminOptions_set_operation_timeout(
                self.0,
                milliseconds(timeout),
                ptr::null_mut(),
                0,
            )
        };
        check_code("--timeout", code)
    }
}

fn check_code(what: &str, code: RDKafkaRespErr) -> Result<(), CliError> {
    match RDKafkaErrorCode::from(code) {
        RDKafkaErrorCode::NoError => Ok(()),
        code => Err(CliError::of_code(what, code)),
    }
}

impl Drop for Options {
    fn drop(&mut self) {
        // SAFETY: created by us, and destroyed only here.
        unsafe { native::rd_kafka_AdminOptions_destroy(self.0) }
    }
}

struct Queue(*mut native::rd_kafka_queue_t);

impl Drop for Queue {
    fn drop(&mut self) {
        // SAFETY: created by us, and destroyed only here.
        unsafe { native::rd_kafka_queue_destroy(self.0) }
    }
}

/// The cluster's answer; null if there was none.
struct Event(*mut native::rd_kafka_event_t);

impl Event {
    /// The error code of the whole request.
    fn code(&self) -> RDKafkaErrorCode {
        if self.0.is_null() {
            return RDKafkaErrorCode::OperationTimedOut;
        }
        // SAFETY: the event is valid.
        unsafe { native::rd_kafka_event_error(self.0) }.into()
    }

    fn check(&self, what: &str, seconds: u64) -> Result<(), CliError> {
        match self.code() {
            RDKafkaErrorCode::NoError => Ok(()),
            RDKafkaErrorCode::OperationTimedOut => Err(CliError::TimedOut {
                what: what.to_owned(),
                seconds,
            }),
            _ => {
                // SAFETY: the event is valid, and its text lives as long as the event.
                let why = copy_c_string(unsafe { native::rd_kafka_event_error_string(self.0) });
                Err(refused(what, why))
            }
        }
    }

    /// The result for the kind of request that `read` belongs to. It lives as long as the event.
    fn result<T>(
        &self,
        what: &str,
        read: unsafe extern "C" fn(*mut native::rd_kafka_event_t) -> *const T,
    ) -> Result<*const T, CliError> {
        // SAFETY: the event is valid. The result is null if the event belongs to another request.
        let result = unsafe { read(self.0) };
        match result.is_null() {
            true => Err(refused(what, "the answer belongs to another request")),
            false => Ok(result),
        }
    }
}

fn refused(what: &str, why: impl Into<String>) -> CliError {
    CliError::Refused {
        what: what.to_owned(),
        why: why.into(),
    }
}

impl Drop for Event {
    fn drop(&mut self) {
        if !self.0.is_null() {
            // SAFETY: the queue gave us ownership, and it is destroyed only here.
            unsafe { native::rd_kafka_event_destroy(self.0) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_brokers_reason_follows_the_meaning_of_the_code() {
        let check = |why: &str, expected: &str| {
            assert_eq!(explanation(RDKafkaErrorCode::InvalidConfig, why), expected);
        };
        check("", "Configuration is invalid");
        check(
            "Broker: Configuration is invalid",
            "Configuration is invalid",
        );
        check(
            "retention.ms=x is no number.",
            "Configuration is invalid: retention.ms=x is no number",
        );
    }
}
