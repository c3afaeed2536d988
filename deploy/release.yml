# A GitHub workflow for your own fork: copy it to .github/workflows. A tag such as v1.2.3 starts it.
# docs/development/releasing.md lists what it publishes, and the variables that it needs.
name: Release Klamm
run-name: Release Klamm ${{ github.ref_name }}

on:
  push:
    tags: ["v*"]

permissions: {}

env:
  TAG: ${{ github.ref_name }}

jobs:
  # Takes seconds, and refuses a wrong tag before the long jobs start.
  chart:
    runs-on: ubuntu-24.04
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - run: deploy/packages/release chart "$TAG" release
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: chart
          path: release

  # As in pipeline.yml, which explains the steps.
  test:
    needs: chart
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - uses: actions/setup-node@a0853c24544627f65ddf259abe73b1d18a591444 # v5.0.0
        with:
          node-version: 20
          package-manager-cache: false
      - run: git config --global --add safe.directory "$PWD"
      - run: rustup component add clippy rustfmt
      - run: cargo ci --install

  # Each architecture on a machine of its own: a cross-compiled binary has no profile of real loads.
  packages:
    needs: chart
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - uses: actions/setup-go@d35c59abb061a4a6fb18e82ac0862c26744d6ab5 # v5.5.0
        with:
          go-version: stable
          cache: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      # The binary contains the C library. Only the latest version has all fixes, and a source that can be downloaded.
      - run: sudo apt-get update && sudo apt-get install --yes libc6-dev
      - run: deploy/packages/release packages "$TAG" release
      # `cargo ci` tests a dynamic binary.
      - run: |
          tar --extract --file release/klamm-*-linux-*.tar.gz --strip-components 1 --directory "$RUNNER_TEMP"
          sudo env "KLAMM_BINARY=$RUNNER_TEMP/klamm" "PATH=$(rustc --print sysroot)/bin:$PATH" \
              python3 tests/deploy/packages static_binary_loads
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: packages-${{ matrix.runner }}
          path: release

  # Each of the released binaries runs on its own hardware, beside the other one under qemu.
  architectures:
    needs: packages
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          path: release
          merge-multiple: true
      - run: sudo apt-get update && sudo apt-get install --yes kcat qemu-user
      - run: |
          for arch in x86_64 aarch64; do
              tar --extract --file release/klamm-*-linux-"$arch".tar.gz --strip-components 1 --one-top-level="$arch"
          done
          KLAMM_BINARY=x86_64/klamm KLAMM_ARM64_BINARY=aarch64/klamm python3 tests/deploy/arm64 brokers.

  # The only job with credentials. It compiles nothing, so no build script of a dependency can get them.
  publish:
    needs: [chart, test, packages, architectures]
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          path: release
          merge-multiple: true
      - run: deploy/packages/release checksums "$TAG" release
      - run: deploy/packages/release publish "$TAG" release
        env:
          GH_TOKEN: ${{ github.token }}
          REGISTRY: ${{ vars.REGISTRY }}
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
