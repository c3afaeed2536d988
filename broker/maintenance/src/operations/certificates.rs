//! The certificates of TLS listeners, for the status and the metrics.

use std::time::Duration;

use klamm_identity::certificate::Certificate;
use klamm_model::Timestamp;
use klamm_operations::{Alarm, Code};

/// How long before its end a certificate should have been renewed. Tools that renew them, such as
/// certbot, do so earlier.
const NOTICE_MAX_MS: i64 = 14 * 24 * 3_600_000;
/// For short-lived certificates, the notice is this fraction of their lifetime.
const NOTICE_DIVISOR: i64 = 6;

/// The certificate of a TLS listener that expires first.
#[derive(Clone, Debug)]
pub struct CertificateState {
    /// The name of the listener that presents the certificate.
    pub listener: String,
    begins_at: Timestamp,
    /// The end of the certificate's validity.
    pub expires_at: Timestamp,
    /// Whether the files have changed and cannot be used.
    pub is_outdated: bool,
}

impl CertificateState {
    /// The state of a certificate that was just loaded.
    pub fn new(listener: &str, certificate: &Certificate) -> Self {
        Self {
            listener: listener.to_owned(),
            begins_at: certificate.not_before,
            expires_at: certificate.not_after,
            is_outdated: false,
        }
    }

    /// Returns an alarm if the certificate is invalid, expires soon, or could not be replaced.
    pub fn alarm(&self, now: Timestamp) -> Option<Alarm> {
        let lifetime = self.expires_at.millis() - self.begins_at.millis();
        let notice = NOTICE_MAX_MS.min(lifetime / NOTICE_DIVISOR);
        let (is_problem, mut state) = match now {
            _ if now > self.expires_at => (
                true,
                format!("expired at {}: renew it", format_time(self.expires_at)),
            ),
            _ if now < self.begins_at => (
                true,
                format!(
                    "is not valid before {}: check the clock",
                    format_time(self.begins_at)
                ),
            ),
            _ if now.plus_millis(notice) > self.expires_at => (
                false,
                format!("expires at {}: renew it", format_time(self.expires_at)),
            ),
            _ if self.is_outdated => (false, "stays in use".to_owned()),
            _ => return None,
        };
        if self.is_outdated {
            state.push_str("; its changed files cannot be used, and the broker's log says why");
        }
        Some(Alarm {
            code: Code::Certificate,
            is_problem,
            text: format!("the certificate of the listener {} {state}", self.listener),
        })
    }
}

fn format_time(time: Timestamp) -> String {
    let since_1970 = Duration::from_millis(u64::try_from(time.millis()).unwrap_or(0));
    humantime::format_rfc3339_seconds(std::time::UNIX_EPOCH + since_1970).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_a_note_before_it_expires_and_a_problem_afterwards() {
        let check = |lifetime_hours: i64, hour: i64, expected: Option<bool>| {
            let state = CertificateState {
                listener: "SSL".to_owned(),
                begins_at: Timestamp(0),
                expires_at: Timestamp(lifetime_hours * 3_600_000),
                is_outdated: false,
            };
            let alarm = state.alarm(Timestamp(hour * 3_600_000));
            assert_eq!(alarm.map(|alarm| alarm.is_problem), expected, "{hour}");
        };
        check(365 * 24, 350 * 24, None);
        check(365 * 24, 352 * 24, Some(false));
        check(24, 19, None);
        check(24, 21, Some(false));
        check(24, 25, Some(true));
        check(24, -1, Some(true));
    }
}
