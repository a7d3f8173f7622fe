# Installing what is missing: Debian packages, each with the reason why it is needed.
# Sourced by cluster/local/up, Tests/run and benchmarks/run, after lib.sh.

# shellcheck shell=bash disable=SC2034,SC2119,SC2120 # used by the scripts that source this file; all arguments optional
set -euo pipefail

# Lines of "package|how we see that it is there|why". '=' means: ask dpkg; else a command or a file.
readonly RUN_PACKAGES='
softhsm2|/usr/lib/softhsm/libsofthsm2.so|software HSM tokens to play the endpoints
opensc|pkcs11-tool|initializes the tokens, with the PIN from the environment
openssl|openssl|makes random PINs and password hashes
jq|jq|reads the JSON that hsmcluster prints
iproute2|ss|finds out who holds a port'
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
libexpat1-dev|=|parses their XML
pkg-config|pkg-config|tells the build where these libraries are'
readonly PACKAGE_PACKAGES='
debhelper|=|makes Debian packages by their rules
dpkg-dev|dpkg-buildpackage|finds the libraries that programs need
chrpath|chrpath|removes paths of the machine that built them from programs
jq|jq|reads the description of the command line'
readonly MACHINE_PACKAGES='
debootstrap|debootstrap|installs a small Debian into a folder
systemd-container|systemd-nspawn|boots it as a machine
iproute2|ip|connects such machines
lintian|lintian|finds mistakes in Debian packages
jq|jq|reads answers'
readonly WINDOWS_PACKAGES='
gcc-mingw-w64-x86-64|x86_64-w64-mingw32-gcc|compiles for Windows
dpkg-dev|dpkg-source|unpacks the source of OpenSSL
make|make|builds it
zip|zip|packs the library with its installer
wine|wine|runs programs for Windows
wine64|=|runs those of 64 bits'
readonly TEST_PACKAGES='
etcd-server|etcd|the external control plane
etcd-client|etcdctl|compacts and restores it
python3-pip|pip3|fetches the published test vectors of key derivation
python3-pykcs11|=|looks at the tokens independently of our own code
python3-cryptography|=|checks derived keys independently
python3-openpyxl|=|writes and reads workbooks independently
python3-yaml|=|edits the configuration of test clusters
gcc|cc|compiles the PKCS#11 module that injects faults
opencryptoki|pkcsslotd|tokens that encrypt instead of deriving
libnss3|=|tokens that list less than they do
swtpm|swtpm|a TPM, whose keys never leave it
libtpm2-pkcs11-1|=|PKCS#11 for it
libtss2-tcti-swtpm0|=|connects the two
shellcheck|shellcheck|checks the shell scripts
curl|curl|calls the API as any client would
pcscd|pcscd|speaks with cards in readers
vsmartcard-vpcd|=|has virtual readers
yubico-piv-tool|yubico-piv-tool|says whether virtual PIV cards have the right key
haproxy|haproxy|balances front ends over the nodes
wrk|wrk|plays many front ends
prometheus|promtool|checks metrics and alert rules
chromium|chromium|uses the web console as an operator would
libnss3-tools|certutil|has that browser trust the authority of the cluster; takes keys from files into it
gnutls-bin|p11tool|an application with keys in the cluster
p11-kit|p11-kit|finds the provider by its .module file
libengine-pkcs11-openssl|=|OpenSSL with keys in the cluster
default-jdk-headless|jarsigner|Java with keys in the cluster
knot|/usr/sbin/keymgr|a name server with keys in the cluster
knot-dnssecutils|kzonesign|signs a zone with them
bind9-utils|dnssec-verify|checks such a zone
dpkg-dev|dpkg-source|unpacks the source of another one, BIND
libuv1-dev|=|builds it
libhsm-bin|ods-hsmutil|makes and tests such keys
nginx-light|nginx|a web server with its key in the cluster
stunnel4|stunnel4|TLS for others, with its key in the cluster
openvpn|openvpn|makes a connection with a key of the cluster
strongswan-pki|pki|certificates with keys of the cluster
libstrongswan-extra-plugins|=|its way to PKCS#11
libstrongswan-standard-plugins|=|its way to OpenSSL
gpgsm|gpgsm|signs with a key of the cluster
gnupg-pkcs11-scd|gnupg-pkcs11-scd|its way to PKCS#11
openssh-client|ssh|logs in with a key of the cluster
openssh-server|/usr/sbin/sshd|is logged in to with it'

readonly BENCHMARK_PACKAGES='
etcd-server|etcd|what people use today to agree on small facts
haproxy|haproxy|what people put before two daemons today
p11-kit|p11-kit|what people use today to reach a token of another process
p11-kit-modules|=|its client'

is_installed() {
    case $2 in
        =) [[ $(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null) == installed ]] ;;
        /*) [[ -e $2 ]] ;;
        *) command -v -- "$2" >/dev/null ;;
    esac
}

# install_missing ASSUME_YES LIST...: silent when nothing is missing.
install_missing() {
    local assume_yes=$1 package witness why list answer
    local -a missing=() prefix=()
    shift
    for list in "$@"; do
        while IFS='|' read -r package witness why; do
            if [[ -z $package ]] || is_installed "$package" "$witness"; then continue; fi
            if ((${#missing[@]} == 0)); then step "Missing Debian packages:"; fi
            say "    $package: $why"
            missing+=("$package")
        done <<<"$list"
    done
    if ((${#missing[@]} == 0)); then return; fi
    if ! command -v apt-get >/dev/null; then
        fail "this is not a Debian system (no apt-get): install the equivalents of ${missing[*]} yourself"
    fi
    if ((EUID != 0)); then
        if ! command -v sudo >/dev/null; then
            fail "installing needs root and there is no sudo; as root, run: apt-get install ${missing[*]}"
        fi
        prefix=(sudo)
    fi
    if [[ $assume_yes != yes && -t 0 && -t 1 ]]; then
        read -r -p "Install them now? [Y/n] " answer
        if [[ $answer == [nN]* ]]; then fail "nothing installed; these are needed: ${missing[*]}"; fi
    fi
    step "Installing ${missing[*]}"
    apt_quietly "${prefix[@]}" apt-get update
    apt_quietly "${prefix[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "${missing[@]}"
}

# apt's hundred lines interest nobody unless it fails.
apt_quietly() {
    local log
    log=$(mktemp)
    if ! "$@" </dev/null >"$log" 2>&1; then
        tail -n 20 -- "$log" >&2
        rm -f -- "$log"
        fail "failed: $*"
    fi
    rm -f -- "$log"
}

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

# The options of every build, the same everywhere so that one build serves `up` and the tests.
# CI omits debug information, which takes minutes to generate and is stripped from the package in any case.
readonly BUILD_OPTIONS=(--explicit-target-dependency-import-check error ${CI:+-debug-info-format none})
