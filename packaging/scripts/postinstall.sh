#!/bin/sh
# Runs when the files are in place. $1 is on Debian "configure", with the version before in $2, and on Red Hat the number of versions
# that are installed then.
set -e

case "$1" in
configure) debian=yes before=$2 ;;
1) debian='' before='' ;;
[2-9]) debian='' before=yes ;;
*) exit 0 ;;
esac

if ! getent group warren >/dev/null; then
	groupadd --system warren
fi
if ! getent passwd warren >/dev/null; then
	useradd --system --gid warren --home-dir /var/lib/warren --no-create-home --shell /usr/sbin/nologin warren
fi

# The cookie of an operator, which lets this node into a cluster, stays.
if [ ! -s /etc/warren/cookie ]; then
	(umask 077 && od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >/etc/warren/cookie)
fi
chown warren:warren /etc/warren/cookie
chmod 0400 /etc/warren/cookie

if [ -e /etc/warren/.removed ]; then
	rm /etc/warren/.removed
	before=''
fi

running=''
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	running=yes
fi

if [ -z "$before" ]; then
	if [ -n "$debian" ]; then
		deb-systemd-helper enable warren.service >/dev/null
		# Obeys policy-rc.d.
		[ -z "$running" ] || deb-systemd-invoke start warren.service
	else
		systemctl preset warren.service >/dev/null 2>&1 || :
	fi
elif [ -n "$running" ] && systemctl --quiet is-active warren.service; then
	# The node hands its queues over to the mirrors before it stops.
	systemctl restart warren.service
fi
[ -z "$running" ] || systemctl try-restart warren-standby.service
