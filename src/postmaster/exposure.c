/*
 * exposure.c - warns at each start of what other machines can access, and names the command that closes it.
 *
 * A server is *open* if other machines can reach it without a login, or can pose as one of its nodes. Refusing to
 * start like that would break the clients of an existing server at an upgrade. But no operator should run one
 * unknowingly, so the log warns, also of plain text between nodes.
 *
 * The postmaster checks the settings before it listens. Whether clients must log in is stored with the data, so the
 * process that replays the log checks that.
 */
#include <stdio.h>
#include <string.h>

#include "backend/audit_keys.h"
#include "backend/users.h"
#include "common/config.h"
#include "common/elog.h"
#include "port/secret.h"
#include "port/tls.h"
#include "postmaster_internal.h"
#include "replication/address.h"
#include "replication/replstate.h"

static bool
is_loopback(const char *host)
{
	return strncmp(host, "127.", 4) == 0 || strcmp(host, "::1") == 0 || strcmp(host, "[::1]") == 0 ||
		   strcmp(host, "localhost") == 0;
}

/* Can another machine reach any address in this list? */
static bool
is_open(const char *addresses)
{
	char list[sizeof config.listen_addresses], *save = NULL;

	snprintf(list, sizeof list, "%s", addresses);
	for (const char *host = strtok_r(list, ", ", &save); host != NULL; host = strtok_r(NULL, ", ", &save))
		if (!is_loopback(host))
			return true;
	return false;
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
			 "this node talks to other nodes in plain text: %s (doc/security.md)", plain_text_reason());
}

void
exposure_warn(void)
{
	warn_plain_text();
	audit_keys_warn();
	if (config.port == 0 && config.unix_socket[0] != '\0' && address_has_tcp())
		elog(LOG_LEVEL_WARNING,
			 "port = 0 does not switch TCP off: the system chooses a port, which unix_socket_mode "
			 "does not protect. To serve only the socket, set listen_addresses = ''");
	if (secret_known() && !secret_required())
		elog(LOG_LEVEL_WARNING,
			 "peer_auth = prefer: nodes that do not know the secret are let in, too. Once all know it: "
			 "remove peer_auth from kvd.conf, then kvctl reload");
	if (secret_known() || config.peer_port == 0 || !is_open(config.peer_listen_addresses))
		return;
	elog(LOG_LEVEL_WARNING,
		 "other machines can reach this node (peer_listen_addresses = %s), and it has no peer_secret_file: "
		 "whoever reaches it can copy its log and tables or impersonate a member. To prevent that: "
		 "kvd --make-secret FILE, then set peer_secret_file (doc/security.md)",
		 config.peer_listen_addresses);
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
			 "reaches it can read and change everything. To prevent that: %s (doc/security.md)",
			 config.listen_addresses, config.redis_only ? "set requirepass" : "kvctl -D DIR auth local");
}
