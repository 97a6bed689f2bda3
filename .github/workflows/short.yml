name: short tier

on: [push, pull_request]

permissions:
  contents: read

jobs:
  short:
    uses: ./.github/workflows/checks.yml
