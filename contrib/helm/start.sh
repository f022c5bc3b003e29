#!/bin/sh
#
# start.sh - runs the node of one pod. Beside it, an empty node is made a member, and the chart's users are created.
#
# The list of members is a file, so that growing the cluster restarts no pod.
set -eu
data=/var/lib/kvd/data
users_made=/var/lib/kvd/users-made
address=$KVD_NODE_NAME.$SERVICE-nodes:8400

state() {
	sed -n 5p $data/postmaster.pid 2>/dev/null || true
}

# The Service leads to nodes that are ready. If they know this name, the pod has lost its volume.
join() {
	members=$(kvctl -h "$SERVICE" --timeout 20s --format tsv cluster 2>/dev/null) && sleep 5 &&
		[ "$(state)" = waiting ] || return 1
	if echo "$members" | cut -f1 | grep -qx "$KVD_NODE_NAME"; then
		kvctl -h "$SERVICE" --timeout 60s cluster replace "$KVD_NODE_NAME" "$address"
	else
		kvctl -h "$SERVICE" --timeout 60s cluster add "$KVD_NODE_NAME@$address"
	fi
}

# A restored node has the old passwords, and leads alone. So the key in its directory sets the new ones.
set_user() (
	unset KVD_USER KVD_PASSWORD_FILE
	kvctl -D $data user passwd "$1" --password-file "/secret/$1-password" 2>/dev/null ||
		kvctl -D $data user add "$1" "--$1" --password-file "/secret/$1-password"
)

prepare() {
	until [ "$(state)" = ready ]; do
		if [ "$(state)" = waiting ] && join; then
			touch $users_made
			break
		fi
		sleep 3
	done
	while [ "$KVD_NODE_NAME" = "$SERVICE-0" ] && [ ! -e $users_made ]; do
		{ set_user backup && set_user monitor && { kvctl user show >/dev/null 2>&1 || set_user admin; } &&
			touch $users_made; } || sleep 3
	done
}

# Kubernetes gives the files of a Secret to a group, and kvd wants this one for itself.
install -m 600 /secret/cluster.secret /secret/admin-password /run/kvd/
KVD_CLUSTER_MEMBERS=$(cat /chart/members)
export KVD_CLUSTER_MEMBERS
prepare &
exec kvd -D $data
