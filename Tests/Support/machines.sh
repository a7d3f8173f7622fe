# Boots Debian machines with systemd in network namespaces, for Tests/machines.

# shellcheck shell=bash disable=SC2154 # shared with the script that sources this file
set -euo pipefail

space() { printf 'hsmcluster-%s-%s' "$$" "$1"; }

# A switch and the machines' cables: nothing leaves these namespaces.
lay_network() {
    local machine switch
    switch=$(space switch)
    ip netns add "$switch"
    ip -n "$switch" link add bridge type bridge
    ip -n "$switch" link set bridge up
    for machine in "${ALL_MACHINES[@]}"; do
        ip netns add "$(space "$machine")"
        ip -n "$(space "$machine")" link set lo up
        ip -n "$(space "$machine")" link add eth0 type veth peer name "port$machine" netns "$switch"
        ip -n "$switch" link set "port$machine" master bridge up
        ip -n "$(space "$machine")" address add "$NETWORK.$machine/24" dev eth0
        ip -n "$(space "$machine")" link set eth0 up
    done
}

# boot MACHINE: its disk is kept from one time to the next.
boot() {
    local disk=$scratch/machine-$1 process init='' group
    mkdir -p -- "$disk"/{changes,work,root}
    if ! mountpoint -q "$disk/root"; then
        mount -t overlay overlay -o "lowerdir=$scratch/root,upperdir=$disk/changes,workdir=$disk/work" "$disk/root"
    fi
    (
        # Where systemd does not run, it finds no group of processes to begin with.
        for group in /sys/fs/cgroup/systemd /sys/fs/cgroup/unified; do
            if [[ ! -d $group ]]; then continue; fi
            mkdir -p "$group/$(space "$1")"
            printf '%s\n' "$BASHPID" >"$group/$(space "$1")/cgroup.procs"
        done
        exec setsid systemd-nspawn --quiet --boot --register=no --keep-unit --console=read-only --machine="node-$1" \
            --network-namespace-path="/run/netns/$(space "$1")" --bind="$shared:/srv/shared" \
            --bind-ro="$(realpath -- "$swift"):/opt/swift" --directory="$disk/root"
    ) <&- >"$disk/console" 2>&1 &
    process=$!
    disown
    printf '%s\n' "$process" >"$disk/process"
    local try
    for ((try = 0; try < 120; try++)); do
        init=$(ps --ppid "$process" -o pid= | head -n 1 | tr -d ' ') || true
        printf '%s\n' "$init" >"$disk/init"
        if [[ -n $init ]] && on "$1" systemctl is-system-running 2>&1 | grep -qE 'running|degraded'; then return; fi
        sleep 0.5
    done
    fail "machine $1 did not boot: $(tail -n 3 -- "$disk/console")"
}

# on MACHINE COMMAND...
on() {
    local init
    init=$(<"$scratch/machine-$1/init")
    nsenter --target "$init" --all env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root TERM=dumb LANG=C.UTF-8 \
        HSMCLUSTER_TOKEN_FILE=/srv/shared/anna.token "${@:2}"
}

# power_off MACHINE: at once, as by a power cut.
power_off() {
    local init process
    init=$(<"$scratch/machine-$1/init") process=$(<"$scratch/machine-$1/process")
    kill -KILL "$init" 2>/dev/null || true
    while kill -0 "$process" 2>/dev/null; do sleep 0.1; done
}

# replace_machine MACHINE: the same address with a new disk.
replace_machine() {
    power_off "$1"
    umount "$scratch/machine-$1/root"
    rm -rf -- "$scratch/machine-$1"
    boot "$1"
}

clean_up() {
    local machine disk
    touch -- "$shared/stop"
    for machine in "${ALL_MACHINES[@]}"; do
        disk=$scratch/machine-$machine
        if [[ -e $disk/init ]]; then power_off "$machine"; fi
        if mountpoint -q "$disk/root"; then umount "$disk/root"; fi
        ip netns delete "$(space "$machine")" 2>/dev/null || true
    done
    ip netns delete "$(space switch)" 2>/dev/null || true
    rm -rf -- "$scratch"
}

# until_true SECONDS COMMAND...
until_true() {
    local end=$((SECONDS + $1))
    until "${@:2}" >/dev/null 2>&1; do
        if ((SECONDS >= end)); then
            "${@:2}" || true
            fail "timed out after $1 s: ${*:2}"
        fi
        sleep 0.5
    done
}
