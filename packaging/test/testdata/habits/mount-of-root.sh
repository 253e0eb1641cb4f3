# shellcheck shell=sh
mkdir data
refused "${IMAGE##*/}-root" -v ./data:/var/lib/rabbitmq "$IMAGE"
keeps -v ./data:/var/lib/rabbitmq "$IMAGE-root"
inside cat /proc/1/status >status
[ "$(grep -cE '^(Name:.warren|[UG]id:(.999){4}|CapEff:.0+)$' status)" = 4 ]
inside rabbitmqctl status
