name: checks

on:
  workflow_call:
    inputs:
      arguments:
        description: Arguments of .ci/run
        type: string
        default: ""

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-latest
    timeout-minutes: 135
    # The steps install Debian's packages, and tests of faults make namespaces and small disks.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # Earlier releases are built from the history.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      - run: |
          apt-get update -q
          apt-get install -q -y --no-install-recommends npm python3-pip python3-venv
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - env:
          ARGUMENTS: ${{ inputs.arguments }}
        run: echo "$ARGUMENTS" | xargs .ci/run
