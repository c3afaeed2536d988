use super::*;

/// Encodes a field that has a length: its number and type, then the value.
fn sized(number: u8, value: &[u8]) -> Vec<u8> {
    let (low, high) = ((value.len() % 128) as u8, (value.len() / 128) as u8);
    let length = if high == 0 {
        vec![low]
    } else {
        vec![low | 0x80, high]
    };
    [&[number << 3 | 2][..], &length, value].concat()
}

fn number(number: u8, value: u8) -> Vec<u8> {
    vec![number << 3, value]
}

/// Encodes a field's descriptor: name, number, label, type and the name of the type.
fn field(name: &str, place: u8, label: u8, kind: u8, type_name: &str) -> Vec<u8> {
    let named = sized(6, type_name.as_bytes());
    let more = if type_name.is_empty() {
        Vec::new()
    } else {
        named
    };
    let parts = [
        sized(1, name.as_bytes()),
        number(3, place),
        number(4, label),
        number(5, kind),
        more,
    ];
    sized(2, &parts.concat())
}

const ONE: u8 = 1;
const MANY: u8 = 3;

/// ```proto
/// syntax = "proto3";
/// package p;
/// message M {
///     message E { string key = 1; int32 value = 2; }  // the entry of a map
///     uint32 id = 1;
///     repeated sint32 list = 2;
///     map<string, int32> map = 3;
///     S state = 4;
///     M inner = 5;
///     google.protobuf.Timestamp at = 6;
/// }
/// enum S { NEW = 0; OLD = 1; }
/// ```
fn message() -> Message {
    let entry = [field("key", 1, ONE, 9, ""), field("value", 2, ONE, 5, "")].concat();
    let entry = [sized(1, b"E"), entry, sized(7, &number(7, 1))].concat();
    let fields = [
        field("id", 1, ONE, 13, ""),
        field("list", 2, MANY, 17, ""),
        field("map", 3, MANY, 11, ".p.M.E"),
        field("state", 4, ONE, 14, ".p.S"),
        field("inner", 5, ONE, 11, ".p.M"),
        field("at", 6, ONE, 11, ".google.protobuf.Timestamp"),
    ];
    let described = [sized(1, b"M"), fields.concat(), sized(3, &entry)].concat();
    let symbol = |name: &[u8], value| sized(2, &[sized(1, name), number(2, value)].concat());
    let symbols = [sized(1, b"S"), symbol(b"NEW", 0), symbol(b"OLD", 1)].concat();
    let syntax = sized(12, b"proto3");
    let file = [
        sized(2, b"p"),
        sized(4, &described),
        sized(5, &symbols),
        syntax,
    ]
    .concat();
    let mut files = Files::default();
    files.add(file.into()).unwrap();
    files.message(&[0]).unwrap()
}

/// The same file as text, as returned by registries without descriptors.
const TEXT: &str = r#"
    syntax = "proto3"; // with comments
    package p;
    import "google/protobuf/timestamp.proto";
    option java_package = "com.example;";
    message M {
        reserved 100 to 110, 0x70;
        uint32 id = 1 [(column) = { name: "id" }, deprecated = true];
        repeated sint32 list = 2;
        map<string, int32> map = 3;
        S state = 4;
        /* itself */ p.M inner = 5;
        google.protobuf.Timestamp at = 6;
    }
    enum S { option allow_alias = true; NEW = 0; OLD = 1; OLDER = 1 [deprecated = true]; }
    service Reader { rpc Read (M) returns (stream M) { option idempotency_level = NO_SIDE_EFFECTS; } }"#;

#[test]
fn descriptors_and_text_give_the_same_message() {
    let mut files = Files::default();
    files.add_text(TEXT).unwrap();
    assert_eq!(files.message(&[0]), Ok(message()));
    for (part, other) in [
        ("{", ""),
        ("= 2;", ""),
        ("M {", "M"),
        ("\"proto3\"", "\"proto3"),
    ] {
        let wrong = TEXT.replacen(part, other, 1);
        assert!(Files::default().add_text(&wrong).is_err(), "{part}");
    }
}

#[test]
fn names_are_looked_up_in_enclosing_scopes_and_imported_files() {
    let mut files = Files::default();
    let imported = "package shop.base; message Id { optional fixed64 value = 1; }";
    files.add_text(imported).unwrap();
    let main = r#"package shop;
        message First {}
        message Order {
            message Line { required string sku = 1; optional base.Id id = 2; }
            enum State { NEW = 0; LOST = -1; }
            repeated Line lines = 1;
            oneof payment { string card = 2; .shop.First cash = 3; }
            map<string, State> states = 4;
        }"#;
    files.add_text(main).unwrap();
    let columns = files.message(&[1]).unwrap().columns();
    let [lines, card, cash, states] = &columns[..] else {
        panic!("{columns:?}");
    };
    let ColumnKind::List(line) = &lines.kind else {
        panic!("{lines:?}");
    };
    let id = Column::new(
        0,
        "value",
        ColumnKind::Decimal {
            precision: 20,
            scale: 0,
        },
    );
    let line_fields = vec![
        Column::new(0, "sku", ColumnKind::Text),
        Column::new(0, "id", ColumnKind::Struct(vec![id])),
    ];
    assert_eq!(line.kind, ColumnKind::Struct(line_fields));
    assert_eq!(card.kind, ColumnKind::Text);
    assert_eq!(cash.kind, ColumnKind::Boolean, "Cash has no fields");
    assert_eq!(states.kind, ColumnKind::map_of(ColumnKind::Text));
}

fn text(text: &'static str) -> Value {
    Value::Bytes(Bytes::from_static(text.as_bytes()))
}

#[test]
fn messages_are_decoded_by_their_file() {
    let bytes = [
        vec![8, 0xff, 0xff, 0xff, 0xff, 0x0f],
        sized(2, &[1, 4]),
        number(2, 2),
        sized(3, &[sized(1, b"k"), number(2, 7)].concat()),
        number(4, 1),
        sized(5, b"\x08\x01"),
        sized(6, &number(1, 3)),
        sized(15, b"of a newer schema"),
    ];
    let expected = vec![
        Value::BigInt(u32::MAX.into()),
        Value::List(vec![Value::Int(-1), Value::Int(2), Value::Int(1)]),
        Value::List(vec![Value::Struct(vec![text("k"), Value::Int(7)])]),
        text("OLD"),
        Value::Bytes(Bytes::from_static(b"\x08\x01")),
        Value::BigInt(3_000_000),
    ];
    assert_eq!(
        message().decode(bytes.concat().into()),
        Ok(Value::Struct(expected))
    );
}

#[test]
fn absent_fields_have_their_default() {
    let expected = vec![
        Value::BigInt(0),
        Value::List(Vec::new()),
        Value::List(Vec::new()),
        text("NEW"),
        Value::Null,
        Value::Null,
    ];
    assert_eq!(message().decode(Bytes::new()), Ok(Value::Struct(expected)));
}

#[test]
fn columns_use_types_that_engines_support() {
    let columns = message().columns();
    assert_eq!(columns[0].kind, ColumnKind::BigInt);
    assert_eq!(columns[2].kind, ColumnKind::map_of(ColumnKind::Int));
    assert_eq!(columns[4].kind, ColumnKind::Binary);
    assert_eq!(columns[5].kind, ColumnKind::Timestamp);
}
