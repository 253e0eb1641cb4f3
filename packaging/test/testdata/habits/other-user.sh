# shellcheck shell=sh
keeps --user 1000:1000 -v data:/var/lib/rabbitmq "$IMAGE"
inside rabbitmq-diagnostics -q ping
refused 'user 1001 may not' --user 1001 -v data:/var/lib/rabbitmq "$IMAGE"
up --read-only --read-only-tmpfs=false "$IMAGE"
inside rabbitmq-diagnostics -q ping
