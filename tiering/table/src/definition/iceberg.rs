//! The statements with which engines find an Iceberg table. Its columns are in its own metadata.

use super::{Engine, NoDefinition, latest, text};

/// The namespace of all tables in the brokers' own catalogue, and the usual name of that catalogue.
const KLAMM: &str = IcebergDefinition::NAMESPACE;

/// An Iceberg table, and the catalogues that have it.
#[derive(Clone, Debug)]
pub struct IcebergDefinition {
    /// The URL of a broker's read-only catalogue.
    pub catalog_url: String,
    /// The table's name there.
    pub name: String,
    /// The table as Athena sees it; `None` for other engines, and if it is not in Glue.
    pub in_glue: Option<AthenaTable>,
}

/// An Iceberg table in Glue.
#[derive(Clone, Debug)]
pub struct AthenaTable {
    /// The database.
    pub database: String,
    /// Its name there.
    pub name: String,
    /// The expressions with which a view selects all its columns from the alias `t`.
    pub view_columns: String,
}

impl IcebergDefinition {
    /// The namespace of all tables in the brokers' own catalogue.
    pub const NAMESPACE: &str = "klamm";

    /// The statements for an engine.
    pub fn ddl(&self, engine: Engine) -> Result<String, NoDefinition> {
        let url = &self.catalog_url;
        let name = &self.name;
        let table = self.table(engine)?;
        let query = format!("SELECT * FROM {table} LIMIT 10;\n");
        Ok(match engine {
            Engine::Athena => {
                format!("-- The brokers keep this table up to date in Glue.\n{query}")
            }
            Engine::CloudFormation | Engine::Glue => return Err(NoDefinition::NotInGlue),
            Engine::DuckDb => format!(
                "ATTACH IF NOT EXISTS '' AS {KLAMM}_catalog (TYPE iceberg, ENDPOINT {}, AUTHORIZATION_TYPE 'none');\n\
                 CREATE OR REPLACE VIEW \"{name}\" AS SELECT * FROM {table};\n",
                text(url)
            ),
            Engine::Spark => format!(
                "SET spark.sql.catalog.{KLAMM}=org.apache.iceberg.spark.SparkCatalog;\n\
                 SET spark.sql.catalog.{KLAMM}.type=rest;\n\
                 SET spark.sql.catalog.{KLAMM}.uri={url};\n\
                 SET `spark.sql.catalog.{KLAMM}.cache-enabled`=false;\n{query}"
            ),
            Engine::Trino => format!(
                "-- In etc/catalog/{KLAMM}.properties, besides the settings for the bucket:\n\
                 --   connector.name=iceberg\n\
                 --   iceberg.catalog.type=rest\n\
                 --   iceberg.rest-catalog.uri={url}\n\
                 --   iceberg.rest-catalog.view-endpoints-enabled=false\n{query}"
            ),
        })
    }

    /// A view of each key's latest row.
    pub fn latest(&self, engine: Engine) -> Result<String, NoDefinition> {
        latest::view(
            engine,
            &self.name,
            &self.table(engine)?,
            self.in_glue.as_ref().map(|glue| &*glue.view_columns),
        )
    }

    /// How a query refers to the table.
    fn table(&self, engine: Engine) -> Result<String, NoDefinition> {
        let name = &self.name;
        Ok(match (engine, &self.in_glue) {
            (Engine::Athena, Some(AthenaTable { database, name, .. })) => {
                format!("\"{database}\".\"{name}\"")
            }
            (Engine::Athena, None) => return Err(NoDefinition::NotInGlue),
            // DuckDB cannot tell a catalogue from a schema with the same name.
            (Engine::DuckDb, _) => format!("{KLAMM}_catalog.{KLAMM}.\"{name}\""),
            (Engine::Spark, _) => format!("{KLAMM}.{KLAMM}.`{name}`"),
            _ => format!("{KLAMM}.{KLAMM}.\"{name}\""),
        })
    }
}
