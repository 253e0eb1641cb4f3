# shellcheck shell=sh
echo app >user
echo 'a secret' >pass
set -- -v ./user:/run/user:ro -e RABBITMQ_DEFAULT_USER_FILE=/run/user -e RABBITMQ_DEFAULT_PASS_FILE=/run/pass
refused RABBITMQ_DEFAULT_PASS_FILE "$@" "$IMAGE"
up "$@" -v ./pass:/run/pass:ro "$IMAGE"
inside rabbitmqctl authenticate_user app 'a secret'
[ "$(inside rabbitmqctl -s list_users | cut -f1)" = app ]
