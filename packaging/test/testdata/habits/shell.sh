# shellcheck shell=sh
up -e TZ=Asia/Shanghai --health-cmd 'rabbitmq-diagnostics -q ping && nc localhost 5672 </dev/null' --health-interval disable \
  "$IMAGE" sh -c 'rabbitmq-plugins enable rabbitmq_stomp && rabbitmq-server'
docker healthcheck run mq
logged '+08:00'
inside bash -c '</dev/tcp/localhost/61613'
inside wget -q --spider http://localhost:15672
inside busybox --list >applets
if inside find /usr/bin -type l | sed 's,.*/,,' | grep -vxFf applets; then false; fi
inside test -s /usr/share/common-licenses/GPL-2
[ "$(tar -tf "$SOURCES"/dist/*-shell-sources-linux-amd64.tar | grep -cE '^(busybox|bash)_.*\.dsc')" = 2 ]
