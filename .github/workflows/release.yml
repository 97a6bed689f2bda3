name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  build:
    runs-on: ubuntu-22.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
      - run: rustup default 1.95
      - name: Debian package
        run: |
          rustup component add llvm-tools
          program=$(packaging/pgo)
          ROADSTEAD=$program packaging/build
          mkdir files && cp target/debian/*.deb files
      - name: Container image
        run: |
          docker build --file Containerfile --tag "roadstead:${GITHUB_REF_NAME#v}" .
          docker run --rm "roadstead:${GITHUB_REF_NAME#v}" --version | grep -F " ${GITHUB_REF_NAME#v} "
          docker save "roadstead:${GITHUB_REF_NAME#v}" | gzip >files/roadstead-image.tar.gz
      - name: Helm chart
        run: helm package packaging/chart --destination files
      - name: A draft of the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          cd files
          sha256sum -- * >../SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --notes "See CHANGELOG.md." -- * ../SHA256SUMS
