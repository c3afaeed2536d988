//! `klamm node-label`: reads a label of a Kubernetes node, for `broker.rack`.
//!
//! A pod learns the name of its node from the downward API, but its zone only since Kubernetes 1.35.
//! Other images ask the API server with a shell and curl; Klamm's has neither.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde_json::Value;
use ureq::http::StatusCode;

use crate::admin::{Client, percent_encoded};
use crate::error::{CliError, FAILED, UNREACHABLE};
use crate::files;
use crate::output::printable;

/// Where Kubernetes puts the credentials of a pod's service account.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// There is no retry after this timeout, because the kubelet restarts a failed container.
const TIMEOUT: Duration = Duration::from_secs(15);

/// `klamm node-label`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct NodeLabel {
    /// The name of the node
    node: String,
    /// The key of the label
    label: String,
    /// The file for the value
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
    /// The host of the API server
    #[arg(long, value_name = "HOST", env = "KUBERNETES_SERVICE_HOST")]
    api_host: String,
    /// The port of the API server
    #[arg(long, value_name = "PORT", env = "KUBERNETES_SERVICE_PORT")]
    api_port: u16,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm node-label node-1 topology.kubernetes.io/zone --to /run/rack/name\n\n\
    The pod's service account has to be allowed to get nodes.\n\n\
    Exit codes: 0 done · 1 refused, or no such label · 2 wrong usage · 3 no answer";

impl NodeLabel {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let account = Path::new(ACCOUNT);
        let token = files::read_text(&account.join("token"))?;
        let client = Client::trusting(&account.join("ca.crt"), TIMEOUT)?;
        let url = self.url();
        let silent = |error: ureq::Error| {
            CliError::rejected(UNREACHABLE, format!("cannot get {url}: {error}"))
        };
        let mut answer = client.get_with_token(&url, token.trim()).map_err(silent)?;
        let body = answer.body_mut().read_to_string().map_err(silent)?;
        let value = self.value_in(answer.status(), &body);
        let value = value.map_err(|text| CliError::rejected(FAILED, printable(&text)))?;
        files::write(&self.to, &value)
    }

    fn url(&self) -> String {
        let host = &self.api_host;
        let port = self.api_port;
        let node = percent_encoded(&self.node);
        match host.contains(':') {
            true => format!("https://[{host}]:{port}/api/v1/nodes/{node}"),
            false => format!("https://{host}:{port}/api/v1/nodes/{node}"),
        }
    }

    fn value_in(&self, status: StatusCode, body: &str) -> Result<String, String> {
        let node = &self.node;
        let label = &self.label;
        let body: Value = serde_json::from_str(body).unwrap_or_default();
        if !status.is_success() {
            let why = body["message"].as_str().unwrap_or(status.as_str());
            return Err(format!("cannot read the node {node}: {why}"));
        }
        match body["metadata"]["labels"][label].as_str() {
            Some(value) if !value.is_empty() => Ok(value.to_owned()),
            _ => Err(format!(
                "the node {node} has no label {label}: add it, or use another label"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(host: &str) -> NodeLabel {
        NodeLabel {
            node: "n1".to_owned(),
            label: "a.io/zone".to_owned(),
            to: PathBuf::new(),
            api_host: host.to_owned(),
            api_port: 443,
        }
    }

    #[test]
    fn an_address_of_ipv6_gets_brackets() {
        let url = command("fd00::1").url();
        assert_eq!(url, "https://[fd00::1]:443/api/v1/nodes/n1");
    }

    #[test]
    fn only_a_label_with_a_value_is_a_result() {
        let check = |status: u16, body: &str, expected: Result<&str, &str>| {
            let status = StatusCode::from_u16(status).unwrap();
            match (command("api").value_in(status, body), expected) {
                (Ok(value), Ok(expected)) => assert_eq!(value, expected),
                (Err(text), Err(expected)) => assert!(text.contains(expected), "{text}"),
                (found, _) => panic!("{body}: {found:?}"),
            }
        };
        let node = |labels: &str| format!(r#"{{"metadata": {{"labels": {{{labels}}}}}}}"#);
        check(200, &node(r#""a.io/zone": "z1""#), Ok("z1"));
        check(200, &node(r#""a.io/zone": """#), Err("has no label"));
        check(200, &node(""), Err("has no label a.io/zone"));
        check(403, r#"{"message": "forbidden"}"#, Err("n1: forbidden"));
        check(502, "<html>", Err("n1: 502"));
    }
}
