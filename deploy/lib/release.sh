# shellcheck shell=bash
# Checks a release, and uploads it.

check_packages() {
    compgen -G "$PACKAGES/klamm-$version-1.*.rpm" >/dev/null && [[ -f $PACKAGES/SHA256SUMS ]] ||
        fail "there is no release $version in $PACKAGES: build it with deploy/packages/build"
}

# A published release cannot be corrected.
check_packages_fit_instances() {
    local architectures architecture
    architectures=$(running_instances | jq -r '[.[].Architecture] | unique[]')
    for architecture in $architectures; do
        check_package "$architecture"
    done
}

check_package() {
    local package
    package=$(package "$version" "$1")
    [[ -f $PACKAGES/$package ]] || fail "there is no $package in $PACKAGES: build the release on a machine with $1"
}

# package VERSION ARCHITECTURE: EC2 and RPM have different names for Arm.
package() {
    echo "klamm-$1-1.${2/arm64/aarch64}.rpm"
}

is_published() {
    local bucket found
    # `set -e` does not apply in a condition.
    bucket=$(output access Releases) || exit
    found=$(aws s3api list-objects-v2 --bucket "$bucket" --prefix "$1" --query 'Contents[0].Key' --output json) || exit
    [[ $found != null ]]
}

publish() {
    local bucket file repository
    if is_published "$version/SHA256SUMS"; then
        # Hosts keep what they have downloaded, so brokers with the same version would differ.
        echo "$version is published already, and stays as it is" >&2
        return
    fi
    bucket=$(output access Releases)
    if [[ $runtime == ecs ]]; then
        repository=$(output access Images)
        aws ecr get-login-password | docker login --username AWS --password-stdin "${repository%%/*}" >&2
        docker tag "klamm:$version" "$repository:$version"
        docker push "$repository:$version" >&2
    fi
    assemble_host_script >"$work/klamm-host"
    for file in "$work/klamm-host" "$here"/host/*.*; do
        aws s3api put-object --bucket "$bucket" --key "$version/host/${file##*/}" --body "$file" >/dev/null
    done
    # The checksums come last, and so mark the release as complete.
    for file in "$PACKAGES/klamm-$version-1".*.rpm "$PACKAGES/SHA256SUMS"; do
        aws s3api put-object --bucket "$bucket" --key "$version/${file##*/}" --body "$file" >/dev/null
    done
    echo "published $version" >&2
}

# Prints host/klamm-host with the files of host/lib in place of the lines that source them.
assemble_host_script() {
    local line sources_part='^source ".*/(lib/[^/]+)"$'
    while IFS= read -r line; do
        if [[ $line =~ $sources_part ]]; then
            cat "$here/host/${BASH_REMATCH[1]}"
        else
            printf '%s\n' "$line"
        fi
    done <"$here/host/klamm-host"
}
