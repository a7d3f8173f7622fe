# Adds up the results of several test programs. Sourced after lib.sh.

# shellcheck shell=bash
set -euo pipefail

tally_passed=0 tally_failed=0 tally_summary='' tally_log=''
# The number of tests that the test programs have reported, or empty if only checks have run.
tally_tests=''

# pytest and SwiftPM handle Ctrl-C and exit with an ordinary failure, after which the script would start its next step.
trap 'rm -f -- "$tally_log"; warn interrupted; exit 130' INT

# tally NAME COMMAND...: adds the command's last line "N passed, N failed". Without one, the command is a check
# and counts once.
tally() {
    local name=$1 result status=0 passed failed causes began=$SECONDS
    shift
    step "$name"
    tally_log=$(mktemp)
    # The command needs its output while it cleans up after an interruption.
    "$@" </dev/null | tee --ignore-interrupts -- "$tally_log" || status=$?
    if read -r passed _ failed _ < <(grep -aE '^[0-9]+ passed, [0-9]+ failed$' -- "$tally_log" | tail -n 1); then
        tally_tests=$((tally_tests + passed + failed))
    else
        passed=$((status == 0)) failed=0
    fi
    # pytest's summary and the failed Swift tests, which are hard to find in a long log.
    causes=$(awk '/^(FAILED|ERROR) [^ ]*\.py|^(failed|never ended): / && !seen[$0]++ && ++count <= 30' "$tally_log")
    rm -f -- "$tally_log"
    if ((status != 0 && failed == 0)); then failed=1; fi
    tally_passed=$((tally_passed + passed)) tally_failed=$((tally_failed + failed))
    if ((failed == 0)); then result='ok    '; else result='FAILED'; fi
    result+=" $name ($((SECONDS - began)) s)"
    # Also printed now: a run that exceeds its time limit never reaches the summary.
    say "$result"
    if ((failed > 0)); then result+=${causes:+$'\n'$causes}; fi
    tally_summary+=$result$'\n'
}

report_tally() {
    # A passed check must not hide that every selected test was skipped.
    if ((tally_failed == 0 && ${tally_tests:-$tally_passed} == 0)); then
        warn "no test ran; any skipped tests are listed above, and the long simulations need Tests/run --release"
        tally_failed=1
    fi
    printf '\n%s' "$tally_summary"
    say "$tally_passed passed, $tally_failed failed"
    ((tally_failed == 0))
}
