# shellcheck shell=sh
keeps -h mq -v data:/var/lib/rabbitmq/mnesia "$IMAGE"
mkdir node other
keeps -h mq -v ./node:/var/lib/rabbitmq/mnesia/rabbit@mq "$IMAGE-root"
keeps -h mq -v ./other:/data -e RABBITMQ_MNESIA_DIR=/data "$IMAGE-root"
