#!/bin/sh
# Runs when the files are gone. $1 is on Debian "remove", "purge" or "upgrade", on Red Hat the number of versions that stay.
set -e

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
fi
# Messages, configuration and logs stay until the package is purged.
if [ "$1" = purge ]; then
	deb-systemd-helper purge warren.service >/dev/null 2>&1 || :
	rm -rf /var/lib/warren /var/lib/warren-volumes /var/log/warren /etc/warren
	if getent passwd warren >/dev/null; then
		userdel warren
	fi
fi
