/*
 * resp_cmd_cluster.c - CLUSTER: clients of Redis Cluster learn which node has which slots.
 *
 * Such clients hash each key to a *slot*, and send it straight to the master of that slot. So this file presents kvd's
 * shard map in Redis' form, with each shard as a master and its replicas. A node knows the leader only of its own
 * shard. Of the others, the map has the addresses and which nodes are down, so their first node is called the master.
 * That does no harm, since followers forward what needs the leader. A node's id is a hash of its address, so that all
 * nodes report the same one.
 *
 * With redis_clients = plain, all shards are one server. The coordinator shard then stands for all of them, with all
 * slots, so that such a client sends a command like DBSIZE only once.
 *
 * A server without shards, or with shards by key ranges, has no slots. It answers that cluster support is disabled.
 */
#include <stdio.h>

#include "backend/shards.h"
#include "common/crc32c.h"
#include "common/integer.h"
#include "common/slice_take.h"
#include "ipc/nodestate.h"
#include "replication/address.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_kind.h"
#include "resp_endpoints.h"
#include "shard/coordinator.h"

/* A node's id consists of this many groups of 8 hexadecimal digits. */
#define ID_PARTS 5
#define ID_SIZE (8 * ID_PARTS + 1)
/* The most nodes of one shard that are reported. Further addresses are left out. */
#define NODES_MAX 64

typedef struct ClusterNode {
	char host[MEMBERSHIP_ADDRESS_MAX + 1];
	char id[ID_SIZE];
	uint16_t port;
	bool self, down;
} ClusterNode;

/* The nodes of one shard, with the master first. */
typedef struct ClusterNodes {
	int n;
	ClusterNode node[NODES_MAX];
} ClusterNodes;

bool
resp_has_slots(void)
{
	return shards_self() != 0 && shards_map()->placement == PLACEMENT_HASHED;
}

static void
make_id(Slice address, char id[ID_SIZE])
{
	uint32_t crc = 0;

	for (int i = 0; i < ID_PARTS; i++) {
		crc = crc32c(crc, address.data, address.len);
		snprintf(id + 8 * i, 9, "%08x", crc);
	}
}

/* Makes a node from an address. Returns false if the address is too long or malformed. */
static bool
take_node(Slice address, ClusterNode *out)
{
	char text[MEMBERSHIP_ADDRESS_MAX + 1];

	*out = (ClusterNode){ 0 };
	if (address.len > MEMBERSHIP_ADDRESS_MAX)
		return false;
	memcpy(text, address.data, address.len);
	text[address.len] = '\0';
	make_id(address, out->id);
	return address_split(text, 0, out->host, &out->port) == ST_OK;
}

/*
 * Returns the index of the node with this address, or else of the only one with its port, because the map may have a
 * host name where the node has a number. Returns -1 if there is none.
 */
static int
find_node_index(const ClusterNodes *c, const RespEndpoint *p)
{
	int found = -1, same = 0;

	for (int i = 0; i < c->n && p->port != 0; i++) {
		if (c->node[i].port != p->port)
			continue;
		if (strcmp(c->node[i].host, p->host) == 0)
			return i;
		found = i;
		same++;
	}
	return same == 1 ? found : -1;
}

/*
 * Adds a standby to the nodes, and returns its index, or -1 if that fails. The map lists a standby only if it was a
 * voter a moment ago.
 */
static int
add_standby(ClusterNodes *c, const char *address)
{
	if (c->n == NODES_MAX || !take_node(slice_str(address), &c->node[c->n]))
		return -1;
	for (int i = 0; i < c->n; i++)
		if (strcmp(c->node[i].id, c->node[c->n].id) == 0)
			return i;
	return c->n++;
}

static void
own_nodes(const RespClient *k, ClusterNodes *out)
{
	RespEndpoints p;
	RespEndpoint me = { 0 };
	char address[MEMBERSHIP_ADDRESS_MAX + 1];
	int self, leader;

	resp_endpoints(&k->client, &p);
	op_address_for(&k->client, NULL, address);
	if (address_split(address, 0, me.host, &me.port) != ST_OK)
		me.port = 0;
	if (nodestate()->is_standby)
		self = add_standby(out, address);
	else
		self = out->n == 1 ? 0 : find_node_index(out, &me);
	leader = p.leads ? self : find_node_index(out, &p.leader);
	for (int i = 0; i < p.others; i++) {
		int at = find_node_index(out, &p.other[i]);

		/* A leader knows better than the shard map which nodes are up. A follower may not. */
		if (at >= 0 && (p.leads || !p.other[i].up))
			out->node[at].down = !p.other[i].up;
	}
	if (self >= 0) {
		out->node[self].self = true;
		out->node[self].down = false;
	}
	if (leader > 0) {
		ClusterNode first = out->node[leader];

		out->node[leader] = out->node[0];
		out->node[0] = first;
	}
}

/* The map names a shard's leader first. Until it has the next leader, any node that runs can stand for the master. */
static void
put_running_node_first(ClusterNodes *c)
{
	for (int i = 1; i < c->n && c->node[0].down; i++) {
		ClusterNode first = c->node[0];

		c->node[0] = c->node[i];
		c->node[i] = first;
	}
}

static void
nodes_of(const RespClient *k, const ShardInfo *s, ClusterNodes *out)
{
	Slice rest = s->addresses;

	out->n = 0;
	for (unsigned node_index = 0; rest.len > 0 && out->n < NODES_MAX; node_index++)
		if (take_node(slice_take_until(&rest, ','), &out->node[out->n]))
			out->node[out->n++].down = shards_node_is_down(s, node_index);
	if (s->id == shards_self())
		own_nodes(k, out);
	else
		put_running_node_first(out);
}

/* ---- slots */

/* Returns the ranges of slots as clients are to see them. */
static const ShardRange *
shown_ranges(size_t *n)
{
	static ShardRange all;

	if (resp_shards_are_cluster())
		return shard_map_ranges(shards_map(), n);
	all = (ShardRange){ .shard = coordinator_id(shards_map()) };
	*n = 1;
	return &all;
}

/* Returns the shards that clients are to see as masters. The coordinator is the first in the map. */
static const ShardInfo *
shown_shards(size_t *n)
{
	const ShardInfo *s = shard_map_shards(shards_map(), n);

	if (!resp_shards_are_cluster())
		*n = 1;
	return s;
}

/* Returns the shard whose master stands for this node's shard. */
static uint16_t
shown_self(void)
{
	return resp_shards_are_cluster() ? shards_self() : coordinator_id(shards_map());
}

/* Finds the slots [*first, *end) of one of shown_ranges(). Returns false if it has none. */
static bool
slots_of(size_t range, unsigned *first, unsigned *end)
{
	size_t n;
	const ShardRange *r = shown_ranges(&n);
	unsigned at[2] = { 0, SHARD_SLOTS };

	for (size_t i = 0; i < 2 && range + i < n; i++)
		if (r[range + i].start.len >= SHARD_SORT_KEY_PREFIX)
			at[i] = (unsigned) r[range + i].start.data[0] << 8 | r[range + i].start.data[1];
	*first = at[0];
	*end = at[1];
	return *first < *end;
}

static int
count_ranges(uint16_t shard)
{
	size_t n;
	const ShardRange *r = shown_ranges(&n);
	unsigned first, end;
	int count = 0;

	for (size_t i = 0; i < n; i++)
		count += (shard == 0 || r[i].shard == shard) && slots_of(i, &first, &end);
	return count;
}

/* ---- answers */

/*
 * Returns true if keys are divided by slots. A client may go to a shard by the answer, so the map is refreshed, unless
 * a read is open, as in MULTI. Earlier pointers into the map are invalid afterwards.
 */
static bool
has_slots(RespClient *k)
{
	if (!k->client.read.is_open)
		shards_look();
	return resp_has_slots();
}

static Status
refuse_cluster_command(RespClient *k)
{
	return resp_error(k, "ERR This instance has cluster support disabled");
}

static Status
put_slots_node(RespClient *k, const ClusterNode *n)
{
	KV_TRY(resp_array(k, 4));
	KV_TRY(resp_text(k, n->host));
	KV_TRY(resp_int(k, n->port));
	KV_TRY(resp_text(k, n->id));
	return resp_array(k, 0);
}

/* Removes the replicas that are down, because CLUSTER SLOTS has no way to mark them. */
static void
drop_dead_replicas(ClusterNodes *nodes)
{
	int kept = 0;

	for (int i = 0; i < nodes->n; i++)
		if (i == 0 || !nodes->node[i].down)
			nodes->node[kept++] = nodes->node[i];
	nodes->n = kept;
}

static Status
cmd_cluster_slots(RespClient *k, const RespRequest *r)
{
	const ShardMap *m = shards_map();
	static ClusterNodes nodes; /* This struct is large. */
	size_t n;
	const ShardRange *range;
	unsigned first, end;

	(void) r;
	if (!has_slots(k))
		return refuse_cluster_command(k);
	range = shown_ranges(&n);
	KV_TRY(resp_array(k, (size_t) count_ranges(0)));
	for (size_t i = 0; i < n; i++) {
		if (!slots_of(i, &first, &end))
			continue;
		nodes_of(k, shard_map_shard(m, range[i].shard), &nodes);
		drop_dead_replicas(&nodes);
		KV_TRY(resp_array(k, 2 + (size_t) nodes.n));
		KV_TRY(resp_int(k, first));
		KV_TRY(resp_int(k, end - 1));
		for (int j = 0; j < nodes.n; j++)
			KV_TRY(put_slots_node(k, &nodes.node[j]));
	}
	return ST_OK;
}

static Status
put_shards_node(RespClient *k, const ClusterNode *n, bool master)
{
	KV_TRY(resp_map(k, 7));
	KV_TRY(resp_text(k, "id"));
	KV_TRY(resp_text(k, n->id));
	KV_TRY(resp_text(k, "port"));
	KV_TRY(resp_int(k, n->port));
	KV_TRY(resp_text(k, "ip"));
	KV_TRY(resp_text(k, n->host));
	KV_TRY(resp_text(k, "endpoint"));
	KV_TRY(resp_text(k, n->host));
	KV_TRY(resp_text(k, "role"));
	KV_TRY(resp_text(k, master ? "master" : "replica"));
	KV_TRY(resp_text(k, "replication-offset"));
	/* Clients need this field. For other nodes the offset is not known, and is reported as 0. */
	KV_TRY(resp_int(k, n->self ? (int64_t) kvstore_applied() : 0));
	KV_TRY(resp_text(k, "health"));
	return resp_text(k, n->down ? "fail" : "online");
}

static Status
put_shard_slots(RespClient *k, uint16_t shard)
{
	size_t n;
	const ShardRange *r = shown_ranges(&n);
	unsigned first, end;

	KV_TRY(resp_text(k, "slots"));
	KV_TRY(resp_array(k, 2 * (size_t) count_ranges(shard)));
	for (size_t i = 0; i < n; i++) {
		if (r[i].shard != shard || !slots_of(i, &first, &end))
			continue;
		KV_TRY(resp_int(k, first));
		KV_TRY(resp_int(k, end - 1));
	}
	return ST_OK;
}

static Status
cmd_cluster_shards(RespClient *k, const RespRequest *r)
{
	static ClusterNodes nodes;
	size_t n;
	const ShardInfo *s;

	(void) r;
	if (!has_slots(k))
		return refuse_cluster_command(k);
	s = shown_shards(&n);
	KV_TRY(resp_array(k, n));
	for (size_t i = 0; i < n; i++) {
		nodes_of(k, &s[i], &nodes);
		KV_TRY(resp_map(k, 2));
		KV_TRY(put_shard_slots(k, s[i].id));
		KV_TRY(resp_text(k, "nodes"));
		KV_TRY(resp_array(k, (size_t) nodes.n));
		for (int j = 0; j < nodes.n; j++)
			KV_TRY(put_shards_node(k, &nodes.node[j], j == 0));
	}
	return ST_OK;
}

/* Appends one line of CLUSTER NODES. kvd has no cluster bus, so its port is reported as 0. */
static Status
put_line(Buf *b, const ClusterNodes *nodes, int i, uint16_t shard)
{
	const ClusterNode *n = &nodes->node[i];
	size_t ranges;
	const ShardRange *r = shown_ranges(&ranges);
	unsigned first, end;

	KV_TRY(buf_printf(b, "%s %s:%u@0 %s%s%s %s 0 0 %llu %s", n->id, n->host, n->port,
					  n->self ? "myself," : "", i == 0 ? "master" : "slave", n->down ? ",fail" : "",
					  i == 0 ? "-" : nodes->node[0].id, (unsigned long long) shards_map()->version,
					  n->down ? "disconnected" : "connected"));
	for (size_t j = 0; j < ranges && i == 0; j++) {
		if (r[j].shard != shard || !slots_of(j, &first, &end))
			continue;
		KV_TRY(first + 1 < end ? buf_printf(b, " %u-%u", first, end - 1) : buf_printf(b, " %u", first));
	}
	return buf_append(b, "\n", 1);
}

/*
 * Adds this node as a replica to the nodes of the master that stands for its shard. Libraries look for the line with
 * "myself" in CLUSTER NODES.
 */
static void
add_self(const RespClient *k, ClusterNodes *to)
{
	static ClusterNodes own;
	const ShardInfo *self = shard_map_shard(shards_map(), shards_self());

	if (self == NULL || self->id == shown_self())
		return;
	nodes_of(k, self, &own);
	for (int i = 0; i < own.n && to->n < NODES_MAX; i++)
		if (own.node[i].self)
			to->node[to->n++] = own.node[i];
}

static Status
cmd_cluster_nodes(RespClient *k, const RespRequest *r)
{
	static ClusterNodes nodes;
	size_t n;
	const ShardInfo *s;
	Buf text = { 0 };
	Status st = ST_OK;

	(void) r;
	if (!has_slots(k))
		return refuse_cluster_command(k);
	s = shown_shards(&n);
	for (size_t i = 0; i < n; i++) {
		nodes_of(k, &s[i], &nodes);
		add_self(k, &nodes);
		for (int j = 0; j < nodes.n && st == ST_OK; j++)
			st = put_line(&text, &nodes, j, s[i].id);
	}
	if (st == ST_OK)
		st = resp_verbatim(k, slice_buf(&text));
	buf_free(&text);
	return st;
}

static unsigned
own_slots(void)
{
	size_t n;
	const ShardRange *r = shown_ranges(&n);
	unsigned first, end, slots = 0;

	for (size_t i = 0; i < n; i++)
		if (r[i].shard == shown_self() && slots_of(i, &first, &end))
			slots += end - first;
	return slots;
}

/* Runs CLUSTER INFO. A node can tell only for its own shard whether that has a leader. */
static Status
cmd_cluster_info(RespClient *k, const RespRequest *r)
{
	static ClusterNodes nodes;
	size_t shards, known = 0;
	const ShardInfo *s;
	unsigned failed;
	RespEndpoints endpoints;
	char text[512];
	int len;

	(void) r;
	if (!has_slots(k))
		return refuse_cluster_command(k);
	s = shown_shards(&shards);
	for (size_t i = 0; i < shards; i++) {
		nodes_of(k, &s[i], &nodes);
		known += (size_t) nodes.n;
	}
	resp_endpoints(&k->client, &endpoints);
	failed = (endpoints.leads || endpoints.leader.port != 0) && shards_check_directory() == ST_OK
				 ? 0
				 : own_slots();
	len = snprintf(
		text, sizeof text,
		"cluster_enabled:1\r\ncluster_state:%s\r\ncluster_slots_assigned:%d\r\ncluster_slots_ok:%u\r\n"
		"cluster_slots_pfail:0\r\ncluster_slots_fail:%u\r\ncluster_known_nodes:%zu\r\n"
		"cluster_size:%zu\r\ncluster_current_epoch:%llu\r\ncluster_my_epoch:%llu\r\n",
		failed > 0 ? "fail" : "ok", SHARD_SLOTS, SHARD_SLOTS - failed, failed, known, shards,
		(unsigned long long) shards_map()->version, (unsigned long long) shards_map()->version);
	return resp_verbatim(k, slice_of(text, (size_t) len));
}

static Status
cmd_cluster_myshardid(RespClient *k, const RespRequest *r)
{
	char number[16], id[ID_SIZE];

	(void) r;
	if (!has_slots(k))
		return refuse_cluster_command(k);
	snprintf(number, sizeof number, "%u", (unsigned) shown_self());
	make_id(slice_str(number), id);
	return resp_text(k, id);
}

static Status
cmd_cluster_myid(RespClient *k, const RespRequest *r)
{
	static ClusterNodes nodes;
	const ShardInfo *self;

	(void) r;
	if (!has_slots(k))
		return refuse_cluster_command(k);
	self = shard_map_shard(shards_map(), shards_self());
	if (self == NULL)
		return resp_error(k, "ERR this node's shard was removed: its nodes can be stopped");
	nodes_of(k, self, &nodes);
	for (int i = 0; i < nodes.n; i++)
		if (nodes.node[i].self)
			return resp_text(k, nodes.node[i].id);
	return resp_error(k, "ERR this node's advertise_address is not in the map of shards");
}

static Status
cmd_cluster_keyslot(RespClient *k, const RespRequest *r)
{
	return has_slots(k) ? resp_int(k, shard_slot(r->arg[2])) : refuse_cluster_command(k);
}

static Status
count_slot(RespClient *k, uint16_t slot, uint64_t *count)
{
	KeyRange range = {
		.unbounded = true, .own = true, .some_slots = true, .first_slot = slot, .last_slot = slot
	};
	ScanEnd end = SCAN_PAUSED;
	Buf from = { 0 };
	Status st = resp_begin_read(k);

	*count = 0;
	while (st == ST_OK && end != SCAN_DONE) {
		uint64_t n = 0;

		st = op_count(&k->client, &range, UINT32_MAX, &n, &end);
		*count += n;
		if (st == ST_OK && end != SCAN_DONE)
			st = buf_set(&from, slice_buf(&k->client.key));
		range.from = slice_buf(&from);
		range.after_from = true;
		op_renew_read(&k->client);
	}
	buf_free(&from);
	return st;
}

static uint16_t
owner_of_slot(int64_t slot)
{
	const uint8_t sort_key[SHARD_SORT_KEY_PREFIX] = { (uint8_t) (slot >> 8), (uint8_t) slot };

	return shards_owner_of_sort_key(slice_of(sort_key, sizeof sort_key), 0)->id;
}

uint16_t
resp_shard_of_named_slot(const RespClient *k, const RespRequest *r)
{
	int64_t slot;

	if ((r->command->flags & RESP_NAMES_SLOT) == 0 || !resp_has_slots() || !resp_is_plain(k) ||
		!integer_parse(r->arg[2], &slot) || slot < 0 || slot >= SHARD_SLOTS)
		return 0;
	return owner_of_slot(slot);
}

/* Runs CLUSTER COUNTKEYSINSLOT. In a Redis Cluster, the count is 0 for a slot of another master. */
static Status
cmd_cluster_countkeysinslot(RespClient *k, const RespRequest *r)
{
	uint64_t count;
	int64_t slot;
	Status st;

	if (!has_slots(k))
		return refuse_cluster_command(k);
	if (!integer_parse(r->arg[2], &slot) || slot < 0 || slot >= SHARD_SLOTS)
		return resp_error(k, "ERR Invalid slot");
	if (resp_is_for_plain(k) && owner_of_slot(slot) != shards_self())
		return resp_error(
			k, "TRYAGAIN another shard has this slot: send the command outside of MULTI and scripts");
	st = count_slot(k, (uint16_t) slot, &count);
	return st == ST_OK ? resp_int(k, (int64_t) count) : resp_refuse(k, st);
}

static Status
set_readonly(RespClient *k, bool readonly)
{
	if (!k->in_script)
		k->readonly = readonly;
	return resp_ok(k);
}

static Status
cmd_readonly(RespClient *k, const RespRequest *r)
{
	(void) r;
	return set_readonly(k, true);
}

static Status
cmd_readwrite(RespClient *k, const RespRequest *r)
{
	(void) r;
	return set_readonly(k, false);
}

/* Answers ASKING, which has nothing to do, because slots move at once. */
static Status
cmd_cluster_mode(RespClient *k, const RespRequest *r)
{
	(void) r;
	return has_slots(k) ? resp_ok(k) : refuse_cluster_command(k);
}

const RespCommand resp_cluster_commands[] = {
	{ "asking", cmd_cluster_mode, 1, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_PURE | RESP_FAST, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_CLUSTER, "cluster", "", "Does nothing: slots move at once." },
	{ "cluster", cmd_cluster_mode, -2, RESP_ALONE | RESP_PARENT, ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER,
	  "cluster", "", "Commands about slots, where there are several shards." },
	{ "cluster|countkeysinslot", cmd_cluster_countkeysinslot, 3, RESP_READ | RESP_NAMES_SLOT, ACCESS_KEYS,
	  RESP_NO_KEYS, PROTO_COUNT, "cluster", "slot", "Returns how many keys have a slot." },
	{ "cluster|info", cmd_cluster_info, 2, RESP_ALONE | RESP_IN_SCRIPT, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_CLUSTER, "cluster", "", "Returns how many nodes and shards there are." },
	{ "cluster|keyslot", cmd_cluster_keyslot, 3, RESP_ALONE | RESP_IN_SCRIPT, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_CLUSTER, "cluster", "key", "Returns the slot of a key." },
	{ "cluster|myid", cmd_cluster_myid, 2, RESP_ALONE | RESP_IN_SCRIPT, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_CLUSTER, "cluster", "", "Returns the id of this node." },
	{ "cluster|myshardid", cmd_cluster_myshardid, 2, RESP_ALONE | RESP_IN_SCRIPT, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_CLUSTER, "cluster", "", "Returns the id of this node's shard." },
	{ "cluster|nodes", cmd_cluster_nodes, 2, RESP_ALONE | RESP_IN_SCRIPT | RESP_BEFORE_LOGIN, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_CLUSTER, "cluster", "", "Returns the nodes and their slots as lines of text." },
	{ "cluster|shards", cmd_cluster_shards, 2, RESP_ALONE | RESP_IN_SCRIPT | RESP_BEFORE_LOGIN, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_CLUSTER, "cluster", "", "Returns the shards, their slots and nodes." },
	{ "cluster|slots", cmd_cluster_slots, 2, RESP_ALONE | RESP_IN_SCRIPT | RESP_BEFORE_LOGIN, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_CLUSTER, "cluster", "", "Returns which nodes have which slots." },
	{ "readonly", cmd_readonly, 1, RESP_ALONE | RESP_IN_SCRIPT | RESP_OF_CONNECTION | RESP_FAST, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_CLUSTER, "cluster", "",
	  "Allows stale reads, if the setting stale_reads is readonly." },
	{ "readwrite", cmd_readwrite, 1, RESP_ALONE | RESP_IN_SCRIPT | RESP_OF_CONNECTION | RESP_FAST,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER, "cluster", "", "Undoes READONLY." },
	{ 0 },
};
