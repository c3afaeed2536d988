# A GitHub workflow for your own fork, beside pipeline.yml: copy it to .github/workflows. It is started by hand, because
# not every repository can make a job wait for an approval or a timer.
name: Finalize Klamm
run-name: Finalize Klamm ${{ inputs.version }}

on:
  workflow_dispatch:
    inputs:
      version:
        description: The version that the cluster runs. It cannot be downgraded afterwards.
        required: true

permissions: {}

env:
  CLUSTER: ${{ vars.CLUSTER }}
  VERSION: ${{ inputs.version }}

jobs:
  # No concurrency group: while this waits for an approval, a downgrade has to be able to run. deploy/roll refuses to
  # finalise after one.
  finalize:
    runs-on: ubuntu-24.04
    environment: finalize
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - uses: aws-actions/configure-aws-credentials@7474bc4690e29a8392af63c5b98e7449536d5c3a # v4.3.1
        with:
          role-to-assume: ${{ vars.ROLE }}
          aws-region: ${{ vars.REGION }}
      - run: deploy/roll "$CLUSTER" "$VERSION" --finalize
