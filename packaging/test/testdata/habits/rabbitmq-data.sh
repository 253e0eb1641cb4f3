# shellcheck shell=sh
mkdir -p data/mnesia/rabbit@old/msg_stores
echo theirs >data/mnesia/rabbit@old/schema.DAT
before=$(ls -ln data/mnesia/rabbit@old)
refused 'rabbit@old.*warren adopt' -v ./data:/var/lib/rabbitmq "$IMAGE-root"
refused 'rabbit@old.*warren adopt' -v ./data/mnesia:/var/lib/rabbitmq/mnesia "$IMAGE"
up -h old -e WARREN_IGNORE_RABBITMQ_DATA=true -v ./data:/var/lib/rabbitmq "$IMAGE-root"
inside warren doctor | grep 'RabbitMQ has left'
[ "$before" = "$(ls -ln data/mnesia/rabbit@old)" ]
