#!/bin/sh
# Runs after dpkg or rpm has installed or upgraded the package. It starts nothing: the first start decides which cluster
# a member belongs to, and members that restart together lose their quorum.
set -e

getent group quorate >/dev/null || groupadd --system quorate
getent passwd quorate >/dev/null ||
	useradd --system --gid quorate --home-dir /var/lib/quorate --no-create-home --shell /usr/sbin/nologin \
		--comment 'Quorate server' quorate
# The package does not own this directory, so that no removal can delete it.
[ -e /var/lib/quorate ] || install -d -o quorate -g quorate -m 700 /var/lib/quorate

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	if systemctl --quiet is-active quorate.service; then
		echo "quorate.service still runs the previous binary. Run 'systemctl restart quorate' on one member at a time."
	fi
	if systemctl --quiet is-active quorate-edge.service; then
		echo "quorate-edge.service still runs the previous binary. Run 'systemctl restart quorate-edge'."
	fi
fi
