/*
 * rejoin_home.c - a restored home gives its map a new version, and still recognises a later map of its original.
 *
 * The home may start while no other shard answers. Until one does, CLAIM_RESTORED_FILE holds the version of the backup
 * and the new one, as two u64. Any map between them is the original's. Only the mapper writes the file.
 */
#include <stdlib.h>

#include "mapper_internal.h"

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

Status
rejoin_as_home(Home *h, bool restored)
{
	uint64_t now = clock_wall_ms();
	SkippedVersions skipped;
	uint8_t bytes[sizeof skipped];

	/* Other shards take only a map with a higher version, and may have any that the original gave. */
	put_u64(bytes, h->map.version);
	h->map.version = now > h->map.version ? now : h->map.version + 1;
	put_u64(bytes + 8, h->map.version);
	announce_begin();
	if (!restored)
		return ST_OK;
	h->last_move += MOVES_SKIPPED;
	KV_TRY(read_skipped(&skipped));
	return skipped.before == 0 ? fs_replace_file(CLAIM_RESTORED_FILE, bytes, sizeof bytes) : ST_OK;
}

Status
rejoin_is_later(const Home *own, uint64_t version, bool *later)
{
	SkippedVersions skipped;

	KV_TRY(read_skipped(&skipped));
	*later = version > own->map.version || (version > skipped.after && version < skipped.before);
	return ST_OK;
}

/* A shard that cannot be asked has to get the new map all the same, because only then does it tell its address. */
Status
rejoin_check_report(const Home *own, const Reporter *from)
{
	const ShardInfo *s = shard_map_shard(&own->map, from->id);
	Home theirs = { 0 };
	bool later;

	if (s == NULL || from->id == map_self() || from->version >= own->map.version)
		return ST_OK;
	KV_TRY(rejoin_is_later(own, from->version, &later));
	if (!later || report_ask_for_map(s, map_self(), &theirs) != ST_OK)
		return ST_OK;
	home_free(&theirs);
	mapper_hurry();
	return status_fail(ST_BUSY, "the coordinator shard was restored, and takes this shard's later map first");
}
