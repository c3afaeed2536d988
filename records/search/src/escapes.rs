//! The escapes of JSON strings.

/// Replaces the escapes of JSON strings with their characters. The bytes need not be valid JSON.
pub(crate) fn unescaped(mut rest: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(rest.len());
    while let Some(position) = rest.iter().position(|byte| *byte == b'\\') {
        plain.extend(&rest[..position]);
        let (character, length) = escape(&rest[position..]).unwrap_or(('\\', 1));
        plain.extend(character.encode_utf8(&mut [0; 4]).as_bytes());
        rest = &rest[position + length..];
    }
    plain.extend(rest);
    plain
}

/// The character and the length of the JSON escape at the start of `bytes`.
pub(crate) fn escape(bytes: &[u8]) -> Option<(char, usize)> {
    let character = match *bytes.get(1)? {
        same @ (b'"' | b'\\' | b'/') => char::from(same),
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        _ => {
            const UNIT_BYTES: usize = r"\u0000".len();
            let (escapes, _) = bytes.as_chunks::<UNIT_BYTES>();
            let units = escapes.iter().map_while(|escape| utf16_unit(escape));
            let character = char::decode_utf16(units).next()?.ok()?;
            return Some((character, character.len_utf16() * UNIT_BYTES));
        }
    };
    Some((character, 2))
}

fn utf16_unit(escape: &[u8]) -> Option<u16> {
    let mut digits = escape.strip_prefix(br"\u")?.iter();
    digits.try_fold(0, |unit, digit| {
        Some(unit << 4 | char::from(*digit).to_digit(16)? as u16)
    })
}
