//! The meaning of filters, and their errors.

use klamm_model::record_batch::Record;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::json;

use super::*;
use crate::Query;
use crate::sample::{ORDER, matches, record, with_headers};

fn is_true(filter: &str, record: &Record) -> bool {
    let query = Query::new(None, None, Some(filter));
    matches(
        query.unwrap_or_else(|error| panic!("{filter}: {error}")),
        record,
    )
}

/// Checks lines of filters, each after `+` if it is true for the record, or after `-`.
fn check(record: &Record, lines: &str) {
    for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (sign, filter) = line.split_at(1);
        assert_eq!(is_true(filter, record), sign == "+", "{line}");
    }
}

#[test]
fn fields_are_found_by_their_path() {
    let value =
        r#"{"a": {"b": [10, {"c": "x"}]}, "a b": 1, "\u00fc-1": 2, "twice": 1, "twice": 2}"#;
    check(
        &record(r#"{"id": 7}"#, value),
        r#"+ value.a.b[0] == 10
        + value["a"].b[1]["c"] == "x"
        + value["a b"] == 1
        + value.ü-1 == 2
        + value.twice == 2
        + key.id == 7
        + partition == 3 && offset == 9
        - value.a[0] == "b"
        - value.a.b.0 == 10"#,
    );
}

#[test]
fn times_are_compared_as_times() {
    check(
        &record("k", r#"{"at": "2026-11-25T10:00:00.5001Z"}"#),
        r#"+ value.at > "2026-11-25T10:00:00Z"
        + value.at > "2026-11-25T10:00:00.5Z"
        + value.at < "2026-11-25T10:00:01Z"
        + value.at == "2026-11-25T11:00:00.500100+01:00"
        + value.at > "2026-11-25"
        - value.at == "2026-11-25T10:00:00.500Z""#,
    );
}

#[test]
fn a_missing_field_is_null() {
    check(
        &record("not JSON", r#"{"a": null, "b": "null", "c": [1]}"#),
        r#"+ value.a == null
        + value.x.y[3] == null
        + value.c[1] == null
        + key.a == null
        + headers.a == null
        + value.x != 1
        - value.b == null
        - value.a == "null"
        - value == null
        - value.x < 1 || value.x >= 1 || value.x ~ "" || value.x contains """#,
    );
    let mut empty = record("", "");
    empty.key = None;
    empty.value = None;
    check(
        &empty,
        "+ key == null && value == null && value.a == null\n- key == \"\"",
    );
}

#[test]
fn a_number_equals_text_that_is_this_number() {
    let value =
        r#"{"id": 4711, "text": "10", "large": 9007199254740993, "price": 1.50, "on": true}"#;
    check(
        &record("04711", value),
        r#"+ key == 4711
        - key == "4711"
        + value.id == "4711"
        + value.id > "900"
        + value.text > 9
        - value.text > "9"
        + value.large == 9007199254740993
        - value.large <= 9007199254740992
        + value.price == 15e-1 && value.price > -2 && value.price <= 1.5 && value.price >= 1.5
        - value.id < "abc" || value.id > "abc" || value.on > 0
        + value.on == true && value.on == "true" && value.on != false"#,
    );
}

#[test]
fn text_is_searched_and_arrays_are_searched_for_elements() {
    check(
        &record(
            b"\xffOrder-17",
            r#"{"tags": ["new", 12, null], "city": "K\u00f6ln", "n": 123}"#,
        ),
        r#"+ key ~ "r-\\d+$"
        - key ~ "^r-"
        - key ~ "order"
        + key ~ "(?i)order"
        + key contains "Order" && key contains 17
        + value.city contains "öl" && value.city == "K\u00f6ln" && value.city ~ "^K.ln$"
        + value.tags contains "new" && value.tags contains 12 && value.tags contains null
        - value.tags contains "ne" || value.tags contains 1
        + value.n ~ "^12" && value contains "\"n\": 123""#,
    );
}

#[test]
fn any_header_of_a_name_may_match() {
    let headers = [
        ("type", Some("a")),
        ("type", Some("b")),
        ("a.b", Some("5")),
        ("trace-id", None),
    ];
    check(
        &with_headers(record("", ""), &headers),
        r#"+ headers.type == "a" && headers.type == "b"
        - headers.type != "a"
        - headers.type == null
        - headers.Type == "a"
        + headers["a.b"] > 4
        + headers.trace-id == null"#,
    );
}

#[test]
fn a_timestamp_is_a_number_or_a_time() {
    check(
        &record("", ""),
        r#"+ timestamp == 1764064800000
        + timestamp == "2025-11-25T11:00:00+01:00"
        + timestamp > "2025-11-25" && timestamp < "2025-11-25 10:01""#,
    );
}

#[test]
fn and_binds_tighter_than_or() {
    check(
        &record("", ""),
        "+ offset == 9 || offset == 1 && offset == 2
        - (offset == 9 || offset == 1) && offset == 2
        - !offset == 1 && offset == 2
        + !(offset==1&&offset==2)
        + !!offset>-1",
    );
}

#[test]
fn filters_apply_to_decoded_values() {
    check(
        &record("", ORDER),
        r#"+ value.id == 4711 && value.city == "Bonn" && value contains "city""#,
    );
    check(&record("", b"\0\0\0\0\x02\0\x08\x05"), "+ value.id == 5");
    check(&record("", b"\0\0\0\0\x03{\"id\": 5}"), "+ value.id == 5");
    check(&record("", b"\0\0\0\0\x04\x04hi"), r#"+ value == "hi""#);
    check(
        &record("", b"\0\0\0\0\x09hi"),
        r#"+ value contains "hi"
        - value.id == null || value.id != null"#,
    );
}

#[test]
fn deeply_nested_values_do_not_overflow_the_stack() {
    let value = format!("[{}{},7]", "[".repeat(200_000), "]".repeat(200_000));
    check(&record("", value), "+ value[1] == 7");
}

/// Checks the error of a filter in which `«` and `»` enclose the mistake.
fn check_error(marked: &str, expected: &str) {
    let (before, rest) = marked.split_once('«').expect("it has a mark");
    let (mistake, after) = rest.split_once('»').expect("it has a mark");
    let error = Filter::parse(&[before, mistake, after].concat()).expect_err(marked);
    assert!(error.message.contains(expected), "{marked}: {error}");
    let place = (before.chars().count(), mistake.chars().count());
    assert_eq!((error.position, error.length), place, "{marked}");
}

#[test]
fn habits_from_other_languages_are_corrected() {
    check_error(r#"key «=» "a""#, "expected == instead of =");
    check_error(r#"key «<>» "a""#, "expected != instead of <>");
    check_error(
        r#"key == "ü" «AND» offset > 1"#,
        "expected && instead of AND",
    );
    check_error("(offset > 1 «|» offset < 1)", "expected || instead of |");
    check_error("«not» offset > 1", "expected ! instead of not");
    check_error("key == «'a b'» && offset > 1", "expected double quotes");
    check_error("key == «“»a”", "expected double quotes");
    check_error("key == «abc»", r#"did you mean "abc"?"#);
    check_error(
        "timestamp > «2026-11-25T10:00»",
        r#"did you mean "2026-11-25T10:00"?"#,
    );
    check_error("«customer».id == 1", "did you mean value.customer?");
    check_error("«Key» == 1", "did you mean key?");
    check_error("«header».a == 1", "did you mean headers?");
    check_error(r#"key ~ "a«\d»""#, r"write \\ for a backslash");
}

#[test]
fn an_error_says_what_was_expected_and_where() {
    check_error(r#"key == «"ü && offset > 1»"#, r#"expected " at the end"#);
    check_error(r#"key == "«\ü»""#, "expected an escape");
    check_error(r#"key == "«\»"#, "expected an escape");
    check_error("key == «»", "expected a string, a number");
    check_error("value.paid«»", "expected an operator");
    check_error("offset«.»a == 1", "expected an operator");
    check_error("offset > 1 && «»", "expected a field");
    check_error("«5» < offset", "expected a field");
    check_error("(offset > 1«»", "expected &&, || or )");
    check_error("offset > 1«)»", "or the end of the filter");
    check_error("value.«[»0] == 1", "expected a name");
    check_error("value[«-1»] == 1", "expected an index");
    check_error("value[0 «==» 1", "expected ]");
    check_error("«headers».a.b == 1", "the name of one header");
    check_error("offset > «null»", "no order");
    check_error(r#"timestamp > «"yesterday"»"#, "expected a time");
    check_error("key ~ «5»", "in double quotes");
    check_error(
        r#"key ~ «"("»"#,
        "expected a valid regular expression: unclosed group",
    );
}

#[test]
fn filters_have_limits() {
    let nested = "(".repeat(DEPTH_MAX);
    assert!(Filter::parse(&format!("{nested}key == 1{}", ")".repeat(DEPTH_MAX))).is_ok());
    check_error(&format!("{nested}«!»key == 1"), "at most 32 levels");
    check_error(
        &format!("value{}«.»a == 1", ".a".repeat(DEPTH_MAX)),
        "at most 32 steps",
    );
    check_error(
        &format!("{}«üa»", " ".repeat(BYTES_MAX - 1)),
        "at most 4096 bytes",
    );
    let regexes = r#"key ~ "a" || "#.repeat(REGEXES_MAX);
    check_error(&format!(r#"{regexes}key ~ «"a"»"#), "at most 8");
    check_error(
        r#"key ~ «"(a{1000}){1000}"»"#,
        "a smaller regular expression",
    );
    let classes = "[a-z]".repeat(CASELESS_CLASSES_MAX);
    check_error(
        &format!(r#"key ~ "(?si){classes}" || key ~ «"(?i:[a])"»"#),
        "at most 4 classes",
    );
    assert!(Filter::parse(&format!(r#"key ~ "(?:i){classes}[a]\\w{{16}}""#)).is_ok());
}

/// A filter on `value.n`, with its result for each of [`NUMBERS`].
type ModelledFilter = (String, [bool; NUMBERS.len()]);

const NUMBERS: [i64; 5] = [i64::MIN, -1, 0, 1 << 53, (1 << 53) + 1];

fn modelled() -> impl Strategy<Value = ModelledFilter> {
    let operators = prop::sample::select(&["==", "!=", "<", "<=", ">", ">="][..]);
    let leaf = (operators, prop::sample::select(&NUMBERS[..])).prop_map(|(operator, literal)| {
        let results = NUMBERS.map(|number| match operator {
            "==" => number == literal,
            "!=" => number != literal,
            "<" => number < literal,
            "<=" => number <= literal,
            ">" => number > literal,
            _ => number >= literal,
        });
        (format!("value.n {operator} {literal}"), results)
    });
    leaf.prop_recursive(4, 24, 3, |inner| {
        [inner.clone(), inner.clone(), inner].prop_map(|[(a, is_a), (b, is_b), (c, is_c)]| {
            let results = std::array::from_fn(|at| is_a[at] || !is_b[at] && is_c[at]);
            (format!("({a} || !{b} && {c})"), results)
        })
    })
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(24),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_filter_agrees_with_the_same_expression_in_rust((filter, results) in modelled()) {
        for (number, expected) in NUMBERS.into_iter().zip(results) {
            let record = record("", json!({"n": number}).to_string());
            prop_assert_eq!(is_true(&filter, &record), expected, "{} for {}", filter, number);
        }
    }

    #[test]
    fn any_name_and_text_can_be_written_as_in_json(name in any::<String>(), text in any::<String>()) {
        let record = record(&text, json!({&name: text}).to_string());
        let (name, text) = (json!(name), json!(text));
        let filter = format!("key == {text} && value[{name}] == {text}");
        prop_assert!(is_true(&filter, &record), "{}", filter);
    }
}
