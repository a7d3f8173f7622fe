# Adds up the results of several test programs. Sourced after lib.sh.

# shellcheck shell=bash
set -euo pipefail

tally_passed=0 tally_failed=0 tally_summary=''

# tally NAME COMMAND...: adds the command's last line "N passed, N failed". Without one, it counts as one test.
tally() {
    local name=$1 log status=0 passed failed began=$SECONDS
    shift
    step "$name"
    log=$(mktemp)
    "$@" </dev/null | tee -- "$log" || status=$?
    if ! read -r passed _ failed _ < <(grep -aE '^[0-9]+ passed, [0-9]+ failed$' -- "$log" | tail -n 1); then
        passed=$((status == 0)) failed=0
    fi
    rm -f -- "$log"
    if ((status != 0 && failed == 0)); then failed=1; fi
    tally_passed=$((tally_passed + passed)) tally_failed=$((tally_failed + failed))
    if ((failed == 0)); then tally_summary+='ok    '; else tally_summary+='FAILED'; fi
    tally_summary+=" $name ($((SECONDS - began)) s)"$'\n'
}

report_tally() {
    printf '\n%s' "$tally_summary"
    say "$tally_passed passed, $tally_failed failed"
    ((tally_failed == 0))
}
