# shellcheck shell=sh
# What the scripts in habits/ share. Each runs in an empty directory, and its container is called mq.

logged() { docker logs mq 2>&1 | grep -q -e "$1"; }
inside() { docker exec mq "$@"; }
down() { docker rm --force --volumes --ignore mq; }

# up ARGUMENTS... replaces the container, and waits as Testcontainers does.
up() {
  down
  docker run --detach --name mq "$@"
  for _ in $(seq 300); do
    if logged "${READY:-Server startup complete}"; then return; fi
    [ "$(docker inspect mq --format '{{.State.Running}}')" = true ]
    sleep 0.3
  done
  false
}

publish() { inside sh -c 'warren client declare orders && warren client publish orders kept'; }
kept() { [ "$(inside warren client get orders)" = kept ]; }

# keeps ARGUMENTS... checks that a message outlasts its container.
keeps() {
  up "$@"
  publish
  up "$@"
  kept
}

# refused TEXT ARGUMENTS... checks that a start ends with this text, as after a fault of the configuration.
refused() {
  text=$1 status=0
  shift
  down
  docker run --name mq --timeout 60 "$@" || status=$?
  [ $status = 78 ] && logged "$text"
}

# build BASE builds the image "own" from the lines of a Dockerfile.
build() {
  { echo "FROM $1" && cat; } >Dockerfile
  docker build --network none --tag own .
}
