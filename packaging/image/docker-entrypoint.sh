#!/bin/sh
# The image's entry point. If root starts rabbitmq-server, it gives the volume to the user rabbitmq and becomes that user.
# Any other command runs as it is.
set -eu

if [ "${1:-}" = rabbitmq-server ] && [ "$(id -u)" = 0 ]; then
  # A read-only mount cannot be given away, and need not be. The node says so if it lacks a right.
  for dir in /var/log/rabbitmq "${RABBITMQ_MNESIA_BASE:-}" "${RABBITMQ_MNESIA_DIR:-}"; do
    [ -z "$dir" ] || { mkdir -p "$dir" && chown -h rabbitmq "$dir"; } 2>/dev/null || true
  done
  # The files of RabbitMQ's nodes keep their owner.
  find /var/lib/rabbitmq \( -user rabbitmq -o -print0 \) \
    -name '*@*' -exec test -d {}/msg_stores -a ! -e {}/node -a ! -e {}/warren \; -prune |
    xargs -0 -r chown -h rabbitmq 2>/dev/null || true
  exec gosu rabbitmq "$@"
fi
exec "$@"
