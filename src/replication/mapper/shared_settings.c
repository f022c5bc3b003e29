/*
 * shared_settings.c - when shards begin to share the cluster's settings. The mapper and backends of the coordinator.
 *
 * Each shard has a feature level of its own, and one of release 0.7 could not read an answer with settings. So their
 * key (storage/cluster_settings.h) gets its first value only once every shard has the level. From then on it is copied
 * like the users (shared_copy.c), and tells each node that the whole set has that level.
 */
#include "mapper_internal.h"

#include "common/release.h"
#include "storage/cluster_settings.h"
#include "storage/level.h"
#include "storage/op.h"

#define FIRST_RELEASE "0.8.0"
/* A shard that is down must not hold up the mapper for long, or often. */
#define ASK_MS 500
#define ASK_AGAIN_MS 1000

Status
shared_settings_load(Buf *out)
{
	uint64_t version;

	return system_key_load(cluster_settings_key(), out, &version);
}

static bool
has_level(const ShardInfo *s, const SharedState *own)
{
	ShardClient remote = SHARD_CLIENT_CLOSED;
	SharedState theirs = { 0 };
	bool has;

	remote.client.connect_ms = remote.client.answer_ms = ASK_MS;
	has = shared_ask(&remote, s->addresses, own, &theirs) == ST_OK && theirs.takes_settings;
	shard_client_close(&remote);
	shared_free(&theirs);
	return has;
}

Status
shared_settings_begin(uint32_t generation, const Coordinator *h)
{
	static uint64_t next_ns;
	SharedState own = { 0 };
	size_t n;
	const ShardInfo *s = shard_map_shards(&h->map, &n);
	bool is_due;
	Status st;

	if (kvstore_level() < LEVEL_CLUSTER_SETTINGS || kvstore_level_of_all_shards() >= LEVEL_CLUSTER_SETTINGS ||
		clock_mono_ns() < next_ns)
		return ST_OK;
	st = shared_load(h, &own);
	/* A restored coordinator may still get the settings from another shard. */
	is_due = st == ST_OK && !own.version.is_restored;
	for (size_t i = 1; i < n && is_due; i++)
		is_due = has_level(&s[i], &own);
	shared_free(&own);
	next_ns = clock_mono_ns() + ASK_AGAIN_MS * MS_NS;
	if (!is_due)
		return st;
	KV_TRY(shared_record_change());
	return map_begin_settings(generation, MAPPER_TIMEOUT_MS);
}

Status
map_begin_settings(uint32_t generation, int timeout_ms)
{
	const Op op = { .kind = OP_PUT,
					.key = cluster_settings_key(),
					.value = slice_str(CLUSTER_SETTINGS_NONE) };
	Buf stored = { 0 }, body = { 0 };
	uint64_t version;
	Status st = shared_settings_load(&stored);

	if (st == ST_OK && stored.len == 0 && kvstore_level() >= LEVEL_CLUSTER_SETTINGS)
		st = op_encode(&body, &op);
	if (st == ST_OK && body.len > 0)
		st = kvstore_write(generation, &body, 1, timeout_ms != 0 ? ACK_QUORUM : ACK_NONE, timeout_ms, false,
						   &version);
	buf_free(&stored);
	buf_free(&body);
	return st;
}

Status
shared_settings_check_release(const ShardClient *remote)
{
	if (kvstore_level_of_all_shards() < LEVEL_CLUSTER_SETTINGS ||
		!release_is_older(slice_str(remote->client.release), slice_str(FIRST_RELEASE)))
		return ST_OK;
	return status_fail(ST_BAD_VERSION,
					   "it runs %s, but this cluster is at feature level %d: upgrade it first",
					   remote->client.release, LEVEL_CLUSTER_SETTINGS);
}
