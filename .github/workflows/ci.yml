# This workflow has been linted with actionlint (.ci/lint/run.sh workflows), but never run.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    # Advisories appear without a commit.
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    # .ci/run stops itself after 89 minutes.
    timeout-minutes: 100
    steps:
      - &checkout
        uses: actions/checkout@v4
        with:
          persist-credentials: false
      - &micromamba
        uses: mamba-org/setup-micromamba@v2
      - &rust
        name: Install the compiler that Cargo.toml names
        run: |
          version="$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)"
          rustup toolchain install "$version" --profile minimal --component clippy,rustfmt
          rustup default "$version"
      - name: Free disk space, and let tests mount in user namespaces
        run: |
          sudo rm -rf /usr/local/lib/android /usr/share/dotnet
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - *checkout
      - *micromamba
      - *rust
      - run: .ci/lint/run.sh advisories
