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

# link_products BUILD_FOLDER 'PRODUCT...' OUTPUT OPTION...
link_products() {
    local objects=$scratch/objects object product symbol
    local -a wrapped=() lists=()
    for product in $2; do
        lists+=("$1/$product.product/Objects.LinkFileList")
        if [[ ! -f ${lists[-1]} ]]; then fail "$1 contains no build of $product"; fi
    done
    while read -r object; do
        # Every asynchronous main has a weak symbol of the same name, so the first program would replace the others.
        if grep -qF async_Main -- "$object"; then
            nm --defined-only "$object" | awk -v suffix="${object##*/}" '/async_Main/ { print $3, $3 "." suffix }' \
                >"$scratch/names"
            objcopy --redefine-syms="$scratch/names" "$object" "$scratch/${object##*/}"
            object=$scratch/${object##*/}
        fi
        printf '"%s"\n' "$object"
    done < <(awk '!seen[$0]++' "${lists[@]}" | xargs printf '%s\n') >"$objects"
    cc -c -O2 -fPIC -ffunction-sections -fvisibility=hidden "$REPOSITORY/cluster/link/compatibility.c" \
        -o "$scratch/compatibility.o"
    while read -r symbol; do wrapped+=(-Xlinker "--wrap=$symbol"); done \
        < <(nm --defined-only "$scratch/compatibility.o" | sed -n 's/.* __wrap_//p')
    swiftc -o "$3" -L "$scratch" "@$objects" "$scratch/compatibility.o" -gnone -static-stdlib -use-ld=lld \
        -no-toolchain-stdlib-rpath -Xlinker --gc-sections -Xlinker --as-needed "${wrapped[@]}" "${@:4}" >&2
}
