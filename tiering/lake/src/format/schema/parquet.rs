//! Converts between Iceberg's columns and their declarations in Parquet. Source: "Iceberg Table Spec",
//! appendix A.

use std::sync::Arc;

use parquet::basic::{LogicalType, Repetition, TimeUnit, Type as PhysicalType};
use parquet::errors::{ParquetError, Result};
use parquet::schema::types::{Type, TypePtr};

use super::{Field, Kind, decimal};

/// The size of all decimals, as in the files of plans.
const DECIMAL_BYTES: i32 = 16;
/// The ids of a header and its name. They are optional in tables: DuckDB cannot write an empty list otherwise.
const HEADER_IDS: [i32; 2] = [9, 10];

/// The columns of a file that Klamm has written.
pub(crate) fn fields_of(group: &Type) -> Result<Vec<Field>> {
    group
        .get_fields()
        .iter()
        .map(|field| field_of(field))
        .collect()
}

fn field_of(field: &Type) -> Result<Field> {
    let info = field.get_basic_info();
    let unknown =
        || ParquetError::General(format!("the column {} has an unknown type", info.name()));
    if !info.has_id() || !info.has_repetition() {
        return Err(unknown());
    }
    let repeated = || match field.get_fields() {
        [repeated] if repeated.is_group() => fields_of(repeated),
        _ => Err(unknown()),
    };
    let kind = match info.logical_type_ref() {
        _ if field.is_primitive() => Kind::Primitive(primitive_of(field).ok_or_else(unknown)?),
        Some(LogicalType::List) => Kind::List(Box::new(repeated()?.pop().ok_or_else(unknown)?)),
        Some(LogicalType::Map) => Kind::Map(repeated()?.try_into().map_err(|_| unknown())?),
        _ => Kind::Struct(fields_of(field)?),
    };
    let is_required = info.repetition() == Repetition::REQUIRED && !HEADER_IDS.contains(&info.id());
    Ok(Field::new(info.id(), info.name(), is_required, kind))
}

fn primitive_of(field: &Type) -> Option<String> {
    let name = match (
        field.get_basic_info().logical_type_ref(),
        field.get_physical_type(),
    ) {
        (Some(LogicalType::Decimal(_)), _) => {
            return Some(format!(
                "decimal({},{})",
                field.get_precision(),
                field.get_scale()
            ));
        }
        (Some(LogicalType::String), _) => "string",
        (Some(LogicalType::Date), _) => "date",
        (Some(LogicalType::Timestamp(_)), _) => "timestamptz",
        (_, PhysicalType::BOOLEAN) => "boolean",
        (_, PhysicalType::INT32) => "int",
        (_, PhysicalType::INT64) => "long",
        (_, PhysicalType::FLOAT) => "float",
        (_, PhysicalType::DOUBLE) => "double",
        (_, PhysicalType::BYTE_ARRAY) => "binary",
        (_, PhysicalType::INT96 | PhysicalType::FIXED_LEN_BYTE_ARRAY) => return None,
    };
    Some(name.to_owned())
}

/// The declaration of a file with these columns.
pub(crate) fn declare(fields: &[Field]) -> Result<TypePtr> {
    let root = Type::group_type_builder("row").with_fields(declare_all(fields)?);
    root.build().map(Arc::new)
}

fn declare_all(fields: &[Field]) -> Result<Vec<TypePtr>> {
    fields
        .iter()
        .map(|field| declare_one(field).map(Arc::new))
        .collect()
}

fn declare_one(field: &Field) -> Result<Type> {
    let repetition = match field.is_required {
        true => Repetition::REQUIRED,
        false => Repetition::OPTIONAL,
    };
    let parts = declare_all(field.kind.parts())?;
    let group = Type::group_type_builder(&field.name)
        .with_repetition(repetition)
        .with_id(Some(field.id));
    let (logical, repeated) = match &field.kind {
        Kind::Primitive(name) => return declare_primitive(field, name, repetition),
        Kind::Struct(_) => return group.with_fields(parts).build(),
        Kind::List(_) => (LogicalType::List, "list"),
        Kind::Map(_) => (LogicalType::Map, "key_value"),
    };
    let repeated = Type::group_type_builder(repeated).with_repetition(Repetition::REPEATED);
    let repeated = Arc::new(repeated.with_fields(parts).build()?);
    group
        .with_logical_type(Some(logical))
        .with_fields(vec![repeated])
        .build()
}

fn declare_primitive(field: &Field, name: &str, repetition: Repetition) -> Result<Type> {
    use PhysicalType::{BOOLEAN, BYTE_ARRAY, DOUBLE, FIXED_LEN_BYTE_ARRAY, FLOAT, INT32, INT64};
    let primitive = |physical, logical| {
        Type::primitive_type_builder(&field.name, physical)
            .with_repetition(repetition)
            .with_logical_type(logical)
            .with_id(Some(field.id))
    };
    let timestamp = |is_utc| Some(LogicalType::timestamp(is_utc, TimeUnit::MICROS));
    let fixed = name
        .strip_prefix("fixed[")
        .and_then(|rest| rest.strip_suffix(']')?.parse().ok());
    let builder = match (name, decimal(name), fixed) {
        ("boolean", ..) => primitive(BOOLEAN, None),
        ("int", ..) => primitive(INT32, None),
        ("long", ..) => primitive(INT64, None),
        ("float", ..) => primitive(FLOAT, None),
        ("double", ..) => primitive(DOUBLE, None),
        ("date", ..) => primitive(INT32, Some(LogicalType::Date)),
        ("time", ..) => primitive(INT64, Some(LogicalType::time(false, TimeUnit::MICROS))),
        ("timestamp", ..) => primitive(INT64, timestamp(false)),
        ("timestamptz", ..) => primitive(INT64, timestamp(true)),
        ("string", ..) => primitive(BYTE_ARRAY, Some(LogicalType::String)),
        ("binary", ..) => primitive(BYTE_ARRAY, None),
        ("uuid", ..) => primitive(FIXED_LEN_BYTE_ARRAY, Some(LogicalType::Uuid)).with_length(16),
        (_, Some((precision, scale)), _) => primitive(
            FIXED_LEN_BYTE_ARRAY,
            Some(LogicalType::decimal(scale, precision)),
        )
        .with_length(DECIMAL_BYTES)
        .with_precision(precision)
        .with_scale(scale),
        (_, _, Some(length)) => primitive(FIXED_LEN_BYTE_ARRAY, None).with_length(length),
        _ => return Err(ParquetError::General(format!("the type {name} is unknown"))),
    };
    builder.build()
}
