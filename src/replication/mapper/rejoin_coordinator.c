/*
 * rejoin_coordinator.c - keeps a restored coordinator shard from overwriting a later shard map with its old one.
 *
 * The other shards take the map of the coordinator only if its version is higher than theirs. So a restored coordinator
 * jumps to a version above all that it can have used. But a shard that was down at that moment may have a map from
 * after the backup, with moves that must not be forgotten.
 *
 * Such a map has one of the versions that the jump skipped, and the coordinator has to take it first. Until all shards
 * have answered, CLAIM_RESTORED_FILE keeps the bounds of these SkippedVersions (shard/rejoin.h) as two u64. Only the
 * mapper process writes them.
 */
#include <stdlib.h>

#include "mapper_internal.h"

#include "common/integer.h"
#include "port/fs.h"

Status
rejoin_load_skipped(SkippedVersions *out)
{
	char *bytes;
	size_t len;
	Status st = fs_read_file(CLAIM_RESTORED_FILE, STATUS_DETAIL_MAX, &bytes, &len);

	*out = (SkippedVersions){ 0 };
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	if (len == sizeof *out)
		*out = (SkippedVersions){ get_u64((uint8_t *) bytes), get_u64((uint8_t *) bytes + 8) };
	free(bytes);
	return ST_OK;
}

Status
rejoin_store_skipped(SkippedVersions skipped)
{
	uint8_t bytes[sizeof skipped];

	put_u64(bytes, skipped.after);
	put_u64(bytes + 8, skipped.before);
	return fs_replace_file(CLAIM_RESTORED_FILE, bytes, sizeof bytes);
}

Status
rejoin_check_shard(const Coordinator *own, const ShardInfo *s, bool *answers)
{
	Coordinator theirs = { 0 };
	SkippedVersions skipped;
	bool later;

	KV_TRY(rejoin_load_skipped(&skipped));
	*answers = report_ask_for_map(s, map_self(), &theirs) == ST_OK;
	later =
		*answers && coordinator_shard(&theirs, map_self()) != NULL && rejoin_is_later(&theirs, own, skipped);
	coordinator_free(&theirs);
	if (!later)
		return ST_OK;
	mapper_hurry();
	return status_fail(ST_BUSY, "it was restored, and has not taken this shard's later map yet");
}

/*
 * Returns BUSY for a shard that is newer than the restored coordinator's backup. Only the older shards, or the
 * operator, can tell whether the whole set is meant to return to a time without it.
 */
static Status
refuse_newer_shard(void)
{
	return status_fail(
		ST_BUSY,
		"the coordinator was restored from a backup that is older than this shard, and waits for the others");
}

/*
 * At a restored coordinator, checks the report of a shard that has an older map. A reporting shard that cannot be asked
 * gets the coordinator's map all the same, because only then does it report its address.
 */
Status
rejoin_check_report(const Coordinator *own, const Reporter *from)
{
	const ShardInfo *s = shard_map_shard(&own->map, from->id);
	bool answers;

	if (from->id == map_self() || from->version == 0 || from->version >= own->map.version ||
		!fs_is_file(CLAIM_RESTORED_FILE))
		return ST_OK;
	if (from->id > own->last_shard)
		return refuse_newer_shard();
	return s != NULL ? rejoin_check_shard(own, s, &answers) : ST_OK;
}

/* ---- a shard that the backup's map does not lead to, because it has other addresses */

static bool
knows_more(const Coordinator *a, const Coordinator *b)
{
	return coordinator_id(&a->map) == coordinator_id(&b->map) && !rejoin_knows_move(&b->map, &a->map) &&
		   (rejoin_knows_move(&a->map, &b->map) || a->last_shard > b->last_shard);
}

Status
rejoin_offer_map(const Coordinator *own, const Coordinator *news)
{
	Buf bytes = { 0 };
	Status st;

	if (map_self() > news->last_shard)
		return unconfirmed_is_recorded(news, coordinator_id(&news->map)) ? refuse_newer_shard() : ST_OK;
	if (map_is_coordinator(news) || !knows_more(own, news))
		return ST_OK;
	st = coordinator_encode(own, &bytes);
	if (st == ST_OK)
		st = announce_to(shard_map_shard(&news->map, coordinator_id(&news->map)), slice_buf(&bytes));
	buf_free(&bytes);
	return st;
}

/* With the offered map, the coordinator's mapper can ask the shards in it, and compares its ranges again. */
Status
rejoin_take_offer(uint32_t generation, const Coordinator *own, uint64_t version, Coordinator *offer,
				  int timeout_ms)
{
	const ShardInfo *self = shard_map_shard(&own->map, map_self());

	if (!knows_more(offer, own) || !slice_eq(shard_map_shard(&offer->map, self->id)->name, self->name))
		return ST_OK;
	KV_TRY(readdress_map(offer));
	KV_TRY(coordinator_replace_addresses(offer, self->id, self->addresses));
	offer->map.version = max_u64(own->map.version, offer->map.version) + 1;
	offer->last_move = max_u64(own->last_move, offer->last_move + REJOIN_MOVES_SKIPPED);
	unconfirmed_record(offer, self->id, true);
	KV_TRY(map_store(generation, offer, version, timeout_ms));
	return status_fail(ST_BUSY, "it was restored, and has just taken this shard's later map");
}
