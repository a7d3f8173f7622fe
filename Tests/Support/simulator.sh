# Building the simulator, the same for all who run seeds. Sourced by Tests/simulate and Tests/planted-bugs, after lib.sh
# and packages.sh.

# shellcheck shell=bash disable=SC2034 # used by the scripts that source this file
set -euo pipefail

# Sets `simulator` to the program. It can plant bugs, and does the same as any other build where none is planted.
# Everything is in one piece of machine code, and without the checks for overlapping accesses, which the unit tests
# make: seeds are what the time is for.
build_simulator() {
    check_swift
    local -a options=(
        --traits PlantedBugs --static-swift-stdlib --product hsmcluster-simulator
        -Xswiftc -cross-module-optimization -Xswiftc -enforce-exclusivity=unchecked
        # These options would invalidate the release build in .build.
        --scratch-path .build/simulator
    )
    step "Building the simulator"
    swift_build release "${options[@]}"
    simulator=$(swift_build release "${options[@]}" --show-bin-path)/hsmcluster-simulator
}
