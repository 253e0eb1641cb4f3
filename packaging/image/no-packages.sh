#!/bin/sh
# Stands where Dockerfiles for RabbitMQ's image expect a package manager, to say why the build ends.
cat >&2 <<END
${0##*/}: Warren's image has no package manager. If this step fetches a plugin, remove it: 'rabbitmq-plugins list' shows
what is built in, such as the delayed message exchange. For other programs, install Warren's package in an image of Debian.
END
exit 127
