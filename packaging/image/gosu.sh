#!/bin/sh
# gosu USER[:GROUP] COMMAND... becomes a command of another user, as the program of that name does in RabbitMQ's image.
set -eu

if [ $# -lt 2 ]; then
  echo "Usage: ${0##*/} USER[:GROUP] COMMAND..." >&2
  exit 64
fi
user=$1
shift
[ "$(id -un 2>/dev/null)" != "${user%:*}" ] || exec "$@"
# No process has the empty pid file, so the command always starts, in place of this shell.
exec start-stop-daemon -S -p /dev/null -c "$user" -x /usr/bin/env -- "$@"
