name: long tier

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        part: [short, systems, timing, etcd, installs, recovery, searches, seeds, bugs, upgrades, mutants]
    uses: ./.github/workflows/checks.yml
    with:
      arguments: --full ${{ matrix.part }}
