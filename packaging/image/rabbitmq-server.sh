#!/bin/sh
# rabbitmq-server [-detached] starts the node. Other options are those of "warren server".
# If root runs it, it gives the volume to the user rabbitmq and becomes that user.
set -eu

# take_over PATH... gives whole trees away. The files of RabbitMQ's nodes keep their owner.
take_over() {
  find "$@" \( -user rabbitmq -o -print0 \) \
    -name '*@*' -exec test -d {}/msg_stores -a ! -e {}/node -a ! -e {}/warren \; -prune |
    xargs -0 -r chown -h rabbitmq
}

# pass_secret NAME VALUE FILE sets a variable from a file that only root can read. The node reads or refuses any other.
pass_secret() {
  if [ -z "$2" ] && [ -f "$3" ] && ! gosu rabbitmq test -r "$3" && secret=$(tr -d '\r' <"$3") && [ -n "$secret" ]; then
    export "$1=$secret"
    unset "$1_FILE"
  fi
}

if [ "$(id -u)" = 0 ] && [ "$(id -u rabbitmq)" != 0 ]; then
  # A read-only mount cannot be given away, and need not be. The node says so if it lacks a right.
  for dir in /var/log/rabbitmq "${RABBITMQ_MNESIA_BASE:-}" "${RABBITMQ_MNESIA_DIR:-}"; do
    [ -z "$dir" ] || { mkdir -p "$dir" && chown -h rabbitmq "$dir" && take_over "$dir"/*@* "$dir/warren"; } 2>/dev/null || true
  done
  # The places of Bitnami's image. A volume at /bitnami may also hold other programs' files.
  for dir in /bitnami /bitnami/rabbitmq /bitnami/rabbitmq/mnesia /opt/bitnami/rabbitmq/.rabbitmq/mnesia; do
    { chown -h rabbitmq "$dir" && take_over "$dir/warren"; } 2>/dev/null || true
  done
  take_over /var/lib/rabbitmq /var/lib/warren/*@* 2>/dev/null || true
  pass_secret RABBITMQ_DEFAULT_USER "${RABBITMQ_DEFAULT_USER:-}" "${RABBITMQ_DEFAULT_USER_FILE:-}"
  pass_secret RABBITMQ_DEFAULT_PASS "${RABBITMQ_DEFAULT_PASS:-}" "${RABBITMQ_DEFAULT_PASS_FILE:-}"
  pass_secret RABBITMQ_USERNAME "" "${RABBITMQ_USERNAME_FILE:-}"
  pass_secret RABBITMQ_PASSWORD "" "${RABBITMQ_PASSWORD_FILE:-}"
  pass_secret RABBITMQ_ERL_COOKIE "" "${RABBITMQ_ERL_COOKIE_FILE:-}"
  exec gosu rabbitmq "$0" "$@"
fi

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
