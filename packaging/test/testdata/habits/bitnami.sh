# shellcheck shell=sh
mkdir data conf
chown 1001 data
echo secret >password
echo 'heartbeat = 7' >conf/custom.conf
keeps --user 1001 -v ./data:/bitnami -e RABBITMQ_USERNAME=guest -e RABBITMQ_PASSWORD=guest "$IMAGE"
keeps -v ./data:/bitnami "$IMAGE-root"

up -v ./conf:/bitnami/rabbitmq/conf:ro -v ./password:/password -e RABBITMQ_PASSWORD_FILE=/password -e RABBITMQ_FORCE_BOOT=yes "$IMAGE"
inside rabbitmqctl authenticate_user user secret
inside rabbitmqctl environment | grep 'heartbeat = 7'
logged 'no effect.*RABBITMQ_FORCE_BOOT'
inside rabbitmqctl eval '
{ true, rabbit_app_booted_and_running } = { rabbit:is_booted(node()), rabbit_app_booted_and_running },
{ [], no_alarms } = { rabbit:alarms(), no_alarms },
[] /= rabbit_networking:active_listeners(),
rabbitmq_node_is_healthy.
'

up -v spare:/bitnami -e RABBITMQ_MNESIA_BASE=/tmp/data "$IMAGE"
logged 'lies on no volume'
inside warren doctor | grep 'outside its volume'

mkdir -p old/rabbit@localhost/msg_stores
refused 'rabbit@localhost.*warren adopt' -v ./old:/bitnami/rabbitmq/mnesia "$IMAGE-root"
