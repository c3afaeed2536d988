"""The steps of a release, with scripts in place of Docker, Helm, apt and GitHub, and a small program for Klamm."""

import functools
import gzip
import re
import shutil
import subprocess
from pathlib import Path

from built import ARCH, BUILD_LIMIT_SECONDS, DEB_ARCHES, Packages, current_version, fake_programs, stand_in
from licences import THIRD_PARTY, components
from runner.programs import ROOT, attempt, run
from runner.suite import scratch

RELEASE = ROOT / "deploy/packages/release"
(OTHER,) = DEB_ARCHES.keys() - {ARCH}
LOGIN = {"REGISTRY": "registry.example.com/team", "REGISTRY_USER": "robot", "REGISTRY_PASSWORD": "pass word"}
PROGRAMS = {
    "apt_get": 'echo "$2" >source.deb',
    "docker": 'case $1 in save) echo "image $2 $3" ;; login) [ "$(cat)" = "pass word" ] ;; esac',
    "gh": '[ "$2" != view ]',
    "helm": 'case $1 in package) echo chart >"$8/klamm-$4.tgz" ;; registry) [ "$(cat)" = "pass word" ] ;; esac',
}


def test_a_tag_with_another_version_than_the_binary_is_refused_first():
    version, folder = current_version(), scratch() / "release"
    for name in ["chart", "packages", "checksums", "publish"]:
        for tag in ["v999.0.0", version, f"v{version}-rc1", "main"]:
            done, calls = step(name, folder, tag=tag)
            assert done.returncode == 2 and f"expected v{version}" in done.stderr, done
            assert not calls and not folder.exists(), calls


def test_one_file_of_checksums_covers_the_whole_release():
    folder = collected()
    names = {file.name for file in folder.iterdir()}
    assert len(names) == 11 and "SHA256SUMS" not in names, names
    assert step("checksums", folder)[0].returncode == 0
    checked = run("sha256sum", "--check", "SHA256SUMS", cwd=folder)
    assert set(checked.splitlines()) == {f"{name}: OK" for name in names}, checked
    for name in names:
        folder = collected()
        (folder / name).unlink()
        done, _ = step("checksums", folder)
        assert done.returncode == 2 and f"{name} is missing" in done.stderr, done


def test_a_release_has_the_image_and_the_source_of_its_c_library():
    version, folder = current_version(), collected()
    image = gzip.decompress((folder / f"klamm-image-{version}-{ARCH}.tar.gz").read_bytes())
    assert image.decode() == f"image klamm:{version} klamm:{version}-dev\n"
    requested = (folder / f"glibc-source-{ARCH}.deb").read_text().strip()
    linked = components((Packages(version, folder).unpack_tarball() / THIRD_PARTY).read_text())
    assert requested.replace("-source=", " ") in linked, requested


def test_packages_without_an_image_or_the_source_are_refused():
    static = stand_in(current_version(), "-static")
    for program, programs, message in [
        (static, {"docker": "false"}, "start Docker"),
        (static, {"apt_get": "false"}, "upgrade the package libc6-dev"),
        (stand_in(current_version()), {}, "was not built"),
    ]:
        done, calls = step("packages", scratch(), "--binary", program, programs=programs)
        assert done.returncode == 2 and message in done.stderr, done
        assert not any(call.startswith("docker save") for call in calls), calls


def test_both_images_get_one_name_before_the_release_is_created():
    version, folder = current_version(), summed()
    done, calls = step("publish", folder, **LOGIN)
    assert done.returncode == 0, done
    image = f"registry.example.com/team/klamm:{version}"
    assert calls[1:-1] == [
        "docker login --username robot --password-stdin registry.example.com",
        "helm registry login --username robot --password-stdin registry.example.com",
        f"docker load --input {folder}/klamm-image-{version}-x86_64.tar.gz",
        f"docker tag klamm:{version} {image}-amd64",
        f"docker push {image}-amd64",
        f"docker tag klamm:{version}-dev {image}-dev-amd64",
        f"docker push {image}-dev-amd64",
        f"docker load --input {folder}/klamm-image-{version}-aarch64.tar.gz",
        f"docker tag klamm:{version} {image}-arm64",
        f"docker push {image}-arm64",
        f"docker tag klamm:{version}-dev {image}-dev-arm64",
        f"docker push {image}-dev-arm64",
        f"docker buildx imagetools create --tag {image} {image}-amd64 {image}-arm64",
        f"docker buildx imagetools create --tag {image}-dev {image}-dev-amd64 {image}-dev-arm64",
        f"helm push {folder}/klamm-{version}.tgz oci://registry.example.com/team/charts",
    ], calls
    assert calls[-1].startswith(f"gh release create v{version} --verify-tag "), calls
    assert set(re.findall(r" (/\S+)", calls[-1])) == set(map(str, folder.iterdir())), calls


def test_without_a_registry_only_files_are_published():
    done, calls = step("publish", summed())
    assert done.returncode == 0, done
    assert [call.split()[:3] for call in calls] == [["gh", "release", "view"], ["gh", "release", "create"]], calls


def test_nothing_is_published_twice_damaged_or_without_a_login():
    damaged = summed()
    Packages(current_version(), damaged).rpm.write_text("damaged")
    for folder, options, message in [
        (summed(), LOGIN | {"programs": {"gh": "true"}}, "is published already"),
        (damaged, LOGIN, "do not match SHA256SUMS"),
        (collected(), LOGIN, "do not match SHA256SUMS"),
        (summed(), LOGIN | {"REGISTRY_PASSWORD": ""}, "needs REGISTRY_USER and REGISTRY_PASSWORD"),
    ]:
        done, calls = step("publish", folder, **options)
        assert done.returncode == 2 and message in done.stderr, done
        assert all(call.startswith("gh release view") for call in calls), calls


def test_a_failed_push_creates_no_release():
    done, calls = step("publish", summed(), programs={"docker": '[ "$1" != push ]'}, **LOGIN)
    assert done.returncode != 0 and calls[-1].startswith("docker push"), (done, calls)


def step(
    name: str, folder: Path, *options: object, tag: str = "", programs: dict[str, str] | None = None, **variables: str
) -> tuple[subprocess.CompletedProcess[str], list[str]]:
    """Runs a step, and returns its result and the calls of the fake programs."""
    path, calls = fake_programs(**PROGRAMS | (programs or {}))
    words = [RELEASE, name, tag or f"v{current_version()}", folder, *options]
    done = attempt(*words, limit=BUILD_LIMIT_SECONDS, PATH=path, **{"REGISTRY": ""} | variables)
    return done, calls.read_text().splitlines()


def summed() -> Path:
    folder = collected()
    assert step("checksums", folder)[0].returncode == 0
    return folder


def collected() -> Path:
    """Returns a new folder with the files of all machines."""
    return shutil.copytree(_collected(), scratch() / "release")


@functools.cache
def _collected() -> Path:
    folder = scratch()
    for name, *options in [("chart",), ("packages", "--binary", stand_in(current_version(), "-static"))]:
        done, _ = step(name, folder, *options)
        assert done.returncode == 0, done
    # Copies stand for the files of the other machine.
    for file in list(folder.iterdir()):
        name = file.name.replace(ARCH, OTHER).replace(DEB_ARCHES[ARCH], DEB_ARCHES[OTHER])
        if name != file.name:
            shutil.copy(file, folder / name)
    return folder
