//! Parses the statements for Athena with Hive's own parser, because Athena uses its grammar for
//! them.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use klamm_model::record_batch::BatchBuilder;
use klamm_table::{Engine, JsonSchema, Prefix, TableConfig, TableDefinition, ValueFormat};

use crate::archive::{AT, Archive, stamped};
use crate::python::run;

/// Prints the syntax tree of each statement with the values of its strings, or fails with an error.
const PROGRAM: &str = r#"
import org.antlr.runtime.*;
import org.antlr.runtime.tree.CommonTreeAdaptor;
import org.apache.hadoop.hive.ql.parse.*;

public class Parse {
    public static void main(String[] statements) throws Exception {
        for (String statement : statements) {
            HiveLexer lexer = new HiveLexer(new ANTLRStringStream(statement) {
                public int LA(int i) {
                    int c = super.LA(i);
                    return c > 0 ? Character.toUpperCase(c) : c;
                }
            });
            HiveParser parser = new HiveParser(new TokenRewriteStream(lexer)) {
                public void displayRecognitionError(String[] names, RecognitionException error) {
                    throw new IllegalArgumentException(getErrorHeader(error) + " " + error);
                }
            };
            parser.setTreeAdaptor(new CommonTreeAdaptor() {
                public Object create(Token token) {
                    if (token != null && token.getType() == HiveParser.StringLiteral) {
                        token.setText(BaseSemanticAnalyzer.unescapeSQLString(token.getText()));
                    }
                    return new ASTNode(token);
                }
            });
            System.out.println(((ASTNode) parser.statement().getTree()).toStringTree());
        }
    }
}
"#;

const LIBRARIES: [&str; 4] = [
    "org.apache.hive:hive-exec:3.1.3",
    "org.apache.hadoop:hadoop-common:3.1.0",
    "org.antlr:antlr-runtime:3.5.2",
    "org.slf4j:slf4j-api:1.7.10",
];

/// Returns the syntax trees of the statements.
fn parse(statements: &[String]) -> Vec<String> {
    static FOLDER: OnceLock<PathBuf> = OnceLock::new();
    let folder = FOLDER.get_or_init(prepare);
    let mut java = Command::new("java");
    java.arg("-cp").arg(folder.join("*"));
    let trees = run(java.arg(folder.join("Parse.java")).args(statements));
    trees.lines().map(str::to_owned).collect()
}

/// Writes the program into a folder of the target directory, where the parser is installed if
/// necessary.
fn prepare() -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("hive-parser-3.1.3");
    let program = folder.join("Parse.java");
    if !program.exists() {
        install(&folder);
    }
    std::fs::write(&program, PROGRAM).unwrap();
    folder
}

fn install(folder: &Path) {
    for library in LIBRARIES {
        let mut copy = Command::new("mvn");
        copy.args(["-q", "-B", "dependency:copy"]);
        copy.arg(format!("-Dartifact={library}"));
        run(copy.arg(format!("-DoutputDirectory={}", folder.display())));
    }
}

/// The statement for Athena, without the semicolon.
fn statement(table: &TableDefinition) -> String {
    let ddl = table.ddl(Engine::Athena).unwrap();
    ddl.trim_end().trim_end_matches(';').to_owned()
}

/// Fields whose names are keywords, start with `_`, or have quotes.
const SCHEMA: &str = r#"{"type": "object", "properties": {
    "date": {"type": "string"}, "it's \"q\" `b`; \\": {"type": "string"},
    "range": {"type": "object", "properties": {
        "int": {"type": "integer"}, "from": {"type": "string"}, "_id": {"type": "string"}}}}}"#;

#[test]
fn statements_for_athena_are_valid_for_any_field_names() {
    let schema = JsonSchema::parse(SCHEMA).unwrap();
    let mut archive = Archive::new(TableConfig {
        value: ValueFormat::JsonSchema(Some(schema)),
        prefix: Some(Prefix::of_rows("a/date=!{partitionKeyFromQuery:date}/").unwrap()),
        ..TableConfig::default()
    });
    let mut builder = BatchBuilder::new();
    let value = br#"{"date": "x", "range": {"int": 1, "from": "y", "_id": "z"}}"#;
    builder.append(AT, None, Some(value), &[]);
    archive.write(&[stamped(builder, 0)]);

    let trees = parse(&[archive.rows(), archive.errors()].map(|table| statement(&table)));
    assert_eq!(trees.len(), 2, "{trees:?}");
    let fields = ["`int` tok_bigint", "`from` tok_string", "`_id` tok_string"];
    for field in fields {
        assert!(trees[0].contains(field), "{}", trees[0]);
    }
    assert!(trees[0].contains("`date_` tok_string"), "{}", trees[0]);
    let comment = r#"tok_string field "it's \"q\" `b`; \\")"#;
    assert!(trees[0].contains(comment), "{}", trees[0]);
}

#[test]
fn athena_reads_date_formats_with_their_quotes() {
    let prefix = "a/dt=!{timestamp:yyyy-MM-dd'T'HH}/";
    let archive = Archive::new(TableConfig {
        prefix: Some(Prefix::of_rows(prefix).unwrap()),
        ..TableConfig::default()
    });
    let tree = parse(&[statement(&archive.rows())]).concat();
    let format = "projection.dt.format yyyy-MM-dd'T'HH)";
    assert!(tree.contains(format), "{tree}");
}
