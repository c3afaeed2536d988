//! Serves all Iceberg tables as a read-only catalogue, with one namespace. Source: "Apache Iceberg REST
//! Catalog API".

use hyper::StatusCode;
use klamm_archive::table::iceberg::{self, possible_tables, served_tables};
use klamm_http::response;
use klamm_lake::Registration;
use klamm_table::IcebergDefinition;
use serde_json::json;

use super::call::{Call, Failure, Outcome, json, text};

const NAMESPACE: &str = IcebergDefinition::NAMESPACE;

/// `GET /iceberg/v1/config`. Clients that find the list of endpoints send no other requests.
pub(super) async fn config() -> Outcome {
    let paths = [
        "",
        "/{namespace}",
        "/{namespace}/tables",
        "/{namespace}/tables/{table}",
    ];
    let endpoints = paths.map(|path| format!("GET /v1/{{prefix}}/namespaces{path}"));
    Ok(json(
        &json!({"defaults": {}, "overrides": {}, "endpoints": endpoints}),
    ))
}

/// `GET /iceberg/v1/namespaces`, or with `?parent=` those within one.
pub(super) async fn namespaces(call: Call<'_>) -> Outcome {
    let has_parent = call.query.split('&').any(|parameter| {
        parameter
            .strip_prefix("parent=")
            .is_some_and(|parent| !parent.is_empty())
    });
    let found: &[_] = if has_parent { &[] } else { &[[NAMESPACE]] };
    Ok(json(&json!({ "namespaces": found })))
}

/// `GET /iceberg/v1/namespaces/klamm`, its `/tables`, and one of those.
pub(super) async fn within_namespace(call: Call<'_>) -> Outcome {
    let tables = call
        .ask(async |broker| served_tables(&broker.archiver))
        .await?;
    match call.name.split('/').collect::<Vec<_>>()[..] {
        [NAMESPACE] => Ok(json(&json!({"namespace": [NAMESPACE], "properties": {}}))),
        [NAMESPACE, "tables"] => {
            let names = tables
                .iter()
                .map(|table| json!({"namespace": [NAMESPACE], "name": table.name}));
            Ok(json(&json!({"identifiers": names.collect::<Vec<_>>()})))
        }
        [NAMESPACE, "tables", name] => {
            let Some(table) = tables.into_iter().find(|table| table.name == name) else {
                let reason =
                    "there is no such table; a topic needs klamm.table.format=iceberg to have one";
                return missing("NoSuchTableException", reason);
            };
            match call
                .ask(async move |broker| iceberg::load(&broker.archiver, &table).await)
                .await?
            {
                Ok(version) => {
                    let location = json!(version.location());
                    let metadata = version.metadata_text();
                    let body = format!(
                        r#"{{"metadata-location":{location},"metadata":{metadata},"config":{{}}}}"#
                    );
                    Ok(response::whole(StatusCode::OK, response::JSON, body))
                }
                Err(why) => failure(
                    StatusCode::SERVICE_UNAVAILABLE,
                    "ServiceUnavailableException",
                    why,
                ),
            }
        }
        [NAMESPACE, ..] => missing("NotFoundException", "this catalogue only has tables"),
        _ => missing(
            "NoSuchNamespaceException",
            format!("all tables are in {NAMESPACE}"),
        ),
    }
}

fn missing(kind: &str, message: impl ToString) -> Outcome {
    failure(StatusCode::NOT_FOUND, kind, message)
}

fn failure(status: StatusCode, kind: &str, message: impl ToString) -> Outcome {
    let error = json!({"message": message.to_string(), "type": kind, "code": status.as_u16()});
    Ok(response::json(status, &json!({ "error": error })))
}

/// `POST /iceberg/registration?topic=orders`: adds the topic's tables to the catalogue in its settings.
pub(super) async fn register(mut call: Call<'_>) -> Outcome {
    let topic = call.only_topic().await?;
    let registered = call.ask(async move |broker| {
        let mut lines = String::new();
        for table in possible_tables(&broker.archiver)
            .iter()
            .filter(|table| table.topic.as_str() == topic)
        {
            let Some(Registration {
                version,
                ignored,
                is_relocated,
            }) = iceberg::register(&broker.archiver, table).await?
            else {
                continue;
            };
            for uri in ignored {
                lines += &format!("ignored, because nothing shows that it was committed: {uri}\n");
            }
            lines += &format!(
                "{} has {} files: {}\n",
                version.name(),
                version.file_count(),
                version.location()
            );
            if is_relocated {
                lines += "it now uses this copy of the archive, without its earlier snapshots\n";
                lines.extend(version.incompleteness().map(|error| format!("{error}\n")));
            }
        }
        Ok::<_, klamm_archive::table::TableError>(lines)
    });
    match registered.await? {
        Ok(lines) if lines.is_empty() => Err(Failure::new(
            StatusCode::NOT_FOUND,
            "there is no such topic with klamm.table.format=iceberg",
        )),
        Ok(lines) => Ok(text(StatusCode::OK, lines)),
        Err(error) => Err(Failure::new(StatusCode::SERVICE_UNAVAILABLE, error)),
    }
}
