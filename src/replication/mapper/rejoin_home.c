/*
 * rejoin_home.c - a restored home gives its map a new version, and still recognises a later map of its original.
 *
 * The home may start while other shards are down. Until all answer, CLAIM_RESTORED_FILE holds two u64: the last known
 * version of the original, and the first new one. Any map between them is a later one. Only the mapper writes the file.
 */
#include <stdlib.h>

#include "mapper_internal.h"

#include "common/integer.h"
#include "port/fs.h"

/* Moves that began after the backup have numbers that the restored home does not know. */
#define MOVES_SKIPPED 1000

typedef struct SkippedVersions {
	uint64_t after, before; /* both 0: there are none */
} SkippedVersions;

static Status
read_skipped(SkippedVersions *out)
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

static bool
is_skipped(SkippedVersions skipped, uint64_t version)
{
	return version > skipped.after && version < skipped.before;
}

Status
rejoin_as_home(Home *h, bool restored)
{
	uint64_t now = clock_wall_ms(), old = h->map.version;
	SkippedVersions skipped;
	uint8_t bytes[sizeof skipped];

	/* Other shards take only a map with a higher version, and may have any that the original gave. */
	h->map.version = now > old ? now : old + 1;
	announce_begin();
	if (!restored)
		return ST_OK;
	h->last_move += MOVES_SKIPPED;
	KV_TRY(read_skipped(&skipped));
	if (skipped.before != 0 && !is_skipped(skipped, old))
		return ST_OK;
	put_u64(bytes, old);
	put_u64(bytes + 8, skipped.before != 0 ? skipped.before : h->map.version);
	return fs_replace_file(CLAIM_RESTORED_FILE, bytes, sizeof bytes);
}

static uint64_t
move_at(const ShardMap *m, Slice place)
{
	size_t n;

	return shard_map_ranges(m, &n)[shard_map_find(m, slice_of(NULL, 0), place)].move;
}

/* Does `a` know a later move of some place than `b`? */
static bool
knows_move(const ShardMap *a, const ShardMap *b)
{
	for (int side = 0; side < 2; side++) {
		size_t n;
		const ShardRange *r = shard_map_ranges(side == 0 ? a : b, &n);

		for (size_t i = 0; i < n; i++)
			if (move_at(a, r[i].start) > move_at(b, r[i].start))
				return true;
	}
	return false;
}

/* A restore raises the version of an old map, so the moves decide first. */
Status
rejoin_is_later(const ShardMap *a, const ShardMap *b, bool *later)
{
	SkippedVersions skipped;
	bool a_knows_move;

	*later = a->version > b->version;
	if (a->version == 0 || b->version == 0)
		return ST_OK;
	KV_TRY(read_skipped(&skipped));
	a_knows_move = knows_move(a, b);
	if (a_knows_move != knows_move(b, a))
		*later = a_knows_move;
	else if (is_skipped(skipped, a->version) != is_skipped(skipped, b->version))
		*later = is_skipped(skipped, a->version);
	return ST_OK;
}

Status
rejoin_check_shard(const Home *own, const ShardInfo *s, bool *answers)
{
	Home theirs = { 0 };
	bool later = false;
	Status st;

	*answers = report_ask_for_map(s, map_self(), &theirs) == ST_OK;
	if (!*answers)
		return ST_OK;
	st = rejoin_is_later(&theirs.map, &own->map, &later);
	later = later && shard_map_shard(&theirs.map, map_self()) != NULL;
	home_free(&theirs);
	if (!later)
		return st;
	mapper_hurry();
	return status_fail(ST_BUSY, "it was restored, and has not taken this shard's later map yet");
}

/* Only the older shards, or the operator, can tell whether the whole set is meant to return to a time without it. */
static Status
refuse_newer_shard(void)
{
	return status_fail(
		ST_BUSY,
		"the coordinator was restored from a backup that is older than this shard, and waits for the others");
}

/* A shard that cannot be asked has to get the new map all the same, because only then does it tell its address. */
Status
rejoin_check_report(const Home *own, const Reporter *from)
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
knows_more(const Home *a, const Home *b)
{
	return home_id(&a->map) == home_id(&b->map) && !knows_move(&b->map, &a->map) &&
		   (knows_move(&a->map, &b->map) || a->last_shard > b->last_shard);
}

Status
rejoin_offer_map(const Home *own, const Home *news)
{
	Buf bytes = { 0 };
	Status st;

	if (map_self() > news->last_shard)
		return unconfirmed_is_noted(news, home_id(&news->map)) ? refuse_newer_shard() : ST_OK;
	if (map_is_home(news) || !knows_more(own, news))
		return ST_OK;
	st = home_encode(own, &bytes);
	if (st == ST_OK)
		st = announce_to(shard_map_shard(&news->map, home_id(&news->map)), slice_buf(&bytes));
	buf_free(&bytes);
	return st;
}

/* With that map, the home's mapper can ask those shards, and compares its ranges again. */
Status
rejoin_take_offer(uint32_t generation, const Home *own, uint64_t version, Home *offer, int timeout_ms)
{
	const ShardInfo *self = shard_map_shard(&own->map, map_self());

	if (!knows_more(offer, own) || !slice_eq(shard_map_shard(&offer->map, self->id)->name, self->name))
		return ST_OK;
	KV_TRY(readdress_map(offer));
	KV_TRY(home_replace_addresses(offer, self->id, self->addresses));
	offer->map.version = max_u64(own->map.version, offer->map.version) + 1;
	offer->last_move = max_u64(own->last_move, offer->last_move + MOVES_SKIPPED);
	unconfirmed_note(offer, self->id, true);
	KV_TRY(map_store(generation, offer, version, timeout_ms));
	return status_fail(ST_BUSY, "it was restored, and has just taken this shard's later map");
}
