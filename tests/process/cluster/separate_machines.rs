//! The script that measures latency on separate machines, with network namespaces as machines.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Output;

use super::network::{self, Network};
use crate::process::{binary, command};
use crate::support::TempDir;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../benches/separate-machines");
const BROKERS: usize = 3;
/// The host after those of the brokers.
const CLIENT: usize = BROKERS;

/// Writes a stand-in for ssh, which joins its arguments for a shell on the host. Returns its command.
fn ssh_into(network: &Network, folder: &TempDir) -> String {
    let cases = (0..=CLIENT).map(|host| {
        let enter = network.at_broker(host).join(" ");
        format!("{}) exec {enter} sh -c \"$*\" ;;\n", network.address(host))
    });
    let cases: String = cases.collect();
    let script = format!(
        "host=$1\nshift\ncase $host in\n{cases}esac\necho no route to $host >&2\nexit 255\n"
    );
    let path = folder.path().join("ssh");
    std::fs::write(&path, script).expect("it is written");
    format!("sh {}", path.display())
}

/// Writes a program that starts `klamm`, and notes its arguments in `klamm.arguments`.
fn noting_klamm(folder: &TempDir) -> PathBuf {
    let script = format!(
        "#!/bin/sh\necho \"$*\" >\"$0.arguments\"\nexec '{}' \"$@\"\n",
        binary().display()
    );
    let path = folder.path().join("klamm");
    std::fs::write(&path, script).expect("it is written");
    std::fs::set_permissions(&path, Permissions::from_mode(0o755)).expect("it exists");
    path
}

#[test]
fn the_script_measures_a_cluster_and_leaves_nothing_on_its_hosts_even_after_an_error() {
    network::require();
    let network = Network::new(BROKERS + 1);
    let folder = TempDir::new();
    let ssh = ssh_into(&network, &folder);
    let klamm = noting_klamm(&folder);
    let data = folder.path().join("the brokers' data");
    std::fs::create_dir(&data).expect("it is created");
    let measure = |brokers: &str| -> Output {
        let mut script = command(SCRIPT);
        script.args(["--brokers", brokers, "--ssh-command", &ssh]);
        script.args(["--clients", &network.address(CLIENT).to_string()]);
        script.arg("--data").arg(&data);
        script.arg("--klamm").arg(&klamm);
        script.arg("--remote-klamm").arg(binary());
        script.args([
            "--",
            "--rate",
            "200",
            "--seconds=2",
            "--warm-up",
            "1",
            "--output",
            "json",
        ]);
        let output = script.output().expect("it runs");
        let left = std::fs::read_dir(&data).expect("it exists").count();
        assert_eq!(left, 0, "{output:?}");
        output
    };
    let hosts: Vec<_> = (0..BROKERS)
        .map(|at| network.address(at).to_string())
        .collect();

    let failed = measure(&format!("{},unknown", hosts[0]));
    let problem = String::from_utf8_lossy(&failed.stderr);
    assert!(
        !failed.status.success() && problem.contains("no route to unknown"),
        "{problem}"
    );

    let output = measure(&hosts.join(","));
    assert!(output.status.success(), "{output:?}");
    let result: serde_json::Value = serde_json::from_slice(&output.stdout).expect("it is JSON");
    assert_eq!(result["messages"]["consumed"], 400, "{result}");
    assert_eq!(result["parameters"]["rate"], 200, "{result}");
    let arguments = std::fs::read_to_string(klamm.with_extension("arguments")).expect("it has run");
    assert!(arguments.contains("--replication 3"), "{arguments}");
}
