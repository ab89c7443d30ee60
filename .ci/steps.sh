# Runs the steps of .ci/run, and ends with a report on them. The report's files are in build/ci.
export TIDEMARK_TEST_REPORT="$PWD/build/ci"
rm -rf "$TIDEMARK_TEST_REPORT"
mkdir -p "$TIDEMARK_TEST_REPORT"
touch "$TIDEMARK_TEST_REPORT"/{steps.tsv,files.tsv,failed-tests.txt,plan.txt}
failures=()
declare -A background

duration() { echo "$(($1 / 60)) min $(($1 % 60)) s"; }

# timed NAME COMMAND…: runs a command, records its duration and, if it passes, its CPU seconds. Returns its status.
timed() {
  local name=$1 started=$SECONDS status=0 cpu=- times="$TIDEMARK_TEST_REPORT/$1.times"
  shift
  ("$@" && LC_ALL=C times >"$times") || status=$?
  ((status != 0)) || cpu=$(LC_ALL=C awk -F '[ms ]+' 'NR == 2 { print 60 * ($1 + $3) + $2 + $4 }' "$times")
  printf '%s\t%14s\t%s\n' "$cpu" "$(duration $((SECONDS - started)))" "$name" >>"$TIDEMARK_TEST_REPORT/steps.tsv"
  return "$status"
}

# planned PROJECT: prints the files of a Vitest project that this run has, or with `step` its other steps.
planned() { awk -F '\t' -v project="$1" '$1 == project { print $2 }' "$TIDEMARK_TEST_REPORT/plan.tsv"; }

# planned_tests PROJECT…: runs those files.
planned_tests() {
  local project files=()
  for project; do mapfile -t -O "${#files[@]}" files < <(planned "$project"); done
  ((${#files[@]} == 0)) || npx vitest run "${@/#/--project=}" "${files[@]}"
}

# if_planned FUNCTION NAME…: calls `step` or one of its relatives, if this run has the step.
if_planned() { if grep -qxF "$2" <(planned step); then TIDEMARK_TEST_STEP=$2 "$@"; fi; }

# Fails if a job of the plan is in neither report, so that no project or step can be forgotten.
nothing_omitted() {
  cd "$TIDEMARK_TEST_REPORT" && awk -F '\t' '
    FILENAME != "plan.tsv" { ran[$3]; next }
    !(($1 == "step" ? $2 : $2 " (" $1 ")") in ran) { print "planned, but not run: " $2; omitted = 1 }
    END { exit omitted }' steps.tsv files.tsv plan.tsv
}

# step NAME COMMAND…: runs a command. If it fails, the run goes on, and fails at its end.
step() {
  echo "=== after $(duration $SECONDS): $1"
  timed "$@" || failures+=("$1 (exit code $?)")
}

# in_background NAME COMMAND…: starts a step. `await_background NAME` waits for it and prints its output.
in_background() {
  set -m
  timed "$@" >"$TIDEMARK_TEST_REPORT/$1.log" 2>&1 </dev/null &
  background[$1]=$!
  set +m
}

await_background() {
  echo "=== after $(duration $SECONDS): $1, from the background"
  wait "${background[$1]}" || failures+=("$1 (exit code $?)")
  unset "background[$1]"
  cat "$TIDEMARK_TEST_REPORT/$1.log"
}

# required STEP…: ends the run if this step fails, because the later steps need it.
required() {
  local before=${#failures[@]}
  "$@"
  ((${#failures[@]} == before)) || exit 1
}

# in_memory COMMAND…: runs a command with its temporary files in memory, if there is room and programs may run there.
in_memory() {
  local folder status=0 least_kib=$((8 * 1024 * 1024))
  if [ ! -w /dev/shm ] || (($(df -Pk /dev/shm | awk 'NR == 2 { print $4 }') < least_kib)) || grep -q ' /dev/shm .*noexec' /proc/mounts; then
    echo 'Temporary files stay on the disk, because /dev/shm is too small or forbids programs.'
    "$@"
    return
  fi
  folder=$(mktemp -d /dev/shm/ci-XXXX) || return
  # nginx's workers run as another user.
  chmod 1777 "$folder"
  TMPDIR=$folder "$@" || status=$?
  rm -rf "$folder"
  return "$status"
}

# Runs at every exit, so that an interrupted run also reports what it found.
report() {
  local status=$? name
  set +e
  for name in "${!background[@]}"; do
    kill -- "-${background[$name]}" 2>/dev/null
    failures+=("$name (stopped)")
  done
  ((status == 0 || ${#failures[@]} > 0)) || failures+=("the script itself (exit code $status)")
  echo '=== steps: CPU seconds, and duration'
  cat "$TIDEMARK_TEST_REPORT/steps.tsv"
  echo '=== the ten slowest files: seconds, and CPU seconds with child processes'
  LC_ALL=C sort -rn "$TIDEMARK_TEST_REPORT/files.tsv" | cut -f 1-3 | sed -n 1,10p
  cat "$TIDEMARK_TEST_REPORT/plan.txt"
  if ((${#failures[@]} == 0)); then
    echo "=== passed in $(duration $SECONDS)"
    exit 0
  fi
  echo '=== failed tests'
  cat "$TIDEMARK_TEST_REPORT/failed-tests.txt"
  echo '=== failed steps'
  printf '%s\n' "${failures[@]}"
  echo "=== FAILED after $(duration $SECONDS)"
  exit 1
}
trap report EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM
