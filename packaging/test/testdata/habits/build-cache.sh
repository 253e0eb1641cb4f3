# shellcheck shell=sh
echo 'RUN id -u >/tmp/user' | build "$IMAGE-root"
echo 'RUN id -u >/tmp/user' | build "$IMAGE"
[ "$(docker run --rm own sh -c 'id -u; cat /tmp/user' | xargs)" = '999 999' ]
