#!/bin/bash
# retire.sh NAME DOMAIN PODS SECONDS [OPTION...] retires the nodes that a StatefulSet loses when it shrinks to PODS pods.
set -eu
name=$1 domain=$2 wanted=$3 timeout=$4
shift 4

for ((pod = 0; pod < wanted; pod++)); do
  staying=rabbit@$name-$pod.$domain
  rabbitmq-diagnostics --node="$staying" --timeout=20 -q check_running || continue
  status=$(rabbitmqctl --node="$staying" cluster_status --formatter=json)
  numbers=$(grep -oE "rabbit@$name-[0-9]+[.]$domain" <<<"$status" | sed "s/^rabbit@$name-//; s/[.].*//" | sort -nru)
  leaving=()
  for number in $numbers; do
    [ "$number" -lt "$wanted" ] || leaving+=("rabbit@$name-$number.$domain")
  done
  [ ${#leaving[@]} -gt 0 ] || exit 0
  rabbitmqctl --node="$staying" --timeout="$timeout" retire_nodes "${leaving[@]}" "$@"
  exit 0
done

# A rollback may be what repairs the cluster, so it goes on unless it takes pods away.
nslookup "$name-$wanted.$domain." 2>&1 | grep -q NXDOMAIN && exit 0
echo "None of the nodes that stay runs, so the others cannot hand over their queues. Repair the cluster at its present size first." >&2
exit 1
