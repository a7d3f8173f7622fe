# Installing what is missing: Debian packages, each with the reason why it is needed.
# Sourced by cluster/local/up, Tests/run and benchmarks/run, after lib.sh.

# shellcheck shell=bash disable=SC2034,SC2119,SC2120 # used by the scripts that source this file; all arguments optional
set -euo pipefail

# Lines of "package|how we see that it is there|why". '=' means: ask dpkg; else a command or a file.
readonly RUN_PACKAGES='
softhsm2|/usr/lib/softhsm/libsofthsm2.so|software tokens that serve as HSMs
opensc|pkcs11-tool|initializes the tokens, with the PIN from the environment
openssl|openssl|generates random PINs and password hashes
jq|jq|reads the JSON that hsmcluster prints
iproute2|ss|identifies the process that uses a port'
readonly ETCD_PACKAGES='
etcd-server|etcd|stores the catalog with --control-plane etcd'
readonly BUILD_PACKAGES='
libp11-kit-dev|=|loading of PKCS#11 modules
libsystemd-dev|=|readiness, watchdog and journal
libssl-dev|=|TLS between the nodes
libcrypt-dev|=|hashes for the record of failed logins
libgfshare-dev|=|shares of a recovery key
libsqlite3-dev|=|the durable log and catalog
libzip-dev|=|unpacks .xlsx card lists
libexpat1-dev|=|parses the XML in .xlsx card lists
pkg-config|pkg-config|locates libraries for the build'
readonly PACKAGE_PACKAGES='
debhelper|=|builds Debian packages
dpkg-dev|dpkg-buildpackage|computes shared library dependencies
chrpath|chrpath|removes build paths (RPATH) from programs
gcc|cc|compiles the connection test of the provider
libp11-kit-dev|=|the PKCS#11 header
python3|/usr/bin/python3|removes unused locale data from the programs
jq|jq|generates the manual pages'
readonly RPM_PACKAGES='
rpm|rpmbuild|builds RPM packages'
readonly MACHINE_PACKAGES='
debootstrap|debootstrap|installs a minimal Debian system for the test machines
systemd-container|systemd-nspawn|boots the test machines
iproute2|ip|configures the network of the test machines
lintian|lintian|checks Debian packages
jq|jq|parses JSON responses'
readonly WINDOWS_BUILD_PACKAGES='
gcc-mingw-w64-x86-64|x86_64-w64-mingw32-gcc|compiles for Windows
dpkg-dev|dpkg-source|unpacks the source of OpenSSL
make|make|builds OpenSSL
zip|zip|packs the library with its installer'
readonly WINDOWS_PACKAGES=$WINDOWS_BUILD_PACKAGES'
wine|wine|runs Windows programs
wine64|=|runs 64-bit Windows programs'
readonly BENCHMARK_PACKAGES='
etcd-server|etcd|the baseline for the catalog benchmarks
haproxy|haproxy|the baseline for load balancing over two p11-kit servers
p11-kit|p11-kit|the baseline for access to a token in another process
p11-kit-modules|=|the client for the p11-kit server'

is_installed() {
    case $2 in
        =) [[ $(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null) == installed ]] ;;
        /*) [[ -e $2 ]] ;;
        *) command -v -- "$2" >/dev/null ;;
    esac
}

# install_missing ASSUME_YES LIST...: silent when nothing is missing. A failure ends the script.
install_missing() {
    local assume_yes=$1 package witness why list answer
    local -a missing=() prefix=()
    shift
    for list in "$@"; do
        while IFS='|' read -r package witness why; do
            if [[ -z $package || " ${missing[*]} " == *" $package "* ]]; then continue; fi
            if is_installed "$package" "$witness"; then continue; fi
            if ((${#missing[@]} == 0)); then step "Missing Debian packages:"; fi
            say "    $package: $why"
            missing+=("$package")
        done <<<"$list"
    done
    if ((${#missing[@]} == 0)); then return; fi
    if ! command -v apt-get >/dev/null; then
        abort_script "this is not a Debian system (no apt-get): install the equivalents of ${missing[*]} yourself"
    fi
    if ((EUID != 0)); then
        if ! command -v sudo >/dev/null; then
            abort_script "installing needs root and there is no sudo; as root, run: apt-get install ${missing[*]}"
        fi
        prefix=(sudo)
    fi
    if [[ $assume_yes != yes && -t 0 && -t 1 ]]; then
        read -r -p "Install them now? [Y/n] " answer
        if [[ $answer == [nN]* ]]; then abort_script "nothing installed; these are needed: ${missing[*]}"; fi
    fi
    step "Installing ${missing[*]}"
    run_apt "${prefix[@]}" env LC_ALL=C apt-get update
    run_apt "${prefix[@]}" env LC_ALL=C DEBIAN_FRONTEND=noninteractive \
        apt-get install -y --no-install-recommends "${missing[@]}"
}

# run_apt COMMAND...: shows apt's output only if it fails, and repeats the command while another process holds one of
# apt's locks. apt's own DPkg::Lock::Timeout does not cover the locks of the package lists and the download cache.
run_apt() {
    local output lock limit=${HSMCLUSTER_APT_LOCK_SECONDS:-600} start=$SECONDS announced=no
    until output=$("$@" </dev/null 2>&1); do
        if ! lock=$(grep -m 1 '^E: Could not get lock' <<<"$output"); then
            tail -n 20 <<<"$output" >&2
            abort_script "failed: $*"
        fi
        if ((SECONDS - start >= limit)); then
            abort_script "the package manager is still locked after $limit seconds: ${lock#E: }"
        fi
        if [[ $announced == no ]]; then
            warn "waiting up to $limit seconds for the package manager: ${lock#E: }"
            announced=yes
        fi
        sleep 1
    done
}

# Like fail, but in a subshell it also ends the enclosing subshells and the script, which might ignore an exit status.
abort_script() {
    local process=$BASHPID
    local -a enclosing=()
    warn "$*"
    while ((process > 1 && process != $$)); do
        process=$(awk '$1 == "PPid:" { print $2 }' "/proc/$process/status") || break
        enclosing=("$process" "${enclosing[@]}")
    done
    # If the script has ended already, the ancestors belong to another program.
    if ((process == $$ && ${#enclosing[@]} > 0)); then kill -USR1 "${enclosing[@]}"; fi
    exit 1
}
trap 'exit 1' USR1

check_swift() {
    local version
    if ! command -v swift >/dev/null; then
        fail "no swift in PATH: install Swift 6.3 or later (https://www.swift.org/install/linux/)," \
            "or name a folder with built programs: --bin DIR"
    fi
    version=$(swift --version 2>/dev/null | sed -n 's/.*Swift version \([0-9]*\.[0-9]*\).*/\1/p' | head -n 1)
    if [[ -z $version ]] || ! printf '6.3\n%s\n' "$version" | sort -V -C; then
        fail "Swift ${version:-of unknown version} is too old: 6.3 or later is needed"
    fi
}

# swift_build CONFIGURATION [OPTION...]. A debug build has the options of plain `swift build` and `swift test`, because
# any difference would recompile everything. The package is stripped, so a release build needs no debug information.
swift_build() {
    local -a options=(--package-path "$REPOSITORY" -c "$@")
    if [[ $1 == release ]]; then options+=(-debug-info-format none); fi
    # With huge pages and larger allocator caches, the compiler needs about a sixth less time. Its output is the same.
    GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=2000 swift build "${options[@]}"
}

# build_products CONFIGURATION 'PRODUCT...' [OPTION...]: builds the products in one invocation, so that their modules
# compile in parallel, and prints the folder that contains them. Progress goes to standard error.
build_products() {
    HSMCLUSTER_PRODUCTS=$2 swift_build "$1" "${@:3}" >&2 || fail "the build failed; the compiler's messages are above"
    swift_build "$1" "${@:3}" --show-bin-path
}
