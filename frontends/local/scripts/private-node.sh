# Run a server that ends together with its parent process. The scripts deploy/private-* source this file.
#
# Standard input is a pipe from the parent. Each line is an order: stop, kill (SIGKILL) or start. The server keeps its data, ports
# and name. The answer is one line: stopped, killed, ready … or failed …. Other lines are for people.
# When the parent ends for any reason, the pipe closes. Then the server stops, and its folder is removed unless it must stay.
#
# The script that sources this file defines these functions: launch starts the server and sets $pid. answers is true when the server
# works. halt stops it in an orderly way. cut stops it at once. ready prints the ready line.
set -eu
python=${PYTHON:-python3}
folder='' pid='' kept=''

fail() {
    echo "failed $*"
    exit 1
}

# The exit code tells the parent that this machine lacks something, so that it can say how to get it.
unavailable() {
    echo "failed $*"
    exit 69
}

# An installer may drop the permission to execute.
unpack() { sh "$here/unpack-debian" "$@"; }
cache=$(unpack --cache)

leave() {
    trap '' INT HUP TERM
    if [ -n "$kept" ]; then
        end_in_order
        return
    fi
    [ -z "$pid" ] || cut
    [ -z "$folder" ] || rm -rf "$folder" || { sleep 1 && rm -rf "$folder"; }
}
trap '' PIPE
trap 'exit 130' INT HUP TERM
trap leave EXIT

for tool in setsid flock "$python"; do
    command -v "$tool" >/dev/null || unavailable "A private server needs $tool, which is not on the path."
done

# Let programs in $1, from deploy/unpack-debian, find their libraries.
use_libraries() {
    libraries=$(printf '%s:' "$1"/usr/lib/*-linux-gnu* "$1"/lib/*-linux-gnu*)
    export LD_LIBRARY_PATH="${libraries%:}"
}

install_as_root() {
    { apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends -o Dpkg::Use-Pty=0 install "$1"; } >/dev/null
}

# Only the owner can read the folder, because it may contain data of patients.
make_folder() { folder=$(mktemp -d "${TMPDIR:-/tmp}/pmp-$1-XXXXXX"); }

# Keep the folder for the next server. Only one server may use it at a time. The server holds the lock too, in case it outlives this
# script.
keep_folder() {
    (umask 077 && mkdir -p "$1") && [ -w "$1" ] || fail "The folder $1 is not writable."
    exec 9>"$1/lock"
    flock -w 5 9 || fail "Another server is using $1. Stop it, or set PMP_AMQP_URL to its address."
    folder=$1 kept=yes
    : >"$folder/log"
}

# Print free ports. The first argument is their number. The others are ports to use again if they are free, so that clients can keep
# their settings. All are below Linux's range for outgoing connections, so a restarted server finds its port free.
free_ports() {
    "$python" -c '
import random, socket, sys

def is_free(port):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True

number, *kept = map(int, sys.argv[1:])
others = (port for port in random.sample(range(20000, 32000), 12000) if port not in kept and is_free(port))
for place in range(number):
    print(kept[place] if place < len(kept) and is_free(kept[place]) else next(others))
' "$@"
}

# Start the server and wait until it answers. Return false if it ends before, or needs more than three minutes.
launch_and_wait() {
    launch
    deadline=$(($(date +%s) + 180))
    until answers; do
        if ! kill -0 "$pid" 2>/dev/null || [ "$(date +%s)" -ge "$deadline" ]; then
            cut
            return 1
        fi
        sleep 0.2
    done
}

# Stop a server whose data stay. Kill it after 20 seconds.
end_in_order() {
    [ -n "$pid" ] || return 0
    kill -TERM "$pid" 2>/dev/null || :
    waited=0
    while kill -0 "$pid" 2>/dev/null && [ "$waited" -lt 100 ]; do
        waited=$((waited + 1))
        sleep 0.2
    done
    cut
}

wait_end() {
    wait "$pid" 2>/dev/null || :
    pid=''
}

# Try three times, because a killed server may hold its port or memory for a moment.
start_again() {
    for pause in 1 2 0; do
        if launch_and_wait; then
            ready
            return
        fi
        sleep "$pause"
    done
    fail "The server did not start. The last lines of its log: $(tail -n 3 "$folder/log" | tr '\n' ' ')"
}

obey() {
    while read -r order; do
        case $order in
        start) [ -n "$pid" ] && ready || start_again ;;
        stop) [ -z "$pid" ] || halt; echo stopped ;;
        kill) [ -z "$pid" ] || { kill -KILL "$pid"; wait_end; }; echo killed ;;
        *) echo "failed Unknown order '$order'." ;;
        esac
    done
}
