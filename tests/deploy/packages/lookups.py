"""Name lookups of a static binary, on a machine whose `nsswitch.conf` names modules."""

import re
import signal

from runner.programs import ROOT, Skipped, attempt, binary, run
from runner.suite import scratch

# The static build takes half an hour, so a small program is built with its flags and its file for lookups.
PROGRAM = f"""
#[path = "{ROOT}/cli/src/native/name_service.rs"]
mod name_service;

fn main() {{
    let words: Vec<_> = std::env::args().collect();
    if words[1] == "builtin" {{
        name_service::use_builtin_name_services();
    }}
    let found = std::net::ToSocketAddrs::to_socket_addrs(&words[2]).map(Vec::from_iter);
    println!("{{:?}} {{:?}}", found.ok(), std::env::home_dir());
}}
"""
# Real modules crash only for some names, and with some versions of glibc. This one crashes whenever it is loaded.
MODULE = "__attribute__((constructor)) static void crash(void) { __builtin_trap(); }"
CRASHED = {-signal.SIGILL, -signal.SIGTRAP}
FILES = {
    "nsswitch.conf": "hosts: files dns foreign\npasswd: foreign files\n",
    "hosts": "127.0.0.9 known\n",
    "passwd": "root:x:0:0::/nest:/bin/false\n",
}


def test_a_static_binary_loads_no_module_of_the_machine():
    root = foreign_root()
    flags = re.search(r'RUSTFLAGS="(.*)"', (ROOT / "deploy/packages/static-binary").read_text())[1]
    run("rustc", "--edition", "2024", *flags.split(), "-o", root / "program", "-", stdin=PROGRAM)
    for name, found in [("known:1", "Some([127.0.0.9:1])"), ("unknown:1", "None")]:
        done = inside(root, "/program", "default", name)
        assert done.returncode in CRASHED, f"the module was not loaded: {done}"
        done = inside(root, "/program", "builtin", name)
        assert (done.returncode, done.stdout) == (0, f'{found} Some("/nest")\n'), done

    # The pipeline tests the binary that it releases.
    if "INTERP" not in run("readelf", "--program-headers", binary()):
        run("cp", binary(), root / "klamm")
        for command in ["topic list -b unknown:1 --timeout 2s", "cluster status --admin unknown:1"]:
            done = inside(root, "/klamm", *command.split())
            assert done.returncode > 0 and "unknown:1" in done.stderr, done


def foreign_root():
    root = scratch()
    for folder in ["etc", "modules"]:
        (root / folder).mkdir()
    for name, text in FILES.items():
        (root / "etc" / name).write_text(text)
    run("cc", "-shared", "-nostdlib", "-x", "c", "-o", root / "modules/libnss_foreign.so.2", "-", stdin=MODULE)
    return root


def inside(root, *words):
    """Runs a program in the folder, without a network."""
    unshare = ["unshare", "--map-root-user", "--net"]
    if attempt(*unshare, "true").returncode != 0:
        raise Skipped("needs user namespaces: allow them, or run the same command as root")
    return attempt("env", "--unset", "HOME", *unshare, "--root", root, *words, LD_LIBRARY_PATH="/modules")
