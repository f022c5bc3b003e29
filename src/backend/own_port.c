/*
 * own_port.c - ports where only one protocol is spoken (settings http_port, redis_port and etcd_port).
 *
 * On the common port, a connection's first bytes tell its protocol. On a protocol's *own port*, the port does. A
 * client that is sent to another node needs an address at which its protocol is spoken, so this file also chooses
 * among that node's ports (backend/own_port.h).
 */
#include "backend/own_port.h"
#include "common/config.h"
#include "port/net.h"
#include "port/net_unix.h"
#include "replication/address.h"

/* Returns the index of a protocol's bit in the setting protocols. */
static int
place_of(int64_t setting)
{
	return __builtin_ctzll((unsigned long long) setting);
}

bool
own_port_needs_tls(int fd)
{
	return config.tls_redis_port != 0 && net_local_port(fd) == config.tls_redis_port;
}

/* Returns true if the socket has arrived at a listener for Redis alone, other than redis_port. */
static bool
is_for_redis(int fd)
{
	char path[sizeof config.unix_socket_redis];

	if (!config.redis_only && config.unix_socket_redis[0] == '\0')
		return false;
	if (net_unix_accepted(fd, path, sizeof path))
		return strcmp(path, config.unix_socket_redis) == 0;
	return config.redis_only && (net_local_port(fd) == address_own_port() || own_port_needs_tls(fd));
}

const Protocol *
own_port_protocol(const Protocol *const *protocols, int fd)
{
	uint16_t port = 0;

	for (int i = 0; protocols[i] != NULL; i++) {
		uint16_t own = protocols[i]->setting != 0 ? config_own_port(place_of(protocols[i]->setting)) : 0;

		if (protocols[i]->setting == PROTOCOLS_REDIS && is_for_redis(fd))
			return protocols[i];
		if (own == 0)
			continue;
		if (port == 0)
			port = net_local_port(fd);
		if (port == own)
			return protocols[i];
	}
	return NULL;
}

void
op_address_for(const Client *c, const ReplPeer *node, char out[MEMBERSHIP_ADDRESS_MAX + 1])
{
	char common[MEMBERSHIP_ADDRESS_MAX + 1] = "", peers[MEMBERSHIP_ADDRESS_MAX + 1];
	int64_t closed = node != NULL ? node->closed : ~config.protocols;
	int64_t setting = c->arrival.shared_port ? c->protocol->shares_port_of : c->protocol->setting;
	uint16_t own = 0;

	if (node != NULL)
		memcpy(common, node->client_address, sizeof common);
	else if (address_of_self(peers, common) != ST_OK)
		common[0] = '\0';
	closed &= setting;
	if (c->arrival.own_port || closed != 0)
		own = node != NULL ? node->own_port[place_of(setting)] : config_own_port(place_of(setting));
	/* The node speaks this protocol at no port. */
	if (own == 0 && closed != 0)
		common[0] = '\0';
	if (own == 0 || !address_at_port(common, own, out))
		memcpy(out, common, sizeof common);
}

void
op_leader_address(const Client *c, char out[MEMBERSHIP_ADDRESS_MAX + 1])
{
	const ReplPeer *leader = NULL;
	ReplView v;

	replstate_view(&v);
	if (v.leader != 0 && v.leader != v.self)
		leader = replview_peer(&v, v.leader);
	if (leader != NULL)
		op_address_for(c, leader, out);
	else
		memset(out, 0, MEMBERSHIP_ADDRESS_MAX + 1);
}
