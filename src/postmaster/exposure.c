/*
 * exposure.c - refuses a start that would let other machines in although no setting says so.
 *
 * What the operator has chosen in so many words starts, and the log reminds of it: plain text between nodes,
 * peer_auth = prefer while a running cluster gets its secret, and a data directory whose login mode is open. That mode
 * is stored data, so an upgrade keeps it.
 *
 * The postmaster checks the settings before it listens. Whether clients must log in is stored with the data, so the
 * process that replays the log checks that.
 */
#include "backend/users.h"
#include "common/config.h"
#include "common/elog.h"
#include "port/net.h"
#include "port/secret.h"
#include "port/tls.h"
#include "postmaster_internal.h"
#include "replication/replstate.h"

/* Can another machine reach any address in this list? */
static bool
is_open(const char *addresses)
{
	return !net_is_loopback(slice_str(addresses));
}

/* Returns a text that says why this node does not encrypt its traffic to other nodes, and what to do. */
static const char *
plain_text_reason(void)
{
	if (!tls_built())
		return TLS_NOT_BUILT;
	return secret_known()
			   ? "peer_tls is off. To encrypt: remove peer_tls from kvd.conf on all nodes"
			   : "it has no peer_secret_file. To encrypt: kvd --make-secret FILE, then set peer_secret_file";
}

/*
 * Logs it if this node talks to other nodes in plain text. Shards do so at the client port. It is no warning for a node
 * without a secret that only this machine reaches.
 */
static void
warn_plain_text(void)
{
	bool peers = config.peer_port != 0, shards = config.shards[0] != '\0' || config.shard[0] != '\0';
	bool reached =
		(peers && is_open(config.peer_listen_addresses)) || (shards && is_open(config.listen_addresses));

	if ((peers || shards) && tls_nodes() == TLS_NODES_PLAIN)
		elog(reached || secret_known() ? LOG_LEVEL_WARNING : LOG_LEVEL_LOG,
			 "this node talks to other nodes in plain text: %s (doc/setup.md)", plain_text_reason());
}

/* In Redis, port 0 switches TCP off. Whoever names listen_addresses, too, means the port that the system chooses. */
static Status
check_unix_socket(void)
{
	ConfigItem listens;

	config_item(config_find("listen_addresses"), &listens);
	if (config.port != 0 || config.unix_socket[0] == '\0' || listens.source != SOURCE_DEFAULT)
		return ST_OK;
	return status_fail(
		ST_BAD_SETTING,
		"port = 0 does not switch TCP off: the system would choose a port, which unix_socket_mode does "
		"not protect. To serve only the socket, set listen_addresses = ''. To serve such a port, too, "
		"set listen_addresses = '127.0.0.1'");
}

Status
exposure_check(void)
{
	KV_TRY(secret_check_peer_port());
	return check_unix_socket();
}

void
exposure_warn(void)
{
	warn_plain_text();
	if (secret_known() && !secret_required())
		elog(LOG_LEVEL_WARNING,
			 "peer_auth = prefer: nodes that do not know the secret are let in, too. Once all know it: "
			 "remove peer_auth from kvd.conf, then kvctl reload");
}

void
exposure_warn_open(void)
{
	static bool has_checked;

	/* A node that joins has no users until it has caught up. With a secret it admits no client meanwhile. */
	if (has_checked || (secret_known() && replstate_lag_ms() == UINT32_MAX))
		return;
	has_checked = true;
	if (is_open(config.listen_addresses) && users_mode() == USER_MODE_OPEN)
		elog(LOG_LEVEL_WARNING,
			 "other machines can reach this node (listen_addresses = %s), and nobody has to log in: whoever "
			 "reaches it can read and change everything. To prevent that: %s (doc/users.md)",
			 config.listen_addresses, config.redis_only ? "set requirepass" : "kvctl -D DIR auth local");
}
