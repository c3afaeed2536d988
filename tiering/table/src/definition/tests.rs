use super::*;

/// 2026-12-18T23:30:00Z.
const CREATED: Timestamp = Timestamp(1_797_636_600_000);

fn definition(prefix: Option<&str>) -> TableDefinition {
    let config = TableConfig {
        prefix: prefix.map(|prefix| Prefix::of_rows(prefix).unwrap()),
        ..TableConfig::default()
    };
    let topic = TopicName::new("Orders.v1").unwrap();
    let id = TopicId::from_bytes([0xab; 16]);
    TableDefinition::of_rows(
        &topic,
        id,
        "s3://bucket/archive/",
        CREATED,
        &config,
        &TableSchema::default(),
    )
}

fn check(text: &str, expected: &[&str]) {
    for expected in expected {
        assert!(text.contains(expected), "{expected} is missing in\n{text}");
    }
}

const LOCATION: &str = "s3://bucket/archive/tables/Orders.v1/q6urq6urq6urq6urq6urqw/";

#[test]
fn athena_computes_the_folders() {
    let template = format!("'storage.location.template' = '{LOCATION}dt=${{dt}}/hr=${{hr}}'");
    let expected = [
        "CREATE EXTERNAL TABLE IF NOT EXISTS `orders_v1` (\n  `kafka_partition` int,",
        "`value` string\n)\nPARTITIONED BY (`dt` string, `hr` int)",
        "'projection.dt.range' = '2026-12-11,NOW+1DAYS'",
        "'projection.hr.range' = '0,23',\n  'projection.hr.digits' = '2'",
        &template,
    ];
    check(&definition(None).ddl(Engine::Athena).unwrap(), &expected);
}

#[test]
fn trino_and_duckdb_read_the_same_folders() {
    let files = format!("read_parquet('{LOCATION}dt=*/hr=*/*.parquet', hive_partitioning = true");
    let types = "hive_types = {'dt': DATE, 'hr': INTEGER}";
    check(
        &definition(None).ddl(Engine::DuckDb).unwrap(),
        &[&files, types],
    );
    let expected = [
        "array(row(\"key\" varchar, \"value\" varbinary))",
        "\"kafka_timestamp\" timestamp(3)",
        "partitioned_by = ARRAY['dt', 'hr']",
        "partition_projection_range = ARRAY['2026-12-11', 'NOW+1DAYS']",
    ];
    check(&definition(None).ddl(Engine::Trino).unwrap(), &expected);
}

#[test]
fn the_resource_of_cloud_formation_is_json() {
    let resource = definition(None).ddl(Engine::CloudFormation).unwrap();
    let resource: serde_json::Value = serde_json::from_str(&resource).unwrap();
    let input = &resource["Tableordersv1"]["Properties"]["TableInput"];
    assert_eq!(input["Parameters"]["projection.dt.type"], "date");
    assert_eq!(input["StorageDescriptor"]["Location"], LOCATION);
    assert_eq!(input["PartitionKeys"][1]["Type"], "int");
}

#[test]
fn folders_of_firehose_are_one_date() {
    let table = definition(Some("a/!{timestamp:yyyy/MM/dd/HH}/"));
    let athena = [
        "PARTITIONED BY (`dt` string)",
        "'projection.dt.format' = 'yyyy/MM/dd/HH'",
        "'projection.dt.range' = '2026/12/11/23,NOW+1HOURS'",
        "'projection.dt.interval' = '1',\n  'projection.dt.interval.unit' = 'HOURS'",
        "'s3://bucket/archive/a/${dt}'",
    ];
    check(&table.ddl(Engine::Athena).unwrap(), &athena);
    let trino = "partition_projection_interval = 1, partition_projection_interval_unit = 'HOURS'";
    check(&table.ddl(Engine::Trino).unwrap(), &[trino]);
    check(
        &table.ddl(Engine::DuckDb).unwrap(),
        &["a/[0-9]*/[0-9]*/[0-9]*/[0-9]*/*-q6urq6urq6urq6urq6urqw*.parquet'"],
    );
}

#[test]
fn named_folders_of_a_date_are_columns_that_queries_can_use() {
    let hive = "raw/!{timestamp:'year='yyyy'/month='MM'/day='dd'/hour='HH}/";
    let athena = definition(Some(hive)).ddl(Engine::Athena).unwrap();
    check(
        &athena,
        &["PARTITIONED BY (`year` int, `month` int, `day` int, `hour` int)"],
    );
}

#[test]
fn quotes_in_the_format_of_a_date_are_escaped_for_each_engine() {
    let table = definition(Some("raw/dt=!{timestamp:yyyy-MM-dd'T'HH}/"));
    let athena = [
        r"'projection.dt.format' = 'yyyy-MM-dd\'T\'HH'",
        "'projection.dt.range' = '2026-12-11T23,NOW+1HOURS'",
    ];
    check(&table.ddl(Engine::Athena).unwrap(), &athena);
    let trino = "partition_projection_format = 'yyyy-MM-dd''T''HH'";
    check(&table.ddl(Engine::Trino).unwrap(), &[trino]);
    let glue = r#""projection.dt.format": "yyyy-MM-dd'T'HH""#;
    check(&table.ddl(Engine::Glue).unwrap(), &[glue]);
}

#[test]
fn rows_in_random_folders_are_found_without_naming_them() {
    let flat = definition(Some("a/!{firehose:random-string}/!{timestamp:yyyy}/"));
    let athena = flat.ddl(Engine::Athena).unwrap();
    check(&athena, &["LOCATION 's3://bucket/archive/a/'"]);
    assert!(!athena.contains("projection"), "{athena}");
    check(
        &flat.ddl(Engine::DuckDb).unwrap(),
        &["a/*/[0-9]*/*-q6urq6urq6urq6urq6urqw*.parquet'"],
    );

    let top = definition(Some("!{firehose:random-string}/!{timestamp:yyyy}/"));
    assert!(top.ddl(Engine::DuckDb).is_ok());
    for engine in [Engine::Athena, Engine::Trino, Engine::Glue] {
        assert_eq!(top.ddl(engine), Err(NoDefinition::NoFolder));
    }
}

#[test]
fn folders_of_units_and_fields_are_columns() {
    let table = definition(Some(
        "a/!{timestamp:yyyy/MM}/!{partitionKeyFromQuery:kind}/",
    ));
    let expected = [
        "PARTITIONED BY (`year` int, `month` int, `kind` string)",
        "'projection.year.range' = '2026,2100'",
        "'projection.kind.type' = 'injected'",
        "'s3://bucket/archive/a/${year}/${month}/${kind}'",
    ];
    check(&table.ddl(Engine::Athena).unwrap(), &expected);
}

#[test]
fn engines_escape_fields_themselves_in_hive_style_folders() {
    let has_template = |prefix, engine| {
        definition(Some(prefix))
            .ddl(engine)
            .unwrap()
            .contains("template")
    };
    let usual = "a/kind=!{partitionKeyFromQuery:kind}/dt=!{timestamp:yyyy-MM-dd}/";
    let camel = "a/itemKind=!{partitionKeyFromQuery:kind}/dt=!{timestamp:yyyy-MM-dd}/";
    for engine in [Engine::Athena, Engine::Trino, Engine::Glue] {
        assert!(!has_template(usual, engine), "{engine:?}");
        assert!(has_template(camel, engine), "{engine:?}");
    }
}

#[test]
fn a_folder_with_the_name_of_a_column_is_renamed() {
    let table = definition(Some("a/value=!{partitionKeyFromQuery:value}/"));
    let expected = [
        "`value` string\n)\nPARTITIONED BY (`value_` string)",
        "a/value=${value_}'",
    ];
    check(&table.ddl(Engine::Athena).unwrap(), &expected);
}

#[test]
fn nested_field_names_are_quoted_only_in_statements() {
    let table = definition(None);
    let quoted = "`kafka_headers` array<struct<`key`:string,`value`:binary>>";
    check(&table.ddl(Engine::Athena).unwrap(), &[quoted]);
    let plain = "\"array<struct<key:string,value:binary>>\"";
    check(&table.ddl(Engine::Glue).unwrap(), &[plain]);
}

#[test]
fn files_in_two_places_are_one_view() {
    let earlier = Prefix::of_rows("b/kind=!{partitionKeyFromQuery:kind}/").unwrap();
    let table = definition(None).and_in("s3://bucket/archive", &earlier, CREATED);
    let expected = [
        "`orders_v1_files_1` (",
        "`orders_v1_files_2` (",
        "CREATE OR REPLACE VIEW \"orders_v1\" AS\nSELECT \"kafka_partition\", ",
        "\"dt\", \"hr\", CAST(NULL AS varchar) AS \"kind\" FROM \"orders_v1_files_1\"\nUNION ALL\n",
        "CAST(NULL AS varchar) AS \"dt\", CAST(NULL AS integer) AS \"hr\", \"kind\" FROM \"orders_v1_files_2\";",
    ];
    check(&table.ddl(Engine::Athena).unwrap(), &expected);
    check(&table.ddl(Engine::Trino).unwrap(), &expected[2..]);
    let glue = table.ddl(Engine::Glue).unwrap();
    check(&glue, &[LOCATION, "Without the rows from before"]);
    check(&table.ddl(Engine::DuckDb).unwrap(), &["UNION ALL BY NAME"]);
}

#[test]
fn errors_have_their_own_table() {
    let topic = TopicName::new("a").unwrap();
    let config = TableConfig::default();
    let errors = TableDefinition::of_errors(&topic, TopicId::ZERO, "/x", CREATED, &config);
    let expected = [
        "VIEW \"a_errors\"",
        "'/x/errors/a/AAAAAAAAAAAAAAAAAAAAAA/dt=*/hr=*/*.parquet'",
    ];
    check(&errors.ddl(Engine::DuckDb).unwrap(), &expected);
    assert!(errors.audit_query().contains("FROM \"a_errors\""));
}
