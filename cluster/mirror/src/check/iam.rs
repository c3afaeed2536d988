//! Translates IAM policies for Amazon MSK into `klamm acl add` commands.
//!
//! Invariant: the commands never allow more than the policies do on the chosen cluster. Where ACLs
//! cannot express a statement, an Allow shrinks, a Deny grows, and a finding says so.
//!
//! 1. `document` parses each file into statements.
//! 2. `arn` reduces each resource to patterns for the `names` in one cluster.
//! 3. `rights` evaluates all statements of a user, for each of the `actions`.

mod actions;
mod arn;
mod document;
mod names;
mod rights;

use std::collections::BTreeMap;
use std::path::Path;

use klamm_admin_api::mirror::{Finding, IamPolicy, Verdict};
use klamm_metadata::acl::Permission;

use self::actions::Kind;
use self::arn::Cluster;
use self::document::{Document, Statement};
use self::names::Names;
use self::rights::{AclTarget, Translation};
use super::Findings;

const SUBJECT: &str = "iam";

/// The commands for each user, and the parts of the policies that have no equivalent.
///
/// # Errors
/// A file is not a policy, or the cluster is ambiguous. No commands are returned then, because the
/// faulty file may contain a Deny.
pub fn findings(policies: &[IamPolicy], cluster_arn: Option<&str>) -> Result<Vec<Finding>, String> {
    let mut by_user = BTreeMap::<String, Vec<Statement>>::new();
    let mut owners = BTreeMap::new();
    for policy in policies {
        let in_file = |problem| format!("{}: {problem}", policy.path);
        let document = Document::parse(&policy.path, &policy.text).map_err(in_file)?;
        let user = user_of(policy, &document).map_err(in_file)?;
        if let Some(owner) = document.owner.filter(|_| policy.user.is_none()) {
            owners.insert(user.clone(), owner);
        }
        by_user.entry(user).or_default().extend(document.statements);
    }
    let mut findings = Findings::default();
    let cluster = match cluster_arn {
        Some(arn) => Cluster::parse(arn)?,
        None => {
            let cluster = Cluster::infer(&Vec::from_iter(by_user.values().flatten()))?;
            let finding = format!("the source is assumed to be {cluster}");
            findings.add(
                Verdict::Ok,
                SUBJECT,
                finding,
                "if it is not, name it with --iam-cluster ARN",
            );
            cluster
        }
    };
    for (user, statements) in &by_user {
        let translation = Translation::of(statements, &cluster);
        report_user(user, &translation, &mut findings);
        let Some(owner) = owners.get(user) else {
            continue;
        };
        let arn = cluster.iam_arn(owner);
        // Translated apart, the Allows of one part would lack the Denies of the other.
        if let Some(arn) = arn.as_ref().filter(|arn| by_user.contains_key(*arn)) {
            return Err(format!(
                "only some policies of {user} are named with its ARN: give each as --iam-policy {arn}=FILE"
            ));
        }
        if !translation.acls.is_empty() {
            findings.0.push(iam_login(user, arn, &translation));
        }
    }
    Ok(findings.0)
}

/// The same ACLs for the name that `user` has when it logs in with a token of STS, which is its ARN.
fn iam_login(user: &str, arn: Option<String>, translation: &Translation) -> Finding {
    let Some(arn) = arn else {
        return Finding {
            verdict: Verdict::Differs,
            subject: SUBJECT,
            finding: format!(
                "user {user}: a login with IAM has a name that begins with arn:aws:iam:, and the account is unknown"
            ),
            remedy: "name it with --iam-policy ARN=FILE".to_owned(),
            commands: Vec::new(),
        };
    };
    Finding {
        verdict: Verdict::Differs,
        subject: SUBJECT,
        finding: format!("user {arn}: a login with IAM has this name, and needs the same ACLs"),
        remedy: "if the ARN has a path or another account, name it with --iam-policy ARN=FILE"
            .to_owned(),
        commands: commands(&arn, translation),
    }
}

fn report_user(user: &str, translation: &Translation, findings: &mut Findings) {
    for gap in &translation.gaps {
        findings.add(
            Verdict::Differs,
            SUBJECT,
            format!("user {user}: {}", gap.finding),
            gap.remedy,
        );
    }
    if translation.acls.is_empty() {
        let finding = format!("user {user}: the policies result in no ACL");
        findings.add(
            Verdict::Differs,
            SUBJECT,
            finding,
            "give all policies of the role, each as USER=FILE",
        );
        return;
    }
    findings.0.push(Finding {
        verdict: Verdict::Differs,
        subject: SUBJECT,
        finding: format!("user {user}: the policies become these ACLs"),
        remedy: "give the user a login on Klamm, and run the commands in this order".to_owned(),
        commands: commands(user, translation),
    });
}

fn commands(user: &str, translation: &Translation) -> Vec<Vec<String>> {
    let acls = translation.acls.iter();
    acls.map(|(target, operations)| command(user, target, operations))
        .collect()
}

fn user_of(policy: &IamPolicy, document: &Document) -> Result<String, String> {
    let file_name = Path::new(&policy.path)
        .file_stem()
        .and_then(|stem| stem.to_str());
    let owner = document.owner.as_ref().map(|owner| owner.name.as_str());
    let named = policy.user.as_deref().or(owner);
    // `alice` and `User:alice` are one user, whose statements have to be evaluated together.
    let user = named
        .or(file_name)
        .unwrap_or_default()
        .trim_start_matches("User:");
    // `*` would give one role's permissions to everybody, and `-` is standard input.
    if ["", "*", "-"].contains(&user) || user.contains(char::is_control) {
        return Err(format!(
            "name one user with --iam-policy USER=FILE found={user:?}"
        ));
    }
    Ok(user.to_owned())
}

fn command(user: &str, target: &AclTarget, operations: &[&str]) -> Vec<String> {
    let mut words = Vec::from(["klamm", "acl", "add"].map(str::to_owned));
    words.extend(option("user", user));
    let resource = target.kind.label();
    match &target.names {
        _ if target.kind == Kind::Cluster => words.push("--cluster".to_owned()),
        Names::Literal(name) => words.extend(option(resource, name)),
        Names::Prefix(prefix) if prefix.is_empty() => words.extend(option(resource, "*")),
        Names::Prefix(prefix) => {
            words.extend(option(resource, prefix));
            words.push("--prefix".to_owned());
        }
    }
    let permission = match target.permission {
        Permission::Allow => "allow",
        Permission::Deny => "deny",
    };
    words.extend(option(permission, &operations.join(",")));
    words
}

fn option(name: &str, value: &str) -> Vec<String> {
    match value.starts_with('-') {
        // As a word of its own, the value would be read as another option.
        true => vec![format!("--{name}={value}")],
        false => vec![format!("--{name}"), value.to_owned()],
    }
}

#[cfg(test)]
mod tests;
