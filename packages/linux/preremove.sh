#!/bin/sh
# Runs before dpkg or rpm removes the package's files. On a removal, dpkg passes "remove" and rpm passes 0; any other
# argument is an upgrade, which leaves the server running.
set -e

case "$1" in remove | 0)
	for unit in quorate-edge.service quorate.service; do
		if [ -d /run/systemd/system ]; then
			systemctl stop "$unit" || true
		fi
		if command -v systemctl >/dev/null; then
			systemctl --no-reload disable "$unit" || true
		fi
	done
	;;
esac
