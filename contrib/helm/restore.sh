#!/bin/bash
#
# restore.sh DIR MEMBERS_FILE OPTION... - fills the first node's empty directory from a backup, before its kvd starts.
#
# A pod that has lost its volume must join its cluster instead. So it restores only if all other nodes wait for a
# cluster: they listen for nodes, but not for clients. A node that stops looks the same, but not for several rounds.
set -eu
data=$1
IFS=, read -ra members <<<"$(cat "$2")"
shift 2

listens() {
	timeout 5 bash -c ': <>"/dev/tcp/$0/$1"' "$1" "$2" 2>/dev/null
}

if [ "$KVD_NODE_NAME" != "${members[0]%@*}" ] || [ -e "$data/kvd.control" ]; then
	exit 0
fi
for ((round = 0; round < 5; round++)); do
	sleep 3
	for member in "${members[@]:1}"; do
		address=${member#*@}
		if listens "${address%:*}" "${KVD_PORT:-7400}"; then
			echo "$member belongs to a cluster, so nothing is restored"
			exit 0
		elif ! listens "${address%:*}" "${address##*:}"; then
			echo "the restore waits until $member runs"
			round=-1
		fi
	done
done
exec kvd -D "$data" "$@"
