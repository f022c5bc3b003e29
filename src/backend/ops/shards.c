/*
 * shards.c - sets up a new shard from its settings, and keeps this process's copy of the shard map (backend/shards.h).
 *
 * The *map* says which shard has which keys, and a shard's *table* lists its own ranges. All replicas have to agree on
 * both, so they come from the log and not from each node's settings. But a new data directory has no leader yet that
 * could log them. So it saves the configured map in a file, the *plan*. The first leader logs the map and the table
 * from there, which *founds* the shard. The file stays, but from then on the logged map counts. It is little-endian:
 *
 *   u32 checksum of all after it, u16 format 1, u16 this shard's id, then the map
 */
#include "backend/shards.h"

#include <stdlib.h>

#include "backend/gateway_map.h"
#include "backend/seen_bounds.h"
#include "common/kv_assert.h"
#include "op_wait.h"
#include "ops_internal.h"
#include "shard_hints.h"
#include "common/coding.h"
#include "common/config.h"
#include "common/crc32c.h"
#include "common/elog.h"
#include "common/process_local.h"
#include "ipc/childsig.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "port/fs.h"
#include "replication/address.h"
#include "replication/claim.h"
#include "replication/first_start.h"
#include "replication/mapper.h"
#include "replication/replstate.h"
#include "shard/shard_list.h"
#include "storage/level.h"
#include "storage/op.h"
#include "storage/databases.h"
#include "storage/spread.h"

#define PLAN_FILE "kvd.shard"
#define PLAN_HEADER 8
#define PLAN_FORMAT 1
#define PLAN_MAX 1048576

/*
 * FOUND_MS is the timeout of one try to found the shard. A client waits WAIT_MS for the founding, and is then told that
 * the server is starting. Both are short, because health checks wait, too.
 */
#define FOUND_MS 500
#define WAIT_MS 500
/* The pause between two polls while a client waits for the founding or a rejoin. */
#define PAUSE_US 10000
/*
 * Requests wait REJOIN_WAIT_MS for the answer of another shard. Then they are refused at once for REJOIN_REFUSE_MS, so
 * that a pipeline ends. A write to a restored shard never waits if its timeout is less than twice REJOIN_WAIT_MS.
 */
#define REJOIN_WAIT_MS 1000
#define REJOIN_REFUSE_MS 3000

/* A flag in the first byte of the answer to KVD MAP. */
#define MAP_GREW_FROM_PLAIN 1

/* The values of the setting `placement`. */
enum { SETTING_AUTO, SETTING_ORDERED, SETTING_HASHED };
/* The values of the setting redis_clients. */
enum { CLIENTS_PLAIN, CLIENTS_CLUSTER };

/* This process's copy of the shard map. It points into map_bytes. */
static ShardMap map;
/* The map of each database alone. These point into map_bytes, too. */
static ShardMap database_map[CUT_DATABASES];
/* Has a bit for each database that the map divides among several shards. */
static uint32_t divided;
static Buf map_bytes;
/* The number of the ownership table at the time when the map was read. */
static uint64_t map_of;
/* The version of the key from which the map was read. */
static uint64_t map_version;
/* The map was read before a restored shard had stored its new one. */
static CLIENT_STATE bool was_read_early;
static uint16_t self;
static bool apart, grew;
/*
 * Whether databases other than 0 have keys, as of the ownership table with the number map_of. It is looked up only if
 * keys are not hashed and `grew` is false.
 */
static bool has_database_keys;
/* In a gateway, the maps come from here and not from the log. */
static const GatewayMaps *gateway_maps;

static Slice
map_key(void)
{
	return slice_of(MAP_KEY, sizeof MAP_KEY - 1);
}

/* ---- the plan */

static bool
wants_plan(void)
{
	return config.shards[0] != '\0' || config.placement == SETTING_HASHED;
}

/* Encodes a map of one shard, for `placement = hashed` without `shards`. It gets its addresses when it is founded. */
static Status
put_single_shard(Buf *out)
{
	Coordinator h = { .map.version = 1 };
	Status st = coordinator_begin(&h, slice_str("s1"), slice_of(NULL, 0), PLACEMENT_HASHED);

	if (st == ST_OK)
		st = shard_map_encode(&h.map, out);
	coordinator_free(&h);
	return st;
}

static Status
make_plan(Buf *out)
{
	Placement placement = config.placement == SETTING_ORDERED ? PLACEMENT_ORDERED : PLACEMENT_HASHED;
	uint8_t head[PLAN_HEADER] = { 0 };
	bool listed = config.shards[0] != '\0';
	ShardMap m = { 0 };
	uint16_t id;

	KV_TRY(buf_append(out, head, sizeof head));
	KV_TRY(listed ? shard_list_map(config.shards, placement, out) : put_single_shard(out));
	KV_TRY(shard_map_decode(&m, slice_of(out->data + PLAN_HEADER, out->len - PLAN_HEADER)));
	id = listed ? shard_list_id(&m, config.shard) : FIRST_SHARD;
	shard_map_free(&m);
	if (id == 0)
		return status_fail(ST_BAD_SETTING,
						   config.shard[0] == '\0'
							   ? "shards is set, but shard is not: it says which of them this node belongs to"
							   : "shard is %s, which shards does not name",
						   config.shard);
	put_u16(out->data + 4, PLAN_FORMAT);
	put_u16(out->data + 6, id);
	put_u32(out->data, crc32c(0, out->data + 4, out->len - 4));
	return ST_OK;
}

Status
shards_check_settings(void)
{
	Buf plan = { 0 };
	Status st;

	KV_TRY(readdress_check_setting());
	if (config.shards[0] == '\0')
		return config.shard[0] == '\0'
				   ? ST_OK
				   : status_fail(ST_BAD_SETTING, "shard is set, but shards is not: it names all shards");
	st = make_plan(&plan);
	buf_free(&plan);
	return st;
}

Status
shards_keep_plan(void)
{
	Buf plan = { 0 };
	Status st;

	/* An initialisation that was cut off may have left a plan file. */
	if (!wants_plan()) {
		st = fs_unlink(PLAN_FILE);
		return st == ST_NOT_FOUND ? ST_OK : st;
	}
	st = make_plan(&plan);
	if (st == ST_OK)
		st = fs_replace_file(PLAN_FILE, plan.data, plan.len);
	buf_free(&plan);
	return st;
}

bool
shards_settings_count(void)
{
	Buf now = { 0 };
	char *then;
	size_t len;
	bool same;

	if (!wants_plan())
		return config.shard[0] == '\0';
	if (fs_read_file(PLAN_FILE, PLAN_MAX, &then, &len) != ST_OK)
		return false;
	same = make_plan(&now) == ST_OK && slice_eq(slice_buf(&now), slice_of(then, len));
	buf_free(&now);
	free(then);
	return same;
}

/* Reads the plan file. Returns NOT_FOUND if there is none. On success the caller frees *bytes, into which *m points. */
static Status
read_plan(char **bytes, ShardMap *m, uint16_t *id)
{
	const uint8_t *p;
	size_t len;
	Status st;

	KV_TRY(fs_read_file(PLAN_FILE, PLAN_MAX, bytes, &len));
	p = (const uint8_t *) *bytes;
	if (len < PLAN_HEADER || get_u32(p) != crc32c(0, p + 4, len - 4))
		st = status_fail(ST_CORRUPT, "%s is damaged", PLAN_FILE);
	else if (get_u16(p + 4) != PLAN_FORMAT)
		st = status_fail(ST_FOREIGN, "%s has a format that this release does not know", PLAN_FILE);
	else
		st = shard_map_decode(m, slice_of(p + PLAN_HEADER, len - PLAN_HEADER));
	if (st == ST_OK)
		*id = get_u16(p + 6);
	else
		free(*bytes);
	return st;
}

Status
shards_await(void)
{
	ShardMap m = { 0 };
	char *bytes;
	uint16_t id;
	Status st;

	KV_TRY(claim_load(apart));
	if (apart)
		kvstore_set_apart();
	st = read_plan(&bytes, &m, &id);
	if (st == ST_NOT_FOUND)
		return ST_OK;
	KV_TRY(st);
	if (m.shards.buf.len > sizeof(ShardInfo) && !apart)
		first_start_set_listed();
	shard_map_free(&m);
	free(bytes);
	kvstore_shard_await();
	return ST_OK;
}

/* ---- founding */

static Status
write_map(uint32_t generation, const ShardMap *m, int timeout_ms)
{
	Buf value = { 0 }, body = { 0 };
	uint64_t version;
	Op op = { .kind = OP_PUT, .key = map_key() };
	Status st = map_encode_first(m, &value);

	op.value = slice_buf(&value);
	if (st == ST_OK)
		st = op_encode(&body, &op);
	if (st == ST_OK)
		st = kvstore_write(generation, &body, 1, timeout_ms != 0 ? ACK_QUORUM : ACK_NONE, timeout_ms, false,
						   &version);
	buf_free(&value);
	buf_free(&body);
	return st;
}

static Status
found_first_shard(uint32_t generation)
{
	/* The table is too large for the stack. */
	static Ownership table;
	/* The generation in which this process has logged the table. */
	static uint32_t inserted_in;
	int timeout_ms = my_client->pooled ? 0 : FOUND_MS;
	ShardMap m = { 0 };
	char *bytes;
	uint16_t id;
	Status st;

	if (inserted_in == generation)
		return ST_OK;
	KV_TRY(read_plan(&bytes, &m, &id));
	if (shard_list_ownership(&m, id, &table))
		st = write_map(generation, &m, timeout_ms);
	else
		st = status_fail(ST_CORRUPT, "%s names more ranges than a shard can have", PLAN_FILE);
	if (st == ST_OK)
		st = map_begin_settings(generation, timeout_ms);
	if (st == ST_OK)
		st = kvstore_shard_found(generation, &table, timeout_ms);
	inserted_in = st == ST_OK ? generation : 0;
	if (st == ST_OK)
		elog(LOG_LEVEL_LOG, "this is shard %.*s of %zu now", (int) shard_map_shard(&m, id)->name.len,
			 (const char *) shard_map_shard(&m, id)->name.data, ARRAY_COUNT(m.shards));
	shard_map_free(&m);
	free(bytes);
	return st;
}

/* Founds the shard, or waits briefly until it has an ownership table. Another process or node may be faster. */
static void
wait_for_founding(void)
{
	uint64_t until = clock_mono_ns() + UINT64_C(1000000) * WAIT_MS;
	bool complained = false;

	while (shard_number() == SHARD_AWAITED && clock_mono_ns() < until && !child_stop) {
		uint32_t generation = wal_generation();
		char leader[MEMBERSHIP_ADDRESS_MAX + 1];
		Status st;

		if (wal_generation_open(generation)) {
			st = found_first_shard(generation);
			if (st != ST_OK && st != ST_CONDITION_FAILED && !complained)
				elog(LOG_LEVEL_WARNING, "this shard could not be founded yet: %s", status_detail());
			complained |= st != ST_OK && st != ST_CONDITION_FAILED;
		} else {
			replstate_leader_address(leader);
			if (leader[0] != '\0')
				/* Requests that need the leader go there, and it founds the shard. */
				return;
		}
		if (my_client->pooled)
			/* A pooled client parks in shards_park() instead. */
			return;
		if (shard_number() == SHARD_AWAITED)
			procslot_sleep(procslot_prepare_sleep(), PAUSE_US);
	}
}

bool
shards_park(Client *c)
{
	char leader[MEMBERSHIP_ADDRESS_MAX + 1] = "";

	if (!c->pooled || shard_number() != SHARD_AWAITED || child_stop)
		return false;
	if (!wal_generation_open(wal_generation()))
		replstate_leader_address(leader);
	return leader[0] == '\0' && op_pause(c, WAIT_MS) != ST_TIMEOUT;
}

/* ---- the claim to be this shard */

static bool
is_undecided(void)
{
	return claim_state() == CLAIM_UNCHECKED || claim_state() == CLAIM_WAITS;
}

/*
 * Waits for the check that this directory may act as its shard, which takes a moment after a start. A process waits
 * only on a leader, only once, and at most WAIT_MS.
 */
static Status
wait_for_claim(void)
{
	static uint64_t until;
	uint64_t number = shard_number();
	bool restored = claim_state() == CLAIM_WAITS;

	if (!wal_generation_open(wal_generation()))
		return ST_OK;
	if (until == 0)
		until = clock_mono_ns() + WAIT_MS * MS_NS;
	while (is_undecided() && clock_mono_ns() < until && !child_stop) {
		mapper_hurry();
		if (my_client->pooled)
			return client_park_for_ms(my_client, PAUSE_US / 1000);
		procslot_sleep(procslot_prepare_sleep(), PAUSE_US);
	}
	/* The request's snapshot may show ranges that have left. */
	if (restored && shard_number() != number)
		return status_fail(ST_STARTING, "this shard has just rejoined the others: try again");
	return ST_OK;
}

bool
shards_is_copy(void)
{
	return claim_state() == CLAIM_COPY || first_start_seen() == FIRST_START_LOST;
}

Status
shards_check_directory(void)
{
	KV_TRY(first_start_serves());
	return claim_state() == CLAIM_COPY ? claim_serves() : ST_OK;
}

Status
shards_serves(void)
{
	if (shard_number() == 0 || node_is_gateway())
		return ST_OK;
	KV_TRY(first_start_serves());
	if (claim_state() == CLAIM_HOLDS && !was_read_early)
		return ST_OK;
	if (is_undecided())
		KV_TRY(wait_for_claim());
	KV_TRY(claim_serves());
	/* The map that was read would lead to the original shards, and not to the restored ones. */
	if (was_read_early && config.shard_addresses[0] != '\0')
		return status_fail(ST_STARTING, "the shards have just got their new addresses: try again");
	return ST_OK;
}

static Status
refuse_as_restored(void)
{
	const ShardInfo *own = shard_map_shard(&map, self);
	const ShardInfo *awaited = shard_map_shard(&map, (uint16_t) atomic_load(&nodestate()->claim_awaits));
	Slice name = own != NULL ? own->name : slice_str("");
	Slice other = awaited != NULL ? awaited->name : slice_str("another shard");
	const char *cure = awaited != NULL && awaited->id == coordinator_id(&map)
						   ? "kvctl shard rejoin at an empty server"
						   : "kvctl shard remove NAME --force";

	if (atomic_load(&nodestate()->claim_awaits) == CLAIM_AWAITS_NAMED)
		return status_fail(ST_STARTING,
						   "shard %.*s was restored, and takes no writes until each shard of shard_addresses "
						   "has answered: start the missing one, or remove it from that setting and restart",
						   (int) name.len, (const char *) name.data);
	return status_fail(ST_STARTING,
					   "shard %.*s was restored, and takes no writes until %.*s has answered: start or "
					   "restore that shard. If "
					   "it is lost for good, run %s, or set write_before_rejoin",
					   (int) name.len, (const char *) name.data, (int) other.len, (const char *) other.data,
					   cure);
}

static Status
refuse_as_restarted(void)
{
	const ShardInfo *own = shard_map_shard(&map, self);
	Slice name = own != NULL ? own->name : slice_str("");

	return status_fail(
		ST_STARTING,
		"shard %.*s has restarted, and serves once another shard has confirmed that it was not given "
		"up meanwhile: start one. If all others stay down, set write_before_rejoin",
		(int) name.len, (const char *) name.data);
}

/* Has the mapper ask the other shards, and returns true while a request may still wait for their answers. */
static bool
may_wait_for_others(void)
{
	static uint64_t until;
	uint64_t now = clock_mono_ns();

	if (until == 0 || now >= until + REJOIN_REFUSE_MS * MS_NS)
		until = now + REJOIN_WAIT_MS * MS_NS;
	mapper_hurry();
	return now < until && !child_stop;
}

Status
shards_await_others(void)
{
	/* The first client founds a new set. It runs again with the newer map, which only a pooled client can do. */
	if (first_start_seen() == FIRST_START_UNCONFIRMED && my_client->pooled && may_wait_for_others())
		return client_park_for_ms(my_client, PAUSE_US / 1000);
	KV_TRY(shards_serves());
	while (claim_awaits_confirmation()) {
		if (!may_wait_for_others())
			return refuse_as_restarted();
		if (my_client->pooled)
			return client_park_for_ms(my_client, PAUSE_US / 1000);
		procslot_sleep(procslot_prepare_sleep(), PAUSE_US);
	}
	return ST_OK;
}

Status
shards_take_writes(int timeout_ms)
{
	while (claim_refuses_writes(wal_generation())) {
		if (!may_wait_for_others() || timeout_ms < 2 * REJOIN_WAIT_MS)
			return claim_awaits_confirmation() ? refuse_as_restarted() : refuse_as_restored();
		if (my_client->pooled)
			return op_pause(my_client, INT32_MAX);
		procslot_sleep(procslot_prepare_sleep(), PAUSE_US);
	}
	return ST_OK;
}

Status
shards_take_shared_change(int timeout_ms)
{
	if (map_may_change_shared() == ST_OK)
		return ST_OK;
	KV_TRY(wait_for_claim());
	KV_TRY(shards_take_writes(timeout_ms));
	return map_may_change_shared();
}

/* ---- the map */

Status
shards_apart_load(void)
{
	int fd;
	Status st = fs_open(SHARDS_APART_FILE, FS_READ, &fd);

	apart = st == ST_OK;
	return apart ? fs_close(fd) : st == ST_NOT_FOUND ? ST_OK : st;
}

bool
shards_apart(void)
{
	return apart;
}

/* Reduces this process's map to the shard `id` with all keys, as if there were no other shard. */
static Status
leave_self(uint16_t id)
{
	static char address[MEMBERSHIP_ADDRESS_MAX + 1];
	char peers[MEMBERSHIP_ADDRESS_MAX + 1];
	const ShardInfo *known = shard_map_shard(&map, id);
	ShardInfo one = { .id = id, .name = known != NULL ? known->name : slice_str("shard") };
	ShardRange all = { .shard = id };

	KV_TRY(address_of_self(peers, address));
	one.addresses = slice_str(address);
	KV_TRY(buf_set(&map.shards.buf, slice_of(&one, sizeof one)));
	return buf_set(&map.ranges.buf, slice_of(&all, sizeof all));
}

static Status
read_origin(uint16_t id)
{
	Coordinator h = { 0 };
	Status st = coordinator_decode(&h, slice_buf(&map_bytes));

	grew = h.grew;
	if (st == ST_OK && !apart) {
		first_start_look(&h, id);
		claim_look(&h, id);
	}
	coordinator_free(&h);
	return st;
}

static Status
map_databases(void)
{
	divided = 0;
	for (int database = 0; database < CUT_DATABASES; database++) {
		const ShardRange *r;
		size_t n;

		KV_TRY(shard_map_of_database(&map, database, &database_map[database]));
		r = shard_map_ranges(&database_map[database], &n);
		for (size_t i = 1; i < n; i++)
			divided |= (uint32_t) (r[i].shard != r[0].shard) << database;
	}
	return ST_OK;
}

static Status
read_map(uint16_t id)
{
	uint64_t version = map_version;
	size_t used;
	Snapshot s;
	Entry e;
	Status st;

	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, map_key(), &e);
	if (st == ST_OK && e.version != version) {
		version = e.version;
		st = buf_set(&map_bytes, e.value);
	}
	kvstore_end_read();
	KV_TRY(st);
	if (version == map_version)
		return ST_OK;
	KV_TRY(shard_map_decode_front(&map, slice_buf(&map_bytes), &used));
	KV_TRY(read_origin(id));
	if (apart)
		KV_TRY(leave_self(id));
	KV_TRY(map_databases());
	shard_hints_forget();
	map_version = version;
	return ST_OK;
}

void
shards_use_gateway_maps(const GatewayMaps *maps)
{
	gateway_maps = maps;
}

void
shards_doubt_at_gateway(void)
{
	gateway_maps->renew();
}

/* Appends the spread rules that concern the client's keys. Other prefixes are parts of other users' keys. */
static Status
put_seen_rules(Buf *out)
{
	const Cut all_databases = prefix_of_databases();
	SpreadRules seen = *spread_rules();
	size_t n = 0;

	for (const SpreadRule *r = seen.rule; r < seen.rule + seen.n; r++)
		if (cut_compare(&r->prefix, &all_databases) == 0 || seen_prefix_has_key(cut_key(&r->prefix)))
			seen.rule[n++] = *r;
	seen.n = n;
	return rules_encode(&seen, out);
}

Status
shards_put_for_gateway(Buf *out)
{
	const uint8_t flags = grew ? MAP_GREW_FROM_PLAIN : 0;

	KV_DEBUG_ASSERT(permissions_were_refreshed());
	KV_TRY(shards_check_directory());
	KV_TRY(buf_append(out, &flags, sizeof flags));
	KV_TRY(seen_map_encode(&map, out));
	return put_seen_rules(out);
}

/* Logins that may see all bounds have the same map, so a change between their clients costs only a comparison. */
Status
shards_take_at_gateway(Slice answer, uint16_t shard)
{
	size_t used;

	if (self != 0 && self == shard && slice_eq(answer, slice_buf(&map_bytes)))
		return ST_OK;
	self = 0;
	shard_map_free(&map);
	KV_TRY(buf_set(&map_bytes, answer));
	if (answer.len == 0)
		return status_fail(ST_CORRUPT, "the map is empty");
	KV_TRY(shard_map_decode_front(&map, slice_after(slice_buf(&map_bytes), 1), &used));
	if (map.ranges.buf.len == 0)
		return status_fail(ST_CORRUPT, "the map has no ranges");
	KV_TRY(map_databases());
	spread_apply(&(Entry){ .key = spread_key(), .value = slice_after(answer, 1 + used) });
	grew = (answer.data[0] & MAP_GREW_FROM_PLAIN) != 0;
	self = shard;
	return ST_OK;
}

void
shards_look_again(void)
{
	const Ownership *table;
	uint64_t number;

	if (gateway_maps != NULL) {
		gateway_maps->select();
		return;
	}
	if (shard_number() == SHARD_AWAITED)
		wait_for_founding();
	number = shard_number();
	was_read_early = claim_state() == CLAIM_WAITS;
	if (number == SHARD_AWAITED || (number == map_of && map_version >= shard_map_version()))
		return;
	table = shard_table(&number);
	if (read_map(table->self) == ST_OK && (number == map_of || grew || table->placement == PLACEMENT_HASHED ||
										   map_has_database_keys(&has_database_keys) == ST_OK)) {
		map_of = number;
		/* `self` is set only now, because code that finds it set then looks into the map. */
		self = table->self;
	} else
		elog(LOG_LEVEL_WARNING, "the map of shards cannot be read: %s", status_detail());
}

const ShardMap *
shards_map(void)
{
	return &map;
}

bool
shards_are_for_cluster_clients(void)
{
	return config.redis_clients == CLIENTS_CLUSTER;
}

bool
shards_grew_from_plain(void)
{
	return grew;
}

const ShardMap *
shards_map_of(int database)
{
	return &database_map[database];
}

Cut
shards_sort_key(Slice key, int database)
{
	return shard_sort_key_cut(shard_is_hashed() ? PLACEMENT_HASHED : PLACEMENT_ORDERED, grew ? database : 0,
							  key);
}

bool
shards_cut_databases(void)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);

	return shard_map_cuts_databases(&map) || (o != NULL && cut_database(&o->range[o->n - 1].start) != 0);
}

static bool
is_served(const OwnedRange *r)
{
	return r->state == RANGE_OWNED || r->state == RANGE_LEAVING;
}

/* The ownership table is checked, too, because it knows of a move before the map does. */
bool
shards_database_is_whole(int database)
{
	uint64_t number;
	const Ownership *o;

	if (database == 0 || (divided >> database & 1) != 0)
		return false;
	o = shard_table(&number);
	for (uint32_t i = o != NULL ? o->n - 1 : 0; i > 0 && cut_database(&o->range[i].start) >= database; i--) {
		const OwnedRange *r = &o->range[i];

		if (cut_database(&r->start) == database && cut_key(&r->start).len > 0 &&
			is_served(r) != is_served(r - 1))
			return false;
	}
	return true;
}

/* A request may have begun before the first shard was added, and so without a map. */
bool
shards_take_databases(void)
{
	return self == 0 || grew ||
		   (map.placement == PLACEMENT_ORDERED && map.shards.buf.len == sizeof(ShardInfo));
}

bool
shards_have_database_keys(void)
{
	return has_database_keys;
}

uint16_t
shards_self(void)
{
	return self;
}

/*
 * Returns the owner of a sort key by this shard's ownership table, if the table knows a later move than `move`. Returns
 * 0 if the map has to tell.
 */
static uint16_t
owner_by_table(const Cut *sort_key, uint64_t move)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);
	const OwnedRange *r = o != NULL ? &o->range[ownership_at(o, sort_key)] : NULL;

	if (r == NULL || r->move <= move)
		return 0;
	switch (r->state) {
	case RANGE_OWNED:
	case RANGE_LEAVING:
		return o->self;
	case RANGE_GONE:
		return r->other;
	case RANGE_COMING:
		return shard_arrives(r->move) ? o->self : 0;
	default:
		return 0;
	}
}

/* Returns the last move of a sort key that this shard's ownership table knows. REQUIRES that there is a table. */
static uint64_t
last_own_move(const Cut *sort_key)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);

	KV_DEBUG_ASSERT(o != NULL);
	return o->range[ownership_at(o, sort_key)].move;
}

static const ShardInfo *
true_owner(Cut sort_key)
{
	size_t ranges;
	const ShardRange *r = shard_map_ranges(&map, &ranges);
	const ShardInfo *newer;

	/*
	 * A copied data directory refuses the request itself: what is meant for the copy must not reach the running shards.
	 */
	if (shards_check_directory() != ST_OK && shard_map_shard(&map, self) != NULL)
		return shard_map_shard(&map, self);
	r += shard_map_find(&map, slice_of(NULL, 0), cut_slice(&sort_key));
	newer = shard_map_shard(&map, owner_by_table(&sort_key, r->move));
	return shard_map_shard(&map, newer != NULL
									 ? shard_hints_follow(&sort_key, newer->id, last_own_move(&sort_key))
									 : shard_hints_follow(&sort_key, r->shard, r->move));
}

/* A hidden key counts as this shard's, unless this shard was removed. */
const ShardInfo *
shards_owner(Slice key, int database)
{
	const ShardInfo *owner;

	KV_DEBUG_ASSERT(map.ranges.buf.len > 0);
	if (!seen_key_is_hidden(key))
		return true_owner(shards_sort_key(key, database));
	owner = shard_map_shard(&map, self);
	return owner != NULL ? owner : true_owner(shards_sort_key(slice_str(""), CUT_DATABASES - 1));
}

const ShardInfo *
shards_owner_of_sort_key(Slice sort_key, int database)
{
	return true_owner(cut_in(database, sort_key));
}

bool
shards_node_is_down(const ShardInfo *s, unsigned sort_key)
{
	/* Few clients ask this, so map_bytes is decoded completely only for them. */
	static Coordinator coordinator;
	static uint64_t coordinator_version;

	if (coordinator_version != map_version &&
		coordinator_decode(&coordinator, slice_buf(&map_bytes)) != ST_OK)
		elog(LOG_LEVEL_WARNING, "the map of shards does not tell which nodes are down: %s", status_detail());
	coordinator_version = map_version;
	return coordinator_node_is_down(&coordinator, s, sort_key);
}

bool
shards_gave(Slice key, int database, uint16_t *shard)
{
	Cut sort_key = shards_sort_key(key, database);

	*shard = seen_key_is_hidden(key) ? 0 : owner_by_table(&sort_key, 0);
	return *shard != 0 && *shard != self && shard_map_shard(&map, *shard) != NULL;
}

static bool
is_leaving(const OwnedRange *r)
{
	return r->keep != 0 || r->state == RANGE_LEAVING;
}

bool
shards_move(void)
{
	static uint64_t number;
	static bool moves;
	uint64_t now;
	const Ownership *o = shard_table(&now);

	if (o == NULL || now == number)
		return o != NULL && moves;
	number = now;
	moves = false;
	for (uint32_t i = 0; i < o->n; i++)
		moves |= is_leaving(&o->range[i]) || o->range[i].state == RANGE_COMING;
	return moves;
}

KeyMove
shards_move_of(Slice key, int database)
{
	Cut sort_key;
	uint64_t number;
	const Ownership *o = shards_move() && !seen_key_is_hidden(key) ? shard_table(&number) : NULL;
	const OwnedRange *r;

	if (o == NULL)
		return KEY_STAYS;
	sort_key = shards_sort_key(key, database);
	r = &o->range[ownership_at(o, &sort_key)];
	if (r->state == RANGE_COMING)
		return KEY_COMES;
	return is_leaving(r) ? KEY_LEAVES : KEY_STAYS;
}
