#!/usr/bin/env bash
# Installs what a fresh machine lacks, then runs the tests. Ends at the first step that fails, except in the soak.
#   ./test.sh            the linters, the Rust tests with real servers, the explorer in a browser, the size of the generated code
#   ./test.sh full       the same, then the slow parts: the default build, instruction counts, OpenAPI, workflow, chart, image, packages
#   ./test.sh changed    only those slow parts whose inputs have changed since they last passed
#   ./test.sh quick      formatting, clippy and the Rust tests; those that need a server or an SDK are skipped
#   ./test.sh soak [PART...]   long runs with new seeds: 45 minutes for a part at most, and 4 hours for all. See .ci/soak.sh
# With CI=true a skipped test fails. Each step has a budget, for 2 CPUs and an empty target folder; the summary marks those over it.
set -euo pipefail
cd "$(dirname "$0")"
mode="${1:-default}"
case "$mode" in default | full | changed | quick | soak) ;; *) echo "test.sh: unknown mode $mode; expected full, changed, quick or soak" >&2; exit 2 ;; esac

nextest_version=0.9.132
min_free_gb=15

fail() { echo "test.sh: $*" >&2; exit 1; }
have() { command -v "$1" >/dev/null 2>&1; }

if [ "$mode" = soak ]; then
  # shellcheck source=.ci/soak.sh
  source .ci/soak.sh
  check_soak_arguments "${@:2}"
fi

mkdir -p "${CARGO_TARGET_DIR:-target}"
target="$(cd "${CARGO_TARGET_DIR:-target}" && pwd)"
# Holds the temporary files of this run, so that none outlives it.
scratch="$(mktemp -d)"
mkdir "$scratch/tests"
export VIVACE_TEST_SKIPPED="$scratch/skipped"
: >"$VIVACE_TEST_SKIPPED"

export CARGO_TERM_COLOR="${CARGO_TERM_COLOR:-never}"
export CARGO_INCREMENTAL=0
# Panics name their line without it, and the tests are built sooner.
export CARGO_PROFILE_DEV_DEBUG="${CARGO_PROFILE_DEV_DEBUG:-0}"
# Without incremental builds, further units only compile the same closures and async bodies again.
export CARGO_PROFILE_DEV_CODEGEN_UNITS=1
export RUSTC_WORKSPACE_WRAPPER="$PWD/.config/rustc-for-tests.sh"
# Many tests mostly wait for servers.
export NEXTEST_TEST_THREADS="${NEXTEST_TEST_THREADS:-$((2 * $(nproc)))}"

# step NAME MINUTES: ends the step before, and begins one that should take no longer.
table="" results="" failed="" name="" began=0 budget=0
end_step() {
  [ -n "$name" ] || return 0
  local took=$((SECONDS - began)) mark=""
  [ "$took" -le $((budget * 60)) ] || mark="  over its budget"
  table+="$(printf '%-28s %5d s of %5d%s' "$name" "$took" $((budget * 60)) "$mark")"$'\n'
}
step() {
  end_step
  name="$1" budget="$2" began=$SECONDS
  printf '\n== %s (%ss; %s min)\n' "$name" "$SECONDS" "$budget"
}

end_tree() {
  local child
  for child in $(pgrep -P "$1"); do end_tree "$child"; done
  kill "$1" 2>/dev/null || true
}

# Stops what still runs, removes temporary files and prints the summary.
finish() {
  local status=$? job pid file
  set +e
  for job in $(jobs -p); do end_tree "$job"; done
  end_step
  printf '\n== summary\n%s%-28s %5d s\n' "$table" total "$SECONDS"
  # Whatever a test has started has inherited its TMPDIR.
  while IFS=/ read -r _ _ pid _; do
    echo "warning: a test left a process running: $(ps -o args= -p "$pid")"
    kill -KILL "$pid"
  done < <(grep -lszxF "TMPDIR=$scratch/tests" /proc/[0-9]*/environ)
  for file in "$scratch"/tests/* "$scratch"/tests/.[!.]*; do
    [ ! -e "$file" ] || echo "warning: a test left a temporary file: ${file##*/}"
  done
  sort -u "$VIVACE_TEST_SKIPPED"
  echo "skipped for lack of a server or kernel feature: $(sed 's/: .*//' "$VIVACE_TEST_SKIPPED" | sort -u | wc -l) tests"
  rm -rf "$scratch"
  printf '%s' "${results:+$'\n'}$results"
  if [ "$status" = 0 ]; then echo "passed"; else echo "FAILED in step: ${failed:-$name}"; fi
  exit "$status"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

check_disk() {
  local free_gb
  free_gb="$(df -Pk "$target" | awk 'NR == 2 { print int($4 / 1048576) }')"
  [ "$free_gb" -ge "$min_free_gb" ] ||
    fail "$min_free_gb GB of free disk space are needed in $target, but only $free_gb GB are free. Free some, or set CARGO_TARGET_DIR."
}

apt_install() {
  have apt-get || fail "please install: $*"
  local sudo=()
  [ "$(id -u)" = 0 ] || sudo=(sudo)
  "${sudo[@]}" apt-get update -q
  "${sudo[@]}" apt-get install -q -y "$@"
}

install_packages() {
  have cargo || fail "cargo is needed, at least the rust-version of Cargo.toml: https://rustup.rs"
  local missing=()
  have cc || missing+=(gcc)
  have c++ || missing+=(g++)
  have make || missing+=(make)
  have pkg-config || missing+=(pkg-config)
  pkg-config --exists openssl 2>/dev/null || missing+=(libssl-dev)
  python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3 python3-venv)
  have curl || missing+=(curl)
  have pgrep || missing+=(procps)
  if [[ "$mode" =~ full|changed|soak ]]; then
    have valgrind || missing+=(valgrind)
  fi
  if [[ "$mode" =~ default|full|soak ]]; then
    have java || missing+=(default-jre-headless)
    have mvn || missing+=(maven)
    have npm || missing+=(nodejs npm)
    have chromium || have google-chrome || missing+=(chromium)
  fi
  [ "${#missing[@]}" = 0 ] || apt_install "${missing[@]}"
}

conda_install() { micromamba create -q -y -p "$1" --override-channels -c conda-forge "$2"; }

# Not through `cargo nextest`, which prefers whatever version is in ~/.cargo/bin.
nextest() { TMPDIR="$scratch/tests" cargo-nextest nextest run "$@"; }
has_nextest() { [[ "$(cargo-nextest --version 2>/dev/null)" == "cargo-nextest $nextest_version"* ]]; }
install_nextest() {
  local folder="$target/nextest-$nextest_version"
  PATH="$folder/bin:$PATH"
  has_nextest && return
  rm -rf "$folder"
  if have micromamba; then
    conda_install "$folder" "cargo-nextest=$nextest_version"
  else
    cargo install --locked --root "$folder" --target-dir "$scratch/nextest" "cargo-nextest@$nextest_version"
  fi
  hash -r
  has_nextest || fail "failed to install cargo-nextest $nextest_version into $folder"
}

# Tells the tests where their servers are. The file serves those who run single tests later.
export_servers() {
  printf 'export VIVACE_TEST_%s=%q\n' CACHES "$target/caches" CLIENTS "$target/clients" COLLECTOR "$target/collector" ETCD "$target/etcd" \
    KAFKA "$target/kafka" PROMETHEUS "$target/prometheus" PYARROW "$target/pyarrow/bin/python" STORES "$target/stores" >"$target/test.env"
  # shellcheck source=/dev/null
  source "$target/test.env"
}

install_servers() {
  ./core/testkit/install.sh clients "$VIVACE_TEST_CLIENTS"
  ./core/testkit/install.sh pyarrow "$target/pyarrow"
  ./core/testkit/install.sh stores "$VIVACE_TEST_STORES"
  ./core/testkit/install.sh kafka "$VIVACE_TEST_KAFKA"
  ./core/testkit/install.sh etcd "$VIVACE_TEST_ETCD"
  ./core/testkit/install.sh caches "$VIVACE_TEST_CACHES"
  ./core/testkit/install.sh prometheus "$VIVACE_TEST_PROMETHEUS"
  npm ci --prefix components/explorer/ui --no-fund --no-audit
}

clippy() { cargo clippy --workspace --all-targets --features vivace/glommio -q -- -D warnings; }

# Checks the features of `cargo build`, which has no simulators. The tests' build always has them.
default_build() { cargo clippy -p vivace -q -- -A clippy::all -D warnings; }

instruction_counts() { ./bench/guard/run.sh; }

# With --examples, cargo resolves features as it does for the tests, and reuses their build.
build_binaries() { cargo build -q --workspace --bin vivace --bin vivace-load --examples; }

openapi() { build_binaries && VIVACE_BIN="$target/debug/vivace" ./components/openapi/test.sh; }

workflow() { .ci/lint/run.sh workflows; }

# deploy PART MODE
deploy() {
  build_binaries || return
  VIVACE_BIN="$target/debug/vivace" "./deploy/$1/test.sh" "$2"
}
chart() { deploy helm quick; }
image() { deploy image quick; }
packages() { deploy packages quick; }

# sources_of PACKAGE: the manifests and sources of a crate and of the workspace's crates that it links.
sources_of() {
  local crate
  cargo tree -p "$1" -e normal,build --prefix none | sed -n 's/^[^(]*(\(proc-macro) (\)\?\(\/[^)]*\)).*/\2/p' | sort -u |
    while read -r crate; do printf '%s\n' "$crate"/{Cargo.toml,build.rs,src}; done
}

# inputs_of PART: the files and folders that its result depends on.
inputs_of() {
  printf '%s\n' test.sh Cargo.toml Cargo.lock
  case "$1" in
    default_build) sources_of vivace ;;
    instruction_counts) sources_of vivace-guard && printf '%s\n' bench/guard/{run.sh,INSTRUCTIONS.json} ;;
    openapi) sources_of vivace && printf '%s\n' components/openapi core/testkit/install.sh ;;
    workflow) printf '%s\n' .github .ci/lint ;;
    chart) printf '%s\n' deploy docs/operate/kubernetes.md core/testkit/install.sh core/config/src components/*/src components/*/*/src ;;
    image | packages) printf '%s\n' deploy docs .ci/lint core/testkit/install.sh LICENSE shards core/config/src components/vivace/src \
      components/explorer/dist components/{vivace,kafka}/Cargo.toml bench/Cargo.toml bench/src/{bin,load} ;;
  esac
}

hash_inputs() {
  local path
  {
    rustc -V
    inputs_of "$1" | while read -r path; do
      [ ! -e "$path" ] || find "$path" -type f -not -name '*.pyc' -exec sha256sum {} + | sort
    done
  } | sha256sum
}

# slow_part PART MINUTES: in the mode `changed`, skips a part that has passed with the same inputs.
slow_part() {
  local inputs stamp="$target/passed/$1"
  step "${1/_/ }" "$2"
  inputs="$(hash_inputs "$1")"
  if [ "$mode" = changed ] && [ "$inputs" = "$(cat "$stamp" 2>/dev/null)" ]; then
    echo "its inputs have not changed since it last passed"
    return
  fi
  mkdir -p "$target/passed"
  rm -f "$stamp"
  "$1"
  echo "$inputs" >"$stamp"
}

run_quick() {
  step "format" 1
  cargo fmt --all -- --check
  step "build" 12
  nextest --workspace --no-run
  step "clippy" 4
  clippy
  step "tests" 14
  nextest --workspace
}

run_default() {
  # The same random inputs on every run. The soak tries others.
  export PROPTEST_RNG_SEED="${PROPTEST_RNG_SEED:-1}"
  export_servers
  install_servers >"$target/install.log" 2>&1 &
  local installing=$!

  step "format" 1
  cargo fmt --all -- --check

  step "build" 12
  nextest --workspace --no-run

  step "code size" 1
  ./bench/guard/size.sh "$target/debug/vivace"

  step "clients and servers" 1
  wait "$installing" || { cat "$target/install.log" >&2; exit 1; }

  step "explorer types, unit tests" 1
  ./components/explorer/ui/test.sh quick

  # These checks don't depend on timing, and get the CPU that the tests leave. Clippy comes last: it locks the tests' build folder.
  (
    renice -n 19 -p "$BASHPID" >/dev/null
    .ci/lint/run.sh
    python3 components/commits/model/commit_model.py --check-rules
    ./deploy/prometheus/test.sh quick
    clippy
  ) >"$target/checks.log" 2>&1 &
  local checking=$! outcome=0

  step "tests" 18
  nextest --workspace

  step "explorer in a browser" 6
  VIVACE_BIN="$target/debug/vivace" ./components/explorer/ui/test.sh short

  step "linters, alerts" 3
  wait "$checking" || outcome=$?
  cat "$target/checks.log"
  return "$outcome"
}

run_changed() {
  slow_part default_build 3
  slow_part instruction_counts 4
  slow_part openapi 2
  slow_part workflow 1
  slow_part chart 2
  slow_part image 2
  slow_part packages 2
}

run_full() {
  run_default
  run_changed
}

step "tools" 2
check_disk
install_packages
install_nextest
"run_$mode" "${@:2}"
