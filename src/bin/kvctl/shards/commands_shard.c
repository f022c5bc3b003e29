/*
 * commands_shard.c - kvctl shard: prints each shard with its nodes, leader, key ranges and size.
 *
 * The *shard map*, which comes from the server that kvctl is connected to, has each shard's ranges and addresses. It
 * does not say which nodes are up, who leads, or how much data there is. So kvctl asks the nodes themselves, one after
 * the other, and waits a second for each. Where keys are placed by hash, the ranges are of hash *slots*.
 */
#include "common/checklist.h"
#include "common/shard_map.h"
#include "kv_raw.h"
#include "kvctl.h"

#define NODE_TIMEOUT_MS 1000
/* The most bytes that are shown of a key that bounds a range. */
#define BOUND_SHOWN 32
/* The most ranges of slots that are listed for a shard. The others are only counted. */
#define RANGES_SHOWN 4

typedef struct Shard {
	const kv_shard *listed;
	int up, nodes;
	/* How many of the nodes that are up do not serve as this shard, or not yet. */
	int others;
	/* The leader's HOST:PORT. It is empty if no leader is known. */
	char leader[SHARD_ADDRESSES_MAX];
	bool sized;
	kv_size size;
} Shard;

/* Returns the first slot of the range with this index, or SHARD_SLOTS for the index after the last range. */
static unsigned
slot_of(const kv_shard_map *m, size_t range)
{
	if (range == m->range_count)
		return SHARD_SLOTS;
	if (m->ranges[range].start.len < SHARD_SORT_KEY_PREFIX)
		return 0;
	return (unsigned) ((const uint8_t *) m->ranges[range].start.data)[0] << 8 |
		   ((const uint8_t *) m->ranges[range].start.data)[1];
}

/* Describes the slots of the shard `id`, such as "0-5460 and 3 more", and sets *slots to their number. */
static void
slots_text(const kv_shard_map *m, int id, uint64_t *slots, char *out, size_t size)
{
	size_t len = 0;
	int ranges = 0;

	*slots = 0;
	out[0] = '\0';
	for (size_t i = 0; i < m->range_count; i++) {
		unsigned first = slot_of(m, i), end = slot_of(m, i + 1);

		if (m->ranges[i].shard != id || end == first)
			continue;
		*slots += end - first;
		if (++ranges <= RANGES_SHOWN)
			len += (size_t) snprintf(out + len, size - len, "%s%u-%u", len > 0 ? " " : "", first, end - 1);
	}
	if (ranges > RANGES_SHOWN)
		snprintf(out + len, size - len, " and %d more", ranges - RANGES_SHOWN);
}

/* Writes a range's bound in quotes, shortened if it is long, and with its database unless that is 0. */
static void
bound_text(kv_bytes key, char *out, size_t size)
{
	int database = bound_database(slice_kv(key));
	Buf text = { 0 };

	if (escape_text(&text, bound_key(slice_kv(key))) != ST_OK)
		buf_clear(&text);
	snprintf(out, size, "\"%.*s%s\"", text.len > BOUND_SHOWN ? BOUND_SHOWN : (int) text.len,
			 (const char *) text.data, text.len > BOUND_SHOWN ? "..." : "");
	if (database != 0)
		snprintf(out + strlen(out), size - strlen(out), " in database %d", database);
	buf_free(&text);
}

/* Describes the ranges of the shard `id` where keys are ordered, such as: up to "m", or: "m" to "t" and 2 more. */
static void
keys_text(const kv_shard_map *m, int id, char *out, size_t size)
{
	char first[BOUND_SHOWN + 24], end[BOUND_SHOWN + 24];
	int ranges = 0;

	out[0] = '\0';
	for (size_t i = 0; i < m->range_count; i++) {
		size_t next = i + 1;

		if (m->ranges[i].shard != id)
			continue;
		while (next < m->range_count && m->ranges[next].shard == id)
			next++;
		if (++ranges == 1) {
			bound_text(m->ranges[i].start, first, sizeof first);
			if (next < m->range_count)
				bound_text(m->ranges[next].start, end, sizeof end);
			if (next == m->range_count)
				snprintf(out, size, i == 0 ? "all keys" : "from %s", first);
			else if (i == 0)
				snprintf(out, size, "up to %s", end);
			else
				snprintf(out, size, "%s to %s", first, end);
		}
		i = next - 1;
	}
	if (ranges > 1)
		snprintf(out + strlen(out), size - strlen(out), " and %d more", ranges - 1);
}

/* Connects to HOST:PORT within a second, with the login and TLS settings of `like`. Returns NULL if that fails. */
static kv_client *
open_node(kv_client *like, const char *address, size_t len)
{
	char one[SHARD_ADDRESSES_MAX];
	kv_client *c;

	snprintf(one, sizeof one, "%.*s", (int) len, address);
	if (kv_raw_open(&c, like, one) != KV_OK)
		return NULL;
	kv_set_timeout(c, NODE_TIMEOUT_MS);
	kv_set_retry(c, 0);
	if (kv_reconnect(c) == KV_OK)
		return c;
	kv_close(c);
	return NULL;
}

bool
shard_ask_nodes(kv_client *like, const char *addresses, NodeAsk ask, void *arg)
{
	for (const char *p = addresses; *p != '\0' && !ctl_interrupted;) {
		size_t len = strcspn(p, ",");
		kv_client *c = open_node(like, p, len);
		bool done = ask(c, (kv_bytes){ p, len }, arg);

		if (c != NULL)
			kv_close(c);
		if (done)
			return true;
		p += len + (p[len] == ',');
	}
	return false;
}

bool
shard_node_is_other(kv_client *node, const kv_shard *listed)
{
	kv_shard_map own = { 0 };
	bool is_other = kv_raw_shards(node, &own) == KV_OK && own.self != listed->id;

	for (size_t i = 0; i < own.shard_count; i++)
		is_other |= own.shards[i].id == own.self && strcmp(own.shards[i].name, listed->name) != 0;
	kv_shards_free(&own);
	return is_other;
}

/* A NodeAsk that counts the node in a Shard, and records its address if it is the leader. */
static bool
look_at_node(kv_client *node, kv_bytes address, void *arg)
{
	Shard *s = arg;
	kv_info info;

	s->nodes++;
	if (node == NULL)
		return false;
	s->up++;
	if (shard_node_is_other(node, s->listed)) {
		s->others++;
		return false;
	}
	kv_get_info(node, &info);
	if (info.role == KV_ROLE_LEADER)
		snprintf(s->leader, sizeof s->leader, "%.*s", (int) address.len, (const char *) address.data);
	return false;
}

/*
 * Asks for a shard's size, and returns false if it gives none. If the shard refuses to serve, its reason is printed,
 * because its nodes appear as up.
 */
static bool
ask_size(Ctl *ctl, kv_client *client, int shard, kv_size *size)
{
	int code = kv_shard_size(client, shard, 0, size);

	if (code == KV_OK)
		code = kv_raw_count_few(client, &(kv_range){ 0 }, NULL, shard, &size->keys);
	if (code == KV_STARTING)
		ctl_warn(ctl, kv_error());
	return code == KV_OK;
}

static Cell
sized(const Shard *s, uint64_t value)
{
	return s->sized ? CELL_OF_U64(value) : (Cell){ .kind = CELL_NONE };
}

static void
show(Ctl *ctl, kv_client *client, const kv_shard_map *m)
{
	static const char *const columns[] = { "shard", "nodes",  "up",   "leader",
										   "slots", "ranges", "keys", "bytes" };

	output_begin(&ctl->out, (int) (sizeof columns / sizeof *columns), columns);
	for (size_t i = 0; i < m->shard_count; i++) {
		char ranges[160];
		uint64_t slots = 0;
		Shard s;

		s = (Shard){ .listed = &m->shards[i] };
		(void) shard_ask_nodes(client, m->shards[i].addresses, look_at_node, &s);
		/* If only some nodes are not this shard, they are followers that have not applied its founding yet. */
		if (s.others > 0 && s.others == s.up) {
			snprintf(ranges, sizeof ranges, "shard %s " CHECKLIST_REPLACED, s.listed->name);
			ctl_warn(ctl, address_aimed(ctl, ranges));
			s.up = 0;
		}
		s.sized = s.leader[0] != '\0' && ask_size(ctl, client, m->shards[i].id, &s.size);
		if (m->hashed)
			slots_text(m, m->shards[i].id, &slots, ranges, sizeof ranges);
		else
			keys_text(m, m->shards[i].id, ranges, sizeof ranges);
		output_row(&ctl->out,
				   (Cell[]){ CELL_OF_STR(m->shards[i].name), CELL_OF_U64((uint64_t) s.nodes),
							 CELL_OF_U64((uint64_t) s.up), CELL_OF_STR(s.leader),
							 m->hashed ? CELL_OF_U64(slots) : (Cell){ .kind = CELL_NONE },
							 CELL_OF_STR(ranges), sized(&s, s.size.keys), sized(&s, s.size.bytes) });
	}
	output_end(&ctl->out, false);
	if (output_is_table(&ctl->out))
		fprintf(ctl->out.file,
				"bytes, and keys above %d, are estimates, and bytes include old versions. Both count only "
				"database 0\n",
				KV_RAW_FEW);
}

int
show_shards(Ctl *ctl)
{
	kv_shard_map m;
	int code = EXIT_DONE;
	kv_client *client = ctl_client(ctl, &code);

	if (client == NULL)
		return code;
	code = kv_raw_shards(client, &m);
	if (code == KV_OK && m.self == 0)
		output_fact(&ctl->out, "shards", CELL_OF_U64(1), "there is one shard, which has all keys");
	else if (code == KV_OK)
		show(ctl, client, &m);
	kv_shards_free(&m);
	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}
