//! The output of a client program: one JSON object per line.
//!
//! | line | meaning |
//! |---|---|
//! | `{"begin": "codec/lz4"}` | a check starts; its time limit runs from here |
//! | `{"check": "codec/lz4", "ok": true, "detail": "…"}` | its outcome |
//! | `{"skipped": "TestShareGroup", "detail": "…"}` | a check does not run, for this reason |
//! | `{"broker": "kill"}` | kill -9 the broker and restart it; `ready` is sent to standard input |
//! | `{"broker": "stop"}` | the same with SIGTERM |
//! | `{"down": 2}` | stop only the second broker, with SIGTERM; `ready` follows |
//! | `{"broker": "up"}` | start it again; `ready` follows |
//! | `{"kill": 2}` | kill -9 only the second broker, and restart it; `ready` follows |
//! | `{"done": true}` | the program has finished all checks |
//!
//! All other lines are output of the client library, and are kept in its log.

use serde_json::Value;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Line {
    Begin(String),
    Check {
        name: String,
        ok: bool,
        detail: String,
    },
    Skipped {
        name: String,
        reason: String,
    },
    Kill,
    Stop,
    Down(usize),
    KillOne(usize),
    Up,
    Done,
    Noise,
}

impl Line {
    pub(crate) fn parse(text: &str) -> Self {
        if !text.starts_with('{') {
            return Self::Noise;
        }
        let Ok(value) = serde_json::from_str::<Value>(text) else {
            return Self::Noise;
        };
        let text_of = |key: &str| value.get(key).and_then(Value::as_str).map(str::to_owned);
        if let Some(name) = text_of("begin") {
            return Self::Begin(name);
        }
        if let Some(name) = text_of("check") {
            let ok = value.get("ok").and_then(Value::as_bool).unwrap_or(false);
            return Self::Check {
                name,
                ok,
                detail: text_of("detail").unwrap_or_default(),
            };
        }
        if let Some(name) = text_of("skipped") {
            let reason = text_of("detail").unwrap_or_default();
            return Self::Skipped { name, reason };
        }
        if let Some(number) = value.get("down").and_then(Value::as_u64) {
            return Self::Down(usize::try_from(number).unwrap_or_default());
        }
        if let Some(number) = value.get("kill").and_then(Value::as_u64) {
            return Self::KillOne(usize::try_from(number).unwrap_or_default());
        }
        match text_of("broker").as_deref() {
            Some("kill") => Self::Kill,
            Some("stop") => Self::Stop,
            Some("up") => Self::Up,
            _ if value.get("done").is_some() => Self::Done,
            _ => Self::Noise,
        }
    }
}
