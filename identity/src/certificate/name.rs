//! Distinguished names as text, exactly as in Java's `X500Principal.getName()`: access control lists
//! and mapping rules depend on every character.

use std::borrow::Cow;

use x509_parser::der_parser::asn1_rs::{Any, Oid, Tag};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// Writes a name as in RFC 2253, last part first.
pub(crate) fn rfc2253(name: &X509Name<'_>) -> String {
    let parts = name.iter_rdn().map(|part| {
        let attributes: Vec<_> = part.iter().map(attribute).collect();
        attributes.join("+")
    });
    let mut parts: Vec<_> = parts.collect();
    parts.reverse();
    parts.join(",")
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let value = attribute.attr_value();
    match (keyword(attribute.attr_type()), text(value)) {
        (Some(keyword), Some(text)) => format!("{keyword}={}", escape(&text)),
        (Some(keyword), None) => format!("{keyword}=#{}", hex(value)),
        (None, _) => format!("{}=#{}", attribute.attr_type().to_id_string(), hex(value)),
    }
}

/// The types that RFC 2253 names. Java writes all others, such as e-mail addresses, as numbers.
fn keyword(oid: &Oid<'_>) -> Option<&'static str> {
    Some(match oid.to_id_string().as_str() {
        "2.5.4.3" => "CN",
        "2.5.4.6" => "C",
        "2.5.4.7" => "L",
        "2.5.4.8" => "ST",
        "2.5.4.9" => "STREET",
        "2.5.4.10" => "O",
        "2.5.4.11" => "OU",
        "0.9.2342.19200300.100.1.1" => "UID",
        "0.9.2342.19200300.100.1.25" => "DC",
        _ => return None,
    })
}

/// Decodes the string types that Java prints as text.
///
/// Before Java 18 or so, 8-bit and 16-bit strings were read as UTF-8, which turned different names
/// into the same one; this does as later versions do. Names in ASCII are the same in all versions.
fn text<'a>(value: &'a Any<'_>) -> Option<Cow<'a, str>> {
    let bytes = value.data;
    let tag = value.tag();
    let is_plain = value.header.raw_tag() == Some(&[tag.0 as u8]);
    match tag {
        _ if !is_plain => None,
        Tag::Utf8String => Some(String::from_utf8_lossy(bytes)),
        Tag::PrintableString | Tag::T61String | Tag::Ia5String | Tag::GeneralString => {
            Some(bytes.iter().map(|byte| char::from(*byte)).collect())
        }
        Tag::BmpString => {
            let units = bytes.chunks(2).map(|unit| match unit {
                [high, low] => u16::from_be_bytes([*high, *low]),
                _ => char::REPLACEMENT_CHARACTER as u16,
            });
            let characters = char::decode_utf16(units);
            Some(
                characters
                    .map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER))
                    .collect(),
            )
        }
        _ => None,
    }
}

fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    let is_blank = |c: char| matches!(c, ' ' | '\r');
    let end = text.trim_end_matches(is_blank).len();
    let start = text.len() - text.trim_start_matches(is_blank).len();
    for (position, character) in text.char_indices() {
        let at_an_end = position < start || position >= end;
        match character {
            '\0' => escaped.push_str("\\00"),
            ',' | '=' | '+' | '<' | '>' | '#' | ';' | '"' | '\\' => {
                escaped.extend(['\\', character]);
            }
            _ if at_an_end => escaped.extend(['\\', character]),
            _ => escaped.push(character),
        }
    }
    escaped
}

/// The whole value in DER, type and length included.
fn hex(value: &Any<'_>) -> String {
    let bytes = value.data;
    let length = (bytes.len() as u64).to_be_bytes();
    let length: Vec<_> = length.into_iter().skip_while(|byte| *byte == 0).collect();
    let long_form = (bytes.len() > 127).then_some(0x80 | length.len() as u8);
    let kind = value.header.raw_tag().unwrap_or_default().iter().copied();
    let der = kind
        .chain(long_form)
        .chain(length)
        .chain(bytes.iter().copied());
    der.map(|byte| format!("{byte:02x}")).collect()
}
