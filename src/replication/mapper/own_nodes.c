/*
 * own_nodes.c - where clients reach this shard's nodes, from what its members say of themselves.
 *
 * Clients find a shard by its addresses in the shard map. Members come, go and move, so the shard keeps reporting its
 * present addresses for that map.
 *
 * An operator may have put host names into the map, or addresses that only clients use. So an entry of the map is kept
 * if it resolves to a member's address. If a member knows no address that others could use, such as only loopback, the
 * map's whole list is kept.
 *
 * The mapper process runs this, and so do backends that set up or check a shard.
 */
#include <stdio.h>

#include "mapper_internal.h"

#include "port/net.h"
#include "replication/address.h"
#include "shard/names.h"

/* The most addresses of one host name that are compared. */
#define RESOLVED_MAX 8

static bool
is_loopback(const char *host)
{
	return strncmp(host, "127.", 4) == 0 || strcmp(host, "::1") == 0 || strcmp(host, "localhost") == 0;
}

static bool
split(Slice address, char host[MEMBERSHIP_ADDRESS_MAX + 1], uint16_t *port)
{
	char text[MEMBERSHIP_ADDRESS_MAX + 1];

	if (address.len > MEMBERSHIP_ADDRESS_MAX)
		return false;
	memcpy(text, address.data, address.len);
	text[address.len] = '\0';
	return address_split(text, 0, host, port) == ST_OK;
}

/* Do two addresses mean the same node? Only names have to be looked up. */
static bool
is_same(Slice a, Slice b)
{
	char host[2][MEMBERSHIP_ADDRESS_MAX + 1];
	NetAddress to[2][RESOLVED_MAX];
	uint16_t port[2];
	int n[2];
	bool named[2];

	if (slice_eq(a, b))
		return true;
	if (!split(a, host[0], &port[0]) || !split(b, host[1], &port[1]) || port[0] != port[1])
		return false;
	for (int i = 0; i < 2; i++)
		if (net_resolve(host[i], port[i], to[i], RESOLVED_MAX, &n[i], &named[i]) != ST_OK)
			return false;
	for (int i = 0; (named[0] || named[1]) && i < n[0]; i++)
		for (int j = 0; j < n[1]; j++)
			if (to[0][i].len == to[1][j].len && memcmp(to[0][i].bytes, to[1][j].bytes, to[0][i].len) == 0)
				return true;
	return false;
}

/* Returns the entry of the list `known` that means the same node as `address`, or `address` itself if there is none. */
static Slice
known_as(Slice known, Slice address)
{
	Slice one;

	for (Slice rest = known; shard_next_address(&rest, &one);)
		if (slice_eq(one, address))
			return one;
	for (Slice rest = known; shard_next_address(&rest, &one);)
		if (is_same(one, address))
			return one;
	return address;
}

static bool
has_others(Slice known)
{
	char host[MEMBERSHIP_ADDRESS_MAX + 1];
	uint16_t port;
	Slice one;

	while (shard_next_address(&known, &one))
		if (split(one, host, &port) && !is_loopback(host))
			return true;
	return false;
}

/*
 * Could clients use this address? A loopback address is of no use if `others` is true, which says that the map has real
 * ones.
 */
static bool
is_usable(const char *address, bool others)
{
	char host[MEMBERSHIP_ADDRESS_MAX + 1];
	uint16_t port;

	return address_split(address, 0, host, &port) == ST_OK && port != 0 && !(others && is_loopback(host));
}

static Status
append(Buf *out, Slice address)
{
	if (out->len > 0)
		KV_TRY(buf_append(out, ",", 1));
	return buf_append_slice(out, address);
}

static Status
own_address(char out[MEMBERSHIP_ADDRESS_MAX + 1])
{
	char peers[MEMBERSHIP_ADDRESS_MAX + 1];

	if (!address_has_tcp())
		return status_fail(ST_BAD_SETTING, "other shards cannot reach this server: set listen_addresses");
	return address_of_self(peers, out);
}

bool
own_nodes_are_among(Slice addresses)
{
	char self[MEMBERSHIP_ADDRESS_MAX + 1];
	bool has_address = own_address(self) == ST_OK;
	ReplView v;
	Slice one;

	replstate_view(&v);
	while (shard_next_address(&addresses, &one)) {
		if (has_address && is_same(one, slice_str(self)))
			return true;
		for (int i = 0; i < v.n; i++)
			if (v.peer[i].id != v.self && is_same(one, slice_str(v.peer[i].client_address)))
				return true;
	}
	return false;
}

Status
own_nodes(Slice known, Buf *out)
{
	char self[MEMBERSHIP_ADDRESS_MAX + 1];
	bool others = has_others(known);
	ReplView v;

	buf_clear(out);
	KV_TRY(own_address(self));
	replstate_view(&v);
	if (!is_usable(self, others))
		return buf_append_slice(out, known);
	/* This node leads, so it comes first. */
	KV_TRY(append(out, known_as(known, slice_str(self))));
	for (int i = 0; i < v.n; i++) {
		if (v.peer[i].id == v.self || v.peer[i].standby)
			continue;
		if (!is_usable(v.peer[i].client_address, others)) {
			buf_clear(out);
			return buf_append_slice(out, known);
		}
		KV_TRY(append(out, known_as(known, slice_str(v.peer[i].client_address))));
	}
	return ST_OK;
}

uint8_t
own_nodes_down(Slice addresses)
{
	uint8_t down = 0;
	ReplView v;
	Slice one;

	replstate_view(&v);
	for (unsigned node_index = 0; node_index <= COORDINATOR_DOWN_BITS && shard_next_address(&addresses, &one);
		 node_index++)
		for (int i = 0; node_index > 0 && i < v.n; i++)
			if (replview_is_down(&v, &v.peer[i]) && is_same(one, slice_str(v.peer[i].client_address)))
				down |= (uint8_t) (1U << (node_index - 1));
	return down;
}
