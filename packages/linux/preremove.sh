#!/bin/sh
# Runs before dpkg or rpm removes the package's files. On a removal, dpkg passes "remove" and rpm passes 0; any other
# argument is an upgrade, which leaves the server running.
set -e

case "$1" in remove | 0)
	if [ -d /run/systemd/system ]; then
		systemctl stop quorate.service || true
	fi
	if command -v systemctl >/dev/null; then
		systemctl --no-reload disable quorate.service || true
	fi
	;;
esac
