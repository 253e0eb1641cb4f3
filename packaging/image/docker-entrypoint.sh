#!/bin/sh
# The image's entry point, which scripts for RabbitMQ's image call by name. Others replace or bypass it, so it is
# rabbitmq-server that drops root's rights.
exec "$@"
