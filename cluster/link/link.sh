# Links the objects of a release build into files that run without Swift, on glibc 2.34 and later. SwiftPM would compile
# every module again if it were given these options. Sourced after lib.sh; needs $scratch.

# shellcheck shell=bash disable=SC2154
set -euo pipefail

# use_static NAME...: the linker searches $scratch first, and finds only the archives of these libraries there.
use_static() {
    local name archive
    for name in "$@"; do
        archive=$(cc -print-file-name="lib$name.a")
        if [[ $archive != /* ]]; then fail "lib$name.a is missing: install the library's -dev package"; fi
        ln -s -- "$archive" "$scratch"
    done
}

# link_product BUILD_FOLDER PRODUCT OUTPUT OPTION...
link_product() {
    local objects=$1/$2.product/Objects.LinkFileList symbol
    local -a wrapped=()
    if [[ ! -f $objects ]]; then fail "$1 contains no build of $2"; fi
    cc -c -O2 -fPIC -ffunction-sections -fvisibility=hidden "$REPOSITORY/cluster/link/compatibility.c" \
        -o "$scratch/compatibility.o"
    while read -r symbol; do wrapped+=(-Xlinker "--wrap=$symbol"); done \
        < <(nm --defined-only "$scratch/compatibility.o" | sed -n 's/.* __wrap_//p')
    swiftc -o "$3" -L "$scratch" "@$objects" "$scratch/compatibility.o" -gnone -static-stdlib -use-ld=lld \
        -no-toolchain-stdlib-rpath -Xlinker --gc-sections -Xlinker --as-needed "${wrapped[@]}" "${@:4}" >&2
}
