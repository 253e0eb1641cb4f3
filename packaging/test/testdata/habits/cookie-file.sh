# shellcheck shell=sh
echo ASHAREDSECRET >cookie
docker network create cluster
set -- --network cluster -v ./cookie:/var/lib/rabbitmq/.erlang.cookie:ro
up -h mq "$@" "$IMAGE"
docker run --rm "$@" "$IMAGE" rabbitmqctl -n rabbit@mq list_users
docker run --name second -h second --network cluster -e 'RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-setcookie ASHAREDSECRET' "$IMAGE-root" bash -ec '
  docker-entrypoint.sh rabbitmq-server -detached
  rabbitmqctl stop_app; rabbitmqctl join_cluster rabbit@mq; rabbitmqctl start_app; rabbitmqctl await_online_nodes 2'
