# Usage: sh supervise.sh DIRECTORY COMMAND...
#
# Runs a throwaway server until standard input has a line or ends, then kills it and removes DIRECTORY. The input is a
# pipe from the test process, so it ends however that process does, even by SIGKILL. The npm package uses this file too.
directory=$1
shift
exec 3<&0
"$@" </dev/null 3<&- &
server=$!
# A CI runner may signal every process of a job; the directory must still be removed.
trap '' HUP INT TERM
{ read -r _ <&3; kill -KILL "$server"; } 2>/dev/null &
watcher=$!
wait "$server" 2>/dev/null
status=$?
kill -KILL "$watcher" 2>/dev/null
wait 2>/dev/null
rm -rf -- "$directory"
exit "$status"
