# shellcheck shell=sh
keeps -v data:/var/lib/rabbitmq "$IMAGE"
logged 'keeps the name'
inside rabbitmq-diagnostics -q check_port_connectivity
inside rabbitmqctl -n "rabbit@$(inside hostname)" list_queues
inside rabbitmqadmin list queues
inside warren backup create /tmp/backup
up -e RABBITMQ_NODENAME=rabbit@localhost -v data:/var/lib/rabbitmq "$IMAGE"
logged 'WARN.*does not use'
