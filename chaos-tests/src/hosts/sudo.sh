# `sudo [-u USER] COMMAND`, by root.
[ "$1" = -u ] || exec "$@"
user=$2
shift 2
exec setpriv --reuid="$user" --regid="$user" --init-groups -- "$@"
