#!/bin/sh
# rabbitmq-server [-detached] starts the node. Other options are those of "warren server".
set -eu

[ "${1:-}" != start ] || shift
case ${1:-} in
-detached | --detached) shift ;;
*) exec warren server "$@" ;;
esac

setsid warren server "$@" </dev/null &
# The next line of a script usually talks to the node.
for _ in $(seq 50); do
  if rabbitmq-diagnostics -q check_running >/dev/null 2>&1; then exit 0; fi
  kill -0 $! 2>/dev/null || { wait $!; exit; }
  sleep 0.2
done
