"""The licences of the components in the binary."""

import filecmp
import functools
import json
import re
from pathlib import Path

from built import ARCH, BUILD_LIMIT_SECONDS, current, tiny_project
from runner.programs import ROOT, attempt, need, run
from runner.suite import scratch

THIRD_PARTY = "THIRD-PARTY-LICENSES.txt"
LICENCE_FILES = ["LICENSE", THIRD_PARTY, "RUST-LICENSES.html"]

# By crate, files that apply to code of other authors.
BUNDLED = {
    "aws-lc-sys": ["aws-lc/LICENSE", "aws-lc/third_party/fiat/LICENSE"],
    "libmimalloc-sys": ["mimalloc/LICENSE"],
    "libz-sys": ["src/zlib/LICENSE"],
    "lz4-sys": ["liblz4/lib/LICENSE"],
    "openssl-src": ["openssl/LICENSE.txt"],
    "parquet": ["NOTICE.txt"],
    "rdkafka-sys": ["librdkafka/LICENSE", "librdkafka/LICENSE.snappy", "librdkafka/LICENSE.tinycthread"],
    "regex-syntax": ["src/unicode_tables/LICENSE-UNICODE"],
    "zstd-sys": ["zstd/LICENSE"],
}


def test_all_packages_contain_the_same_licences():
    need("rpm")
    tarball, deb = current().unpack_tarball(), scratch()
    run("dpkg-deb", "--extract", current().deb, deb)
    template = "[%{FILENAMES} %{FILEDIGESTS} %{FILEFLAGS:fflags}\n]"
    rpm = run("rpm", "--dbpath", scratch(), "--query", "--package", current().rpm, "--queryformat", template)
    for name in LICENCE_FILES:
        in_deb = deb / "usr/share/doc/klamm" / ("copyright" if name == "LICENSE" else name)
        assert filecmp.cmp(in_deb, tarball / name, shallow=False), name
        digest = run("sha256sum", tarball / name).split()[0]
        assert f"/usr/share/licenses/klamm/{name} {digest} l" in rpm.splitlines(), rpm
    assert "The Rust Project Developers" in (tarball / "RUST-LICENSES.html").read_text()


def test_the_list_has_the_linked_crates_and_none_for_tests_or_builds():
    listed = crates(_packaged())
    # The graph has the features of the whole workspace, so it contains some more crates than the binary.
    metadata = _metadata()
    packages = {package["id"]: package for package in metadata["packages"]}
    nodes = {node["id"]: node for node in metadata["resolve"]["nodes"]}
    reached, waiting = set(), [key for key, package in packages.items() if package["name"] == "klamm-broker"]
    while waiting:
        key = waiting.pop()
        if key not in reached and not any("proc-macro" in target["kind"] for target in packages[key]["targets"]):
            reached.add(key)
            waiting += [one["pkg"] for one in nodes[key]["deps"] if any(not use["kind"] for use in one["dep_kinds"])]
    possible = {f"{packages[key]['name']}-{packages[key]['version']}" for key in reached if packages[key]["source"]}
    assert listed <= possible, listed - possible
    tree = run("cargo", "tree", "--locked", "--package", "klamm-broker", "--edges", "normal,no-proc-macro", cwd=ROOT)
    # Klamm's own crates are followed by their paths.
    linked = {f"{name}-{version}" for name, version in re.findall(r"([\w-]+) v(\S+)$", tree, re.MULTILINE)}
    assert len(listed) > 200 and listed == linked, listed ^ linked


def test_each_component_has_a_text():
    # It needs no packages, so that each run of the checks notices a new crate without a text.
    need("dpkg-query")
    folder = scratch()
    run(ROOT / "deploy/packages/licences", folder, limit=BUILD_LIMIT_SECONDS)
    written = (folder / THIRD_PARTY).read_text()
    with_text = set()
    _, *parts = re.split(r"\n={80}\n((?:.+: .+\n)+)={80}\n", written)
    for users, text in zip(parts[::2], parts[1::2], strict=True):
        # Some crates have a file that only names the others.
        if len(text) > 500:
            with_text |= {line.partition(": ")[0] for line in users.splitlines()}
    assert components(written) == with_text, components(written) ^ with_text


def test_bundled_code_and_the_c_library_have_their_own_texts():
    folders = {package["name"]: Path(package["manifest_path"]).parent for package in _metadata()["packages"]}
    files = [folders[name] / file for name, files in BUNDLED.items() for file in files]
    files += [ROOT / f"console/vendor/LICENSE-{name}" for name in ["diff", "htm", "preact"]]
    for file in files:
        assert file.read_text() in _packaged(), file
    scripts = {file.name for file in (ROOT / "console/vendor").glob("*.js")}
    assert scripts == {"diff.js", "preact.js"}, f"does each of these have a file LICENSE-NAME beside it? {scripts}"
    version = run("getconf", "GNU_LIBC_VERSION").strip()
    assert any(name.startswith(f"{version}-") for name in components(_packaged())), version
    assert "GNU LESSER GENERAL PUBLIC LICENSE\n" in _packaged()


def test_a_crate_without_a_licence_text_stops_the_build():
    root = tiny_project()
    crate = root / "vendor/bare-1.0.0"
    (crate / "src").mkdir(parents=True)
    (root / ".cargo").mkdir()
    for file, text in {
        crate / "Cargo.toml": '[package]\nname = "bare"\nversion = "1.0.0"\nlicense = "MIT"\n',
        crate / "src/lib.rs": "",
        crate / ".cargo-checksum.json": '{"files": {}}',
        crate / "NOTICE": "a notice",
        crate / "src/LICENSE": "the licence of one part",
        root / ".cargo/config.toml": '[source]\ncrates-io.replace-with = "own"\nown.directory = "vendor"\n',
    }.items():
        file.write_text(text)
    with (root / "broker/Cargo.toml").open("a") as manifest:
        manifest.write('[dependencies]\nbare = "1"\n')
    run("cargo", "generate-lockfile", "--offline", cwd=root)
    done = attempt(root / "deploy/packages/licences", root / "output")
    assert done.returncode == 1 and "bare 1.0.0 has no licence text" in done.stderr, done
    assert not (root / "output").exists()

    (crate / "COPYING").write_text("the licence of the crate")
    run(root / "deploy/packages/licences", root / "output")
    written = (root / "output" / THIRD_PARTY).read_text()
    assert crates(written) == {"bare-1.0.0"}
    assert all(text in written for text in ["a notice", "the licence of one part", "the licence of the crate"])


def components(text: str) -> set[str]:
    """Returns the names in the list, which is the third paragraph."""
    return {line.partition(": ")[0] for line in text.split("\n\n")[2].splitlines()}


def crates(text: str) -> set[str]:
    """Returns the crates in the list as NAME-VERSION."""
    names = (name for name in components(text) if re.fullmatch(r"[\w-]+ \d\S*", name))
    return {name.replace(" ", "-") for name in names if not name.startswith(("glibc ", "OpenSSL "))}


@functools.cache
def _packaged() -> str:
    return (current().unpack_tarball() / THIRD_PARTY).read_text()


@functools.cache
def _metadata() -> dict:
    words = ["--locked", "--format-version", 1, "--filter-platform", f"{ARCH}-unknown-linux-gnu"]
    return json.loads(run("cargo", "metadata", *words, cwd=ROOT, limit=BUILD_LIMIT_SECONDS))
