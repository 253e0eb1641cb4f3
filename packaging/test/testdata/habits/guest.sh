# shellcheck shell=sh
# from_neighbour URL asks as a neighbour of the container. BusyBox's wget fails for a status of 401.
from_neighbour() { docker run --rm "$IMAGE" busybox wget -q -O /dev/null "$1"; }
address() { docker inspect mq --format '{{.NetworkSettings.IPAddress}}'; }

up "$IMAGE"
from_neighbour "http://guest:guest@$(address):15672/api/whoami"
from_neighbour "http://$(address):15692/metrics"

up --env RABBITMQ_DEFAULT_USER=app --env RABBITMQ_DEFAULT_PASS=secret "$IMAGE"
inside rabbitmqctl add_user guest guest
inside rabbitmqctl set_user_tags guest administrator
from_neighbour "http://app:secret@$(address):15672/api/whoami"
if from_neighbour "http://guest:guest@$(address):15672/api/whoami"; then exit 1; fi
