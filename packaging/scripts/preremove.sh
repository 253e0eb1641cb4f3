#!/bin/sh
# Runs before the files go. $1 is on Debian "remove" or "upgrade", on Red Hat the number of versions that stay.
set -e

case "$1" in
remove | 0) ;;
*) exit 0 ;;
esac
if [ -d /run/systemd/system ]; then
	systemctl stop warren.service warren-standby.service
fi
if [ "$1" = remove ]; then
	# To postinstall.sh, an installation after a removal looks like an upgrade.
	touch /etc/warren/.removed
else
	systemctl disable warren.service warren-standby.service >/dev/null 2>&1 || :
fi
