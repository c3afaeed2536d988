use pkcs8::ObjectIdentifier;
use pkcs8::der::{Encode, Tag, asn1::AnyRef};
use x509_parser::prelude::{FromDer, X509Name};

use super::*;
use crate::keystore::read_trusted;

/// Type, string type and bytes of an attribute.
type Attribute<'a> = (&'a str, Tag, &'a [u8]);

const CN: &str = "2.5.4.3";
const C: &str = "2.5.4.6";
const L: &str = "2.5.4.7";
const ST: &str = "2.5.4.8";
const STREET: &str = "2.5.4.9";
const O: &str = "2.5.4.10";
const OU: &str = "2.5.4.11";
const UID: &str = "0.9.2342.19200300.100.1.1";
const DC: &str = "0.9.2342.19200300.100.1.25";
const EMAIL: &str = "1.2.840.113549.1.9.1";

fn encode(tag: Tag, content: &[u8]) -> Vec<u8> {
    let element = AnyRef::new(tag, content).and_then(|element| element.to_der());
    element.expect("the content is short")
}

/// Compares with the result of `new X500Principal(name).getName()` in Java 25.
fn check(name: &[&[Attribute<'_>]], expected: &str) {
    let attribute = |(kind, tag, value): &Attribute<'_>| {
        let kind = ObjectIdentifier::new_unwrap(kind)
            .to_der()
            .expect("it is short");
        encode(Tag::Sequence, &[kind, encode(*tag, value)].concat())
    };
    let parts = name.iter().map(|attributes| {
        let attributes: Vec<_> = attributes.iter().map(attribute).collect();
        encode(Tag::Set, &attributes.concat())
    });
    let name = encode(Tag::Sequence, &parts.collect::<Vec<_>>().concat());
    let (_, parsed) = X509Name::from_der(&name).expect("the name is valid");
    assert_eq!(rfc2253(&parsed), expected);
}

/// Checks a common name in UTF-8.
fn check_text(text: &str, expected: &str) {
    check(
        &[&[(CN, Tag::Utf8String, text.as_bytes())]],
        &format!("CN={expected}"),
    );
}

#[test]
fn names_begin_with_their_last_part() {
    let utf8 = |kind, text: &'static str| (kind, Tag::Utf8String, text.as_bytes());
    check(
        &[
            &[(C, Tag::PrintableString, b"DE")],
            &[utf8(ST, "BE")],
            &[utf8(L, "Berlin")],
            &[utf8(O, "Acme, Inc.")],
            &[utf8(OU, "Data")],
            &[utf8(CN, "alice")],
        ],
        "CN=alice,OU=Data,O=Acme\\, Inc.,L=Berlin,ST=BE,C=DE",
    );
    check(
        &[&[utf8(CN, "a"), utf8(OU, "b")], &[utf8(O, "o")]],
        "O=o,CN=a+OU=b",
    );
    check(&[&[utf8(OU, "b"), utf8(CN, "a")]], "OU=b+CN=a");
    check(&[], "");
}

#[test]
fn types_without_a_keyword_are_written_as_numbers() {
    check(
        &[
            &[(STREET, Tag::Utf8String, b"Street 1")],
            &[(DC, Tag::Ia5String, b"example")],
            &[(UID, Tag::Utf8String, b"uid1")],
            &[(EMAIL, Tag::Ia5String, b"b@b.de")],
        ],
        "1.2.840.113549.1.9.1=#16066240622e6465,UID=uid1,DC=example,STREET=Street 1",
    );
    check(
        &[&[("2.5.4.5", Tag::PrintableString, b"42")]],
        "2.5.4.5=#13023432",
    );
    let long = format!("1.2.3.4=#0c8182{}", "78".repeat(130));
    check(&[&[("1.2.3.4", Tag::Utf8String, &[b'x'; 130])]], &long);
}

#[test]
fn special_characters_are_escaped() {
    check_text(
        "#a#b=c+d<e>f;g\"h\\i,j",
        "\\#a\\#b\\=c\\+d\\<e\\>f\\;g\\\"h\\\\i\\,j",
    );
    check_text(" lead", "\\ lead");
    check_text("trail  ", "trail\\ \\ ");
    check_text("  ", "\\ \\ ");
    check_text("\ra b\r", "\\\ra b\\\r");
    check_text("a\0b\nc\td\x7f", "a\\00b\nc\td\x7f");
    check_text("*.x_y@z", "*.x_y@z");
    check_text("Zo\u{eb} \u{1f389}", "Zo\u{eb} \u{1f389}");
    check_text("", "");
}

#[test]
fn all_string_types_of_java_are_decoded() {
    let check = |tag, bytes: &[u8], expected: &str| check(&[&[(CN, tag, bytes)]], expected);
    check(Tag::TeletexString, b"Zo\xEB", "CN=Zo\u{eb}");
    check(Tag::Ia5String, b"Zo\xEB", "CN=Zo\u{eb}");
    check(Tag::PrintableString, b"Zo\xEB", "CN=Zo\u{eb}");
    check(Tag::GeneralString, b"gen", "CN=gen");
    check(Tag::BmpString, b"\0A\0\xEB", "CN=A\u{eb}");
    check(Tag::BmpString, b"\0A\xD8\0", "CN=A\u{fffd}");
    check(Tag::BmpString, b"\0A\0", "CN=A\u{fffd}");
    check(Tag::Utf8String, b"\xFF\xFE", "CN=\u{fffd}\u{fffd}");
    check(Tag::Utf8String, b"a\xE2\x82b", "CN=a\u{fffd}b");
    // Others are not text for Java.
    check(Tag::NumericString, b"123", "CN=#1203313233");
    check(Tag::VisibleString, b"vis", "CN=#1a03766973");
    check(Tag::BitString, b"\0ab", "CN=#0303006162");
    check(Tag::Integer, b"\x05", "CN=#020105");
}

#[test]
fn serial_number_and_dates_are_those_of_the_certificate() {
    let weak = read_trusted(include_bytes!("../../testdata/stores/weak.pem"), None);
    let weak = weak.expect("the file contains certificates");
    let certificate = Certificate::parse(&weak[0]).expect("the certificate is valid");
    assert_eq!(certificate.subject, "CN=short,O=Acme");
    assert_eq!(certificate.serial, "13");
    let days = (certificate.not_after.millis() - certificate.not_before.millis()) / 86_400_000;
    assert_eq!(days, 36_500);

    let subject = certificate.subject.clone();
    let check = |now, expected| assert_eq!(certificate.check_dates(now), expected);
    let early = Err(CertificateError::NotYetValid {
        subject: subject.clone(),
    });
    check(certificate.not_before.plus_millis(-1), early);
    check(certificate.not_before, Ok(()));
    check(certificate.not_after, Ok(()));
    check(
        certificate.not_after.plus_millis(1),
        Err(CertificateError::Expired { subject }),
    );
}

#[test]
fn bytes_after_a_certificate_are_not_ignored() {
    let weak = read_trusted(include_bytes!("../../testdata/stores/weak.pem"), None);
    let weak = weak.expect("the file contains certificates");
    let both = [weak[0].as_ref(), weak[1].as_ref()].concat();
    assert_eq!(
        Certificate::parse(&both.into()),
        Err(CertificateError::Damaged)
    );
}
