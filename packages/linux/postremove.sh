#!/bin/sh
# Runs after dpkg or rpm has removed the package's files. The data and the user that owns it stay, even on a purge.
set -e

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
case "$1" in remove | 0)
	echo "Quorate's data in /var/lib/quorate is kept."
	;;
esac
