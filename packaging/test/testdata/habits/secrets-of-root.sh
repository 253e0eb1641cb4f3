# shellcheck shell=sh
echo 'a long secret' >secret
chmod 400 secret
cookie=./secret:/var/lib/rabbitmq/.erlang.cookie:ro
set -- -h mq -v secrets:/var/lib/rabbitmq -v ./secret:/run/pass:ro -e RABBITMQ_DEFAULT_PASS_FILE=/run/pass "$IMAGE-root"
refused 'erlang.cookie.*user 999 can read' -v $cookie "$@"
up "$@"
inside rabbitmqctl authenticate_user guest 'a long secret'
up -v $cookie "$@"
inside rabbitmq-diagnostics check_if_metadata_store_is_initialized_with_data
