# shellcheck shell=sh
build "$IMAGE" <<'END'
RUN rabbitmq-plugins enable --offline rabbitmq_mqtt && echo 'heartbeat = 7' >> /etc/rabbitmq/rabbitmq.conf
END
up own
inside rabbitmq-diagnostics check_port_listener 1883
inside rabbitmqctl environment | grep 'heartbeat = 7'

cat >init <<'END'
#!/bin/bash
(rabbitmqctl wait "/var/lib/rabbitmq/mnesia/rabbit@$HOSTNAME.pid" && rabbitmqctl add_vhost made && echo prepared) &
exec docker-entrypoint.sh rabbitmq-server
END
build "$IMAGE-root" <<'END'
COPY init /init
COPY init /plugins/delayed.ez
RUN chown rabbitmq:rabbitmq /init && chmod +x /init && rabbitmq-plugins enable rabbitmq_delayed_message_exchange
CMD ["/init"]
END
READY=prepared up own
echo 'RUN apt-get update' | build "$IMAGE-root" 2>&1 | grep 'no package manager'
