# Starts a node, and lets it initialize only its first data volume. A node that has lost its volume has also lost its
# Raft vote, so it must refuse to start. The volume /founders, which all nodes share, records who has had one.
set -eu

if [ ! -e "/founders/$HOSTNAME" ]; then
  touch /data/first-volume
  touch "/founders/$HOSTNAME"
fi
# The flag has no effect on a directory that is already initialized.
if [ -e /data/first-volume ]; then
  set -- "$@" --initialize
fi

exec node node_modules/dure/bin/dure.js node "$@"
