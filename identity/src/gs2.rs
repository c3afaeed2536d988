//! The beginning of the first message in SCRAM and OAUTHBEARER (RFC 5801): `n,[a=authzid],`. As in
//! Kafka, all text is ASCII.

pub(crate) struct Gs2Header<'a> {
    pub(crate) text: &'a str,
    /// The name under which the client wants to act; empty for its own.
    pub(crate) authzid: String,
}

/// Splits a message after its header. Clients that ask for channel binding begin with `y` or `p`,
/// and are refused.
pub(crate) fn split(message: &str) -> Option<(Gs2Header<'_>, &str)> {
    let (authzid, rest) = message.strip_prefix("n,")?.split_once(',')?;
    let authzid = match authzid {
        "" => String::new(),
        _ => decode_name(authzid.strip_prefix("a=")?)?,
    };
    let text = &message[..message.len() - rest.len()];
    Some((Gs2Header { text, authzid }, rest))
}

pub(crate) fn ascii(message: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(message).ok()?;
    (text.is_ascii() && !text.contains('\0')).then_some(text)
}

/// Names contain `,` as `=2C` and `=` as `=3D`.
pub(crate) fn decode_name(text: &str) -> Option<String> {
    let mut pieces = text.split('=');
    let mut name = pieces.next()?.to_owned();
    for piece in pieces {
        if let Some(rest) = piece.strip_prefix("2C") {
            name.push(',');
            name.push_str(rest);
        } else {
            name.push('=');
            name.push_str(piece.strip_prefix("3D")?);
        }
    }
    (!name.is_empty()).then_some(name)
}
