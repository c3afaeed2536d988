"""The files that `deploy/packages/build` writes, and its arguments."""

import filecmp
import functools
import json
import os
import re
import tarfile

from built import ARCH, BUILD, BUILD_LIMIT_SECONDS, DEB_ARCH, DEB_ARCHES, current, stand_in
from licences import LICENCE_FILES
from runner.programs import ROOT, attempt, binary, need, run
from runner.suite import scratch

# The build deletes its context, so this lists the files in it.
FAKE_DOCKER = """#!/bin/sh
[ "$1" = info ] && exit
echo "$@ $BUILDAH_FORMAT" >> "$0.called"
for word; do case $word in binary=*) ls "${word#*=}" > "$0.context" ;; esac; done
"""


def test_checksums_cover_all_three_packages():
    packages = current()
    names = {packages.tarball.name, packages.deb.name, packages.rpm.name}
    assert {path.name for path in packages.folder.iterdir()} == names | {"SHA256SUMS"}
    checked = run("sha256sum", "--check", "SHA256SUMS", cwd=packages.folder)
    assert set(checked.splitlines()) == {f"{name}: OK" for name in names}, checked


def test_the_tarball_has_a_working_stripped_binary_with_licence_and_completions():
    with tarfile.open(current().tarball) as archive:
        assert {(member.uid, member.gid) for member in archive} == {(0, 0)}
    folder = unpacked_tarball()
    assert run(folder / "klamm", "--version") == run(binary(), "--version")
    sections = run("readelf", "--section-headers", "--wide", folder / "klamm")
    assert " .text " in sections and not re.search(r" \.(symtab|debug_(?!gdb_scripts))", sections), sections
    assert filecmp.cmp(folder / "LICENSE", ROOT / "LICENSE", shallow=False)
    assert "klamm" in run("bash", "-c", "source completions/klamm.bash && complete -p klamm", cwd=folder)
    assert (folder / "completions/_klamm").read_text().startswith("#compdef klamm")
    assert "complete -c klamm" in (folder / "completions/klamm.fish").read_text()


def test_the_deb_has_its_version_and_the_binary_of_the_tarball():
    deb, folder = current().deb, scratch()
    fields = run("dpkg-deb", "--show", "--showformat", "${Package} ${Version} ${Architecture}", deb)
    assert fields == f"klamm {current().version.replace('-', '~')} {DEB_ARCH}", fields
    run("dpkg-deb", "--extract", deb, folder)
    assert filecmp.cmp(folder / "usr/bin/klamm", unpacked_tarball() / "klamm", shallow=False)
    # needrestart would restart the broker after an upgrade. It evaluates the file as Perl, and skips services with 0.
    ask = "do $ARGV[0] or die; for (keys %{$nrconf{override_rc}}) { print $nrconf{override_rc}{$_} if $ARGV[1] =~ $_ }"
    for unit in ["klamm.service", "klamm@b.service"]:
        assert run("perl", "-e", ask, folder / "etc/needrestart/conf.d/klamm.conf", unit) == "0"


def test_the_rpm_has_its_version_and_the_binary_of_the_tarball():
    need("rpm")
    rpm = ["rpm", "--dbpath", scratch()]
    assert "digests OK" in run(*rpm, "--checksig", current().rpm)

    def query(template):
        return run(*rpm, "--query", "--package", current().rpm, "--queryformat", template)

    fields = query("%{NAME} %{VERSION} %{RELEASE} %{ARCH} %{LICENSE}")
    assert fields == f"klamm {current().version.replace('-', '~')} 1 {ARCH} Apache-2.0", fields
    digest = run("sha256sum", unpacked_tarball() / "klamm").split()[0]
    assert f"/usr/bin/klamm {digest}" in query("[%{FILENAMES} %{FILEDIGESTS}\n]").splitlines()
    flags = query("[%{FILENAMES} %{FILEFLAGS:fflags}\n]").splitlines()
    assert {"/etc/klamm/server.properties cn", "/usr/share/licenses/klamm/LICENSE l"} <= set(flags), flags


def test_wrong_arguments_are_refused_before_anything_is_written():
    output = scratch() / "output"
    (other,) = DEB_ARCHES.keys() - {ARCH}
    for arguments, message in [
        (["--binary", output / "none"], "not an executable file"),
        (["--binary", binary(), "--version", "one"], "not a version"),
        (["--binary", BUILD], "not a binary for x86_64 or aarch64"),
        (["--binary", binary(), "--arch", other], f"not a binary for {other}"),
        (["--arch", "riscv64"], "x86_64 and aarch64 only, not for riscv64"),
        (["--binary"], "--binary needs a value"),
        (["--binary", binary(), "--fast"], "unknown argument --fast"),
    ]:
        done = attempt(BUILD, "--no-image", "--output", output, *arguments)
        assert done.returncode == 2 and message in done.stderr, done
        assert not output.exists()


def test_the_image_is_built_from_a_static_binary_only():
    """With a script in place of Docker, and a small program in place of Klamm."""
    folder = scratch()
    (folder / "docker").write_text(FAKE_DOCKER)
    (folder / "docker").chmod(0o755)
    called = folder / "docker.called"

    def build(*flags):
        path = f"{folder}:{os.environ['PATH']}"
        run(BUILD, "--binary", stand_in("1.2.3", *flags), "--output", folder, PATH=path, limit=BUILD_LIMIT_SECONDS)

    build()
    assert not called.exists()
    build("-static")
    arguments = called.read_text()
    assert "--tag klamm:1.2.3 " in arguments and f"--platform linux/{DEB_ARCH} " in arguments, arguments
    assert "--tag klamm:1.2.3-dev --target dev " in arguments, arguments
    assert arguments.endswith(" docker\n"), "Podman would drop the health check"
    passed = dict(re.findall(r"--build-arg (\w+)=(\S+)", arguments))
    assert passed["VERSION"] == "1.2.3", arguments
    run("git", "merge-base", "--is-ancestor", passed["COMMIT"], "HEAD", cwd=ROOT)
    # Docker ignores arguments and contexts that the file does not have.
    assert set(re.findall(r"^ARG (\w+)", dockerfile(), re.MULTILINE)) == set(passed)
    stage = re.search(r"--build-context (\w+)=", arguments)[1]
    assert f"COPY --from={stage} /klamm /usr/bin/klamm" in dockerfile()
    copied = set(" ".join(re.findall(rf"^COPY --from={stage} (.*) \S+$", dockerfile(), re.MULTILINE)).split())
    assert copied == {f"/{name}" for name in ["klamm", *LICENCE_FILES]}, copied
    assert copied <= {f"/{name}" for name in (folder / "docker.context").read_text().split()}


def dockerfile():
    return (ROOT / "docker/Dockerfile").read_text()


def health_check():
    """The image's health check, as a list of words."""
    return json.loads(re.search(r"^HEALTHCHECK .*\\\n +CMD (.*)", dockerfile(), re.MULTILINE)[1])


@functools.cache
def unpacked_tarball():
    return current().unpack_tarball()
