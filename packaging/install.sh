#!/bin/sh
# install.sh install|uninstall DIR: installs bin/warren with its other names, manual pages and completions below DIR, or removes them.
set -eu
cd "$(dirname "$0")/.."

usage() {
  echo "usage: $0 install|uninstall DIR" >&2
  exit 64
}
[ $# = 2 ] || usage
bin=$2/bin man=$2/share/man/man8 bash=$2/share/bash-completion/completions zsh=$2/share/zsh/site-functions
tools="rabbitmqctl rabbitmq-queues rabbitmq-streams rabbitmq-diagnostics rabbitmq-upgrade rabbitmq-plugins rabbitmqadmin rabbitmq-server"

# foreign TOOL: another program, such as RabbitMQ, has installed a tool of that name.
foreign() { { [ -e "$bin/$1" ] || [ -L "$bin/$1" ]; } && [ "$(readlink "$bin/$1")" != warren ]; }

case $1 in
install)
  for tool in $tools; do
    if foreign "$tool"; then
      echo "$bin/$tool is not Warren's: remove it, or choose another PREFIX" >&2
      exit 1
    fi
  done
  umask 022
  mkdir -p "$bin" "$man" "$bash" "$zsh"
  install -m 755 bin/warren "$bin/warren"
  bin/warren man warren >"$man/warren.8"
  bin/warren completion bash >"$bash/warren"
  bin/warren completion zsh >"$zsh/_warren"
  for tool in $tools; do
    ln -sf warren "$bin/$tool"
    bin/warren man "$tool" >"$man/$tool.8"
    if [ "$tool" = rabbitmqadmin ]; then
      bin/warren admin --bash-completion >"$bash/$tool"
    elif [ "$tool" != rabbitmq-server ]; then
      ln -sf warren "$bash/$tool" # bash loads the file with the command's name
    fi
  done
  echo "installed warren and its tools in $bin"
  ;;
uninstall)
  for tool in $tools; do
    foreign "$tool" || rm -f "$bin/$tool" "$man/$tool.8" "$bash/$tool"
  done
  rm -f "$bin/warren" "$man/warren.8" "$bash/warren" "$zsh/_warren"
  ;;
*) usage ;;
esac
