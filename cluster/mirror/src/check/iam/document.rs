//! Parses an IAM policy, alone or as the AWS command line prints it.
//!
//! Unknown and repeated elements are errors. Ignoring a misspelled `Condition` or the first of two
//! `Statement`s would allow more than the author meant.

use std::collections::BTreeSet;
use std::fmt;

use klamm_metadata::acl::Permission;
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde::de::{self, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use super::actions::{self, Action};
use super::arn::Arn;

/// The places of the policy in the output of `aws iam get-policy-version`, `get-role-policy` and
/// its relatives, and `aws kafka get-cluster-policy`.
const WRAPPERS: [&str; 4] = [
    "/PolicyVersion/Document",
    "/Document",
    "/PolicyDocument",
    "/Policy",
];
const ELEMENTS: [&str; 6] = [
    "Sid",
    "Effect",
    "Action",
    "NotAction",
    "Resource",
    "NotResource",
];
/// The elements that restrict a statement to some requests or callers.
const QUALIFIERS: [&str; 3] = ["Condition", "Principal", "NotPrincipal"];

/// The content of a policy file.
pub(super) struct Document {
    /// The role or user that the file names.
    pub(super) owner: Option<Owner>,
    pub(super) statements: Vec<Statement>,
}

/// A role or a user of IAM.
pub(super) struct Owner {
    /// `role` or `user`, as in an ARN.
    pub(super) kind: &'static str,
    pub(super) name: String,
}

/// A statement of a policy.
pub(super) struct Statement {
    /// The file, and the statement's `Sid` or number.
    pub(super) label: String,
    pub(super) effect: Permission,
    pub(super) actions: Vec<String>,
    pub(super) is_not_action: bool,
    /// The names of the known actions that the statement applies to.
    covered: Vec<&'static str>,
    /// Empty if the statement has no `kafka-cluster` action.
    resources: Vec<Arn>,
    pub(super) is_not_resource: bool,
    /// A condition or principal, with its JSON.
    pub(super) qualifier: Option<String>,
}

impl Document {
    pub(super) fn parse(path: &str, text: &str) -> Result<Self, String> {
        let file = parse_json(text)?;
        let wrapped = WRAPPERS.iter().find_map(|pointer| file.pointer(pointer));
        let policy = match wrapped
            .filter(|_| file.get("Statement").is_none())
            .unwrap_or(&file)
        {
            Value::String(embedded) => parse_json(embedded)?,
            policy => policy.clone(),
        };
        let listed = policy.get("Statement").ok_or(
            "not an IAM policy, since it has no Statement: save the output of \
             `aws iam get-policy-version` or `aws iam get-role-policy`",
        )?;
        check_elements(&policy, &["Version", "Id", "Statement"])?;
        let mut statements = Vec::new();
        for (number, json) in (1..).zip(as_list(listed)) {
            let name = match json["Sid"].as_str() {
                None | Some("") => format!("statement {number}"),
                Some(sid) => format!("statement {sid}"),
            };
            let statement = Statement::parse(format!("{path}, {name}"), json);
            statements.push(statement.map_err(|problem| format!("{name}: {problem}"))?);
        }
        let owner = |field: &str, kind| {
            let name = file[field].as_str()?.to_owned();
            Some(Owner { kind, name })
        };
        Ok(Self {
            owner: owner("RoleName", "role").or_else(|| owner("UserName", "user")),
            statements,
        })
    }
}

impl Statement {
    fn parse(label: String, json: &Value) -> Result<Self, String> {
        check_elements(json, &[&ELEMENTS[..], &QUALIFIERS[..]].concat())?;
        let effect = match json["Effect"].as_str() {
            Some("Allow") => Permission::Allow,
            Some("Deny") => Permission::Deny,
            _ => return Err("Effect has to be \"Allow\" or \"Deny\"".to_owned()),
        };
        let qualifier = QUALIFIERS.iter().find_map(|name| {
            let value = json.get(name)?;
            let is_empty = value.as_object().is_some_and(|entries| entries.is_empty());
            (!is_empty).then(|| format!("{name} {value}"))
        });
        let patterns = entries(json, "Action")?;
        let is_not_action = json.get("NotAction").is_some();
        let covered = actions::all()
            .filter(|action| {
                patterns.iter().any(|pattern| action.matches(pattern)) != is_not_action
            })
            .map(|action| action.name)
            .collect();
        let mut statement = Self {
            label,
            effect,
            actions: patterns,
            is_not_action,
            covered,
            resources: Vec::new(),
            is_not_resource: json.get("NotResource").is_some(),
            qualifier,
        };
        if !statement.covered.is_empty() {
            for text in entries(json, "Resource")? {
                statement.resources.push(Arn::parse(&text)?);
            }
        }
        Ok(statement)
    }

    pub(super) fn covers(&self, action: &Action) -> bool {
        self.covered.contains(&action.name)
    }

    pub(super) fn msk_resources(&self) -> impl Iterator<Item = &Arn> {
        self.resources.iter().filter(|arn| arn.is_of_msk())
    }
}

/// The strings of an element such as `Action`, or of its negation.
fn entries(statement: &Value, element: &str) -> Result<Vec<String>, String> {
    let value = match (
        statement.get(element),
        statement.get(format!("Not{element}")),
    ) {
        (Some(value), None) | (None, Some(value)) => value,
        _ => return Err(format!("either {element} or Not{element} is needed")),
    };
    let texts: Option<Vec<_>> = as_list(value)
        .iter()
        .map(|entry| entry.as_str().map(str::to_owned))
        .collect();
    texts
        .filter(|texts| !texts.is_empty())
        .ok_or_else(|| format!("{element} has to be one or more strings found={value}"))
}

/// IAM accepts a single value in place of a list.
fn as_list(value: &Value) -> &[Value] {
    value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice)
}

fn check_elements(json: &Value, known: &[&str]) -> Result<(), String> {
    let object = json.as_object().ok_or("a JSON object is expected")?;
    match object.keys().find(|name| !known.contains(&name.as_str())) {
        Some(name) => Err(format!("IAM has no element {name:?} here")),
        None => Ok(()),
    }
}

fn parse_json(text: &str) -> Result<Value, String> {
    // IAM's API returns documents URL-encoded, and not every SDK decodes them.
    let text = match text.trim_start().starts_with('%') {
        true => percent_decode_str(text).decode_utf8_lossy(),
        false => text.into(),
    };
    serde_json::from_str::<UniqueKeys>(&text)
        .and_then(|_| serde_json::from_str(&text))
        .map_err(|error| format!("not a policy in JSON: {error}"))
}

/// Any JSON in which no object repeats a key. [`Value`] would silently keep the last one.
struct UniqueKeys;

impl<'de> Deserialize<'de> for UniqueKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

impl<'de> Visitor<'de> for UniqueKeys {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self, A::Error> {
        let mut keys = BTreeSet::new();
        while let Some((key, Self)) = map.next_entry::<String, Self>()? {
            if let Some(key) = keys.replace(key) {
                return Err(de::Error::custom(format!("{key:?} is repeated")));
            }
        }
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self, A::Error> {
        while list.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_str<E>(self, _: &str) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }
}
