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
        uses: actions/checkout@v7
        with:
          persist-credentials: false
      - &micromamba
        uses: mamba-org/setup-micromamba@v3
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
      # The test of CPU quotas creates a cgroup beside its own.
      - name: Run .ci/run in a cgroup that is delegated to this user
        run: |
          sudo mkdir -p /sys/fs/cgroup/ci/tests
          echo +cpu | sudo tee /sys/fs/cgroup/cgroup.subtree_control /sys/fs/cgroup/ci/cgroup.subtree_control
          sudo chown -R "$(id -u)" /sys/fs/cgroup/ci
          echo $$ | sudo tee /sys/fs/cgroup/ci/tests/cgroup.procs
          .ci/run

  arm64:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 60
    steps:
      - *checkout
      - *rust
      - run: sudo apt-get update && sudo apt-get install -y build-essential pkg-config libssl-dev curl
      - run: ./test.sh

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - *checkout
      - *micromamba
      - *rust
      - run: .ci/lint/run.sh advisories
