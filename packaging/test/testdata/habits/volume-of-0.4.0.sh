# shellcheck shell=sh
git -C "$SOURCES" archive c6012b35 | tar -x
CGO_ENABLED=0 go build -trimpath -o old ./ctl/warren
install -d -o 999 -g 999 -m 750 data
echo ACOOKIETHATWASIGNORED >data/.erlang.cookie
set -- -h mq -v ./data:/var/lib/rabbitmq
# The old program does not know the keys in the configuration of today's image.
mkdir -m 755 no-defaults
READY='serving AMQP' up "$@" -v ./old:/usr/local/bin/warren -v ./no-defaults:/etc/rabbitmq/conf.d \
  -e RABBITMQ_MNESIA_BASE=/var/lib/rabbitmq/warren "$IMAGE"
unset READY
publish
publish
cp data/warren/rabbit@mq/.cookie cookie
up "$@" "$IMAGE"
kept
up "$@" -v unused:/var/lib/rabbitmq/mnesia "$IMAGE-root"
kept
logged 'may be lost with the container'
inside warren doctor 2>&1 | grep 'outside its volume'
cmp data/warren/rabbit@mq/.cookie cookie
