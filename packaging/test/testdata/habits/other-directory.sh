# shellcheck shell=sh
mkdir data own
touch data/foreign
set -- -h mq -v ./data:/data -e RABBITMQ_MNESIA_BASE=/data "$IMAGE-root"
up "$@" warren server # leaves files of root
publish
up "$@" sh -c 'exec rabbitmq-server'
inside grep -E '^Uid:(.999){4}$' /proc/1/status
[ "$(stat -c %u data/foreign)" = 0 ]
up -h mq -v ./data:/var/lib/warren "$IMAGE"
kept

up -v ./own:/data -e RABBITMQ_MNESIA_DIR=/data "$IMAGE-root"
if logged data.pid; then false; fi
