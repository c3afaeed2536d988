//! The address of a Lambda function.

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

/// The URL of the operation Invoke.
pub(super) fn url(endpoint: Option<&str>, region: &str, function: &str) -> String {
    const RESERVED: &AsciiSet = &CONTROLS.add(b':').add(b'$');
    let domain = if region.starts_with("cn-") {
        "amazonaws.com.cn"
    } else {
        "amazonaws.com"
    };
    let regional = format!("https://lambda.{region}.{domain}");
    let server = endpoint.unwrap_or(&regional).trim_end_matches('/');
    let function = utf8_percent_encode(function, RESERVED);
    format!("{server}/2015-03-31/functions/{function}/invocations")
}
