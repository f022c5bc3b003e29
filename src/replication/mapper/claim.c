/*
 * claim.c - the state of this node's claim to be its shard, and the check that decides it.
 *
 * The mapper writes the state, all processes read it. A leader checks when it begins to lead, and whenever the map
 * gives other addresses for its shard. A node that the map lists and that was not restored asks nobody but one other
 * shard for its map.
 */
#include <stdio.h>
#include <stdlib.h>

#include "mapper_internal.h"

#include "common/config.h"
#include "common/elog.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "port/fs.h"
#include "storage/shard.h"

#define LOOK_ADVICE                                                                                          \
	"To look at its data, stop it, rename " CLAIM_COPY_FILE " in its directory to kvd.apart, and start it"
#define COPY_ADVICE                                                                                          \
	LOOK_ADVICE ". To let it replace the original, stop the original and remove " CLAIM_COPY_FILE
#define UNLISTED_TEXT "since a restore, the map does not list this shard, and other shards have its ranges"

#define NEW_COPY_FILE CLAIM_COPY_FILE ".new"

static Buf checked_addresses; /* what the map said of this shard at the last check */

static void
set_state(ClaimState state)
{
	atomic_store(&nodestate()->claim, state);
}

static bool
copy_file_says(const char *reason)
{
	bool says = false;
	char *text;
	size_t len;

	if (fs_read_file(CLAIM_COPY_FILE, STATUS_DETAIL_MAX, &text, &len) == ST_OK) {
		says = slice_eq(slice_of(text, len), slice_str(reason));
		free(text);
	}
	return says;
}

/* Why a node with CLAIM_COPY_FILE serves nothing, and what to do. */
static const char *
copy_reason(void)
{
	if (copy_file_says(UNLISTED_TEXT))
		return UNLISTED_TEXT ". " LOOK_ADVICE;
	return copy_file_says(LOST_TEXT)
			   ? LOST_TEXT ". " LOST_ADVICE
			   : "this node is a copy of a shard that was found running elsewhere. " COPY_ADVICE;
}

Status
claim_load(bool apart)
{
	bool copy, restored, readdress;

	if (apart) {
		set_state(CLAIM_HOLDS);
		return ST_OK;
	}
	KV_TRY(fs_exists(CLAIM_COPY_FILE, &copy));
	KV_TRY(fs_exists(CLAIM_RESTORED_FILE, &restored));
	KV_TRY(readdress_is_due(&readdress));
	if (copy)
		elog(LOG_LEVEL_WARNING, "this node serves nothing: %s", copy_reason());
	set_state(copy ? CLAIM_COPY : restored || readdress ? CLAIM_WAITS : CLAIM_UNCHECKED);
	return ST_OK;
}

ClaimState
claim_state(void)
{
	return (ClaimState) atomic_load(&nodestate()->claim);
}

Status
claim_serves(void)
{
	switch (claim_state()) {
	case CLAIM_WAITS:
		return status_fail(ST_STARTING, "this shard does not serve before it knows that its original has "
										"stopped; its log says more");
	case CLAIM_COPY:
		return status_fail(ST_STARTING, "%s", copy_reason());
	default:
		return ST_OK;
	}
}

bool
claim_is_checked(uint32_t generation)
{
	return claim_state() == CLAIM_HOLDS && atomic_load(&nodestate()->claim_generation) == generation;
}

static Status
become_copy(const ShardInfo *self, const char *original)
{
	char text[STATUS_DETAIL_MAX];

	snprintf(text, sizeof text, "this node is a copy of shard %.*s, which runs at %s", (int) self->name.len,
			 (const char *) self->name.data, original);
	KV_TRY(fs_replace_file(CLAIM_COPY_FILE, text, strlen(text)));
	set_state(CLAIM_COPY);
	elog(LOG_LEVEL_WARNING, "%s, so it serves nothing. " COPY_ADVICE, text);
	return ST_OK;
}

Status
claim_check_unlisted(void)
{
	uint64_t number;

	if (ownership_count_own(shard_table(&number)) == 0)
		return ST_OK;
	KV_TRY(fs_replace_file(CLAIM_COPY_FILE, UNLISTED_TEXT, strlen(UNLISTED_TEXT)));
	set_state(CLAIM_COPY);
	elog(LOG_LEVEL_WARNING, "this node serves nothing: %s", copy_reason());
	return claim_serves();
}

/*
 * If the operator accepts the loss, the shard rejoins as if it had been restored from an empty backup. A stop may come
 * between any two steps. So the file to remove appears last, and until then its other name holds the shard back.
 */
static Status
become_lost(void)
{
	KV_TRY(fs_replace_file(NEW_COPY_FILE, LOST_TEXT, strlen(LOST_TEXT)));
	KV_TRY(fs_replace_file(CLAIM_RESTORED_FILE, "", 0));
	KV_TRY(fs_rename(NEW_COPY_FILE, CLAIM_COPY_FILE));
	set_state(CLAIM_COPY);
	KV_TRY(fs_sync_dir("."));
	elog(LOG_LEVEL_WARNING, "this node serves nothing: %s", copy_reason());
	return claim_serves();
}

static Status
check_first_start(uint32_t generation, uint16_t id, Home *h)
{
	bool restored, unfinished, copy;

	if (first_start_of(h, id) == FIRST_START_CONFIRMED)
		return ST_OK;
	KV_TRY(fs_exists(CLAIM_RESTORED_FILE, &restored));
	KV_TRY(fs_exists(NEW_COPY_FILE, &unfinished));
	KV_TRY(fs_exists(CLAIM_COPY_FILE, &copy));
	if (restored && !unfinished && !copy)
		return ST_OK;
	if (first_start_of(h, id) == FIRST_START_LOST)
		return become_lost();
	KV_TRY(readdress_map(h));
	return first_start_ask(generation, id, h);
}

typedef struct OtherMaps {
	Home newest;             /* of those that list this shard */
	const ShardInfo *from;   /* the shard that has it; NULL: there is none */
	const ShardInfo *silent; /* one that has not answered, in this node's map; NULL: all have */
	bool home_knows_all;
	bool is_unlisted; /* a later map lacks this shard */
} OtherMaps;

/* Can no further answer change this shard's ranges? The newest map may list shards that were not asked. */
static bool
are_complete(const OtherMaps *others, const Home *h)
{
	return others->home_knows_all ||
		   (others->silent == NULL && !others->is_unlisted && others->newest.last_shard <= h->last_shard);
}

/* It takes over `other`, the map of shard `from`. */
static Status
compare_map(const Home *h, uint16_t id, const ShardInfo *from, Home *other, OriginalSearch *search,
			OtherMaps *others)
{
	const ShardInfo *self = shard_map_shard(&other->map, id);
	bool later;
	Status st = rejoin_is_later(&other->map, &others->newest.map, &later);

	others->is_unlisted |= self == NULL && other->map.version > h->map.version;
	if (self != NULL && search != NULL && (search->restored || other->map.version > h->map.version))
		original_search(search, self->addresses);
	if (self != NULL && later) {
		home_free(&others->newest);
		others->newest = *other;
		others->from = from;
	} else
		home_free(other);
	return st;
}

/* shard_addresses may name shards that were added after the backup. */
static Status
ask_newer_shards(const Home *h, uint16_t id, OriginalSearch *search, OtherMaps *others)
{
	const ShardInfo *s;
	size_t n;

	KV_TRY(readdress_list(&s, &n));
	for (size_t i = 0; i < n && (search == NULL || !search->found); i++) {
		Home other = { 0 };

		if (home_find(h, s[i].name) == NULL && report_ask_for_map(&s[i], id, &other) == ST_OK)
			KV_TRY(compare_map(h, id, &s[i], &other, search, others));
	}
	return ST_OK;
}

/*
 * The original may have got other addresses since this node's map was stored, so other shards are asked for theirs.
 * `search` may be NULL. Free others->newest, also after a failure.
 */
static Status
ask_others(const Home *h, uint16_t id, OriginalSearch *search, OtherMaps *others)
{
	size_t n;
	const ShardInfo *s = shard_map_shards(&h->map, &n);

	for (size_t i = 0; i < n && (search == NULL || !search->found); i++) {
		Home other = { 0 };

		if (s[i].id == id)
			continue;
		if (report_ask_for_map(&s[i], id, &other) != ST_OK) {
			others->silent = &s[i];
			continue;
		}
		others->home_knows_all |=
			home_shard(&other, id) != NULL && unconfirmed_may_rely_on(&other, s[i].id, h, id);
		KV_TRY(compare_map(h, id, &s[i], &other, search, others));
		if (search != NULL && !search->restored)
			return ST_OK;
	}
	return ask_newer_shards(h, id, search, others);
}

static Status
remove_marker(const char *name)
{
	Status st = fs_unlink(name);

	if (st == ST_NOT_FOUND)
		return ST_OK;
	return st == ST_OK ? fs_sync_dir(".") : st;
}

enum { TAKE_USERS = 1, TAKE_RULES = 2, TAKE_LIMITS = 4 };

static Status
take_from(uint32_t generation, const ShardInfo *from, int what)
{
	ShardLink link = SHARD_LINK_CLOSED;
	bool same = (what & TAKE_USERS) == 0;
	Status st = ST_OK;

	for (int looks = 0; looks < 2 && st == ST_OK && !same; looks++) /* a list is taken at the second look */
		st = users_copy(&link, from->addresses, generation, MAPPER_TIMEOUT_MS, &same);
	if (st == ST_OK && (what & TAKE_RULES) != 0)
		st = rules_copy(&link, from->addresses);
	if (st == ST_OK && (what & TAKE_LIMITS) != 0)
		st = limits_copy(&link, from->addresses, generation);
	link_close(&link);
	if (st != ST_OK)
		return status_prefix(ST_BUSY, "it needs the users, rules and limits of shard %.*s",
							 (int) from->name.len, (const char *) from->name.data);
	return same ? ST_OK : status_fail(ST_BUSY, "the users of the other shards are changing");
}

/*
 * An empty directory knows neither which ranges its shard has by now, nor who has to log in. A coordinator takes the
 * users, rules and limits of shard `from`, which has the newest map, since all shards will copy them from it.
 */
static Status
prepare_after_loss(uint32_t generation, const Home *newest, const ShardInfo *from)
{
	if (from == NULL)
		return status_fail(ST_BUSY,
						   "to continue without its data, it needs another shard whose map lists it");
	if (!map_is_home(newest))
		from = shard_map_shard(&newest->map, home_id(&newest->map));
	return take_from(generation, from, TAKE_USERS | TAKE_RULES | TAKE_LIMITS);
}

/*
 * The rules of a backup do not fit a later map, in which further prefixes may be divided. And without users, anybody
 * could add the first one, which would replace those of all shards.
 */
static Status
prepare_restored_home(uint32_t generation, const ShardInfo *from, bool has_later_map)
{
	bool has_users;

	KV_TRY(users_are_here(&has_users));
	return take_from(generation, from, (has_users ? 0 : TAKE_USERS) | (has_later_map ? TAKE_RULES : 0));
}

/* Until now, shard_addresses has also applied to each later map. */
static Status
end_rejoin(void)
{
	KV_TRY(readdress_done());
	KV_TRY(remove_marker(CLAIM_RESTORED_FILE));
	unconfirmed_set(false);
	return ST_OK;
}

static void
log_silence(const ShardInfo *silent)
{
	static uint16_t logged;

	if (silent == NULL || silent->id == logged)
		return;
	logged = silent->id;
	elog(LOG_LEVEL_WARNING,
		 "this shard was restored, and shard %.*s does not answer at %.*s. Ranges may have moved there, so "
		 "%s. "
		 "If it has moved or was removed, name the present shards in shard_addresses, and restart this node",
		 (int) silent->name.len, (const char *) silent->name.data, (int) silent->addresses.len,
		 (const char *) silent->addresses.data,
		 config.write_before_rejoin ? "writes to them may be dropped later (write_before_rejoin)"
									: "writes are refused until it does");
}

/*
 * The original is not running: this shard takes its place. Each step may be done again. The map is stored after the
 * ranges, because another leader knows only by the map that a loss is not settled yet.
 */
static Status
take_place(uint32_t generation, uint16_t id, Home *h, uint64_t version, OtherMaps *others)
{
	const ShardInfo *from = others->from;
	bool restored, later, complete = are_complete(others, h);
	Home *newest = &others->newest, *map;

	KV_TRY(rejoin_is_later(&newest->map, &h->map, &later));
	map = later || first_start_shows_loss(h, id, newest) ? newest : h;
	KV_TRY(fs_exists(CLAIM_RESTORED_FILE, &restored));
	if (!restored)
		KV_TRY(first_start_compare(generation, id, newest));
	if (map == newest)
		KV_TRY(readdress_map(map));
	if (first_start_of(h, id) == FIRST_START_LOST)
		KV_TRY(prepare_after_loss(generation, newest, from));
	else if (restored && from != NULL && map_is_home(map))
		KV_TRY(prepare_restored_home(generation, from, map == newest));
	if (restored)
		KV_TRY(rejoin_ranges(generation, map));
	if (map_is_home(map) && map->last_move < h->last_move)
		map->last_move = h->last_move;
	if (map_is_home(map))
		KV_TRY(rejoin_as_home(map, restored));
	if (restored)
		first_start_accept(map, id);
	unconfirmed_note(map, id, restored && !complete);
	KV_TRY(map_store(generation, map, version, MAPPER_TIMEOUT_MS));
	return !restored || complete ? end_rejoin() : ST_OK;
}

/* This shard has taken its place while others were silent. If one knows more now, it does so again. */
static Status
confirm_place(uint32_t generation, Home *h, uint64_t version, const ShardInfo *self)
{
	OtherMaps others = { 0 };
	bool later = false, takes_map;
	Status st = ask_others(h, self->id, NULL, &others);
	bool complete = are_complete(&others, h), was_noted = unconfirmed_is_noted(h, self->id);

	if (st == ST_OK)
		st = rejoin_is_later(&others.newest.map, &h->map, &later);
	if (map_is_home(h) && others.newest.map.version > h->map.version) /* it has just made that one itself */
		later = false;
	takes_map = later && (map_is_home(h) || others.newest.last_shard > h->last_shard);
	if (st == ST_OK && (takes_map || !rejoin_ranges_agree(later ? &others.newest : h)))
		set_state(CLAIM_WAITS);
	home_free(&others.newest);
	if (st != ST_OK || claim_state() == CLAIM_WAITS)
		return st;
	if (map_is_home(h) && others.from != NULL)
		KV_TRY(prepare_restored_home(generation, others.from, false));
	unconfirmed_note(h, self->id, !complete);
	if (unconfirmed_is_noted(h, self->id) != was_noted)
		KV_TRY(map_store(generation, h, version, MAPPER_TIMEOUT_MS));
	if (!complete) {
		log_silence(others.silent);
		return ST_OK;
	}
	elog(LOG_LEVEL_LOG, "the other shards have confirmed the ranges of this one");
	return end_rejoin();
}

static Status
check(uint32_t generation, Home *h, uint64_t version, const ShardInfo *self)
{
	OriginalSearch search = { .shard = self, .restored = claim_state() == CLAIM_WAITS };
	OtherMaps others = { 0 };
	bool readdress;
	Status st;

	KV_TRY(readdress_is_due(&readdress));
	KV_TRY(readdress_map(h));
	original_search(&search, self->addresses);
	st = claim_is_checked(generation) ? ST_OK : ask_others(h, self->id, &search, &others);
	if (search.found)
		st = become_copy(self, search.address);
	else if (search.unsure && !readdress)
		st = status_fail(ST_BUSY,
						 "shard %.*s may still run at %s (%s): stop it, or set shard_addresses if another "
						 "program has that address",
						 (int) self->name.len, (const char *) self->name.data, search.address, search.why);
	else if (search.restored && st == ST_OK)
		st = take_place(generation, self->id, h, version, &others);
	home_free(&others.newest);
	return st;
}

/* Somebody who removes the file wants the check once more. */
static Status
look_at_copy_file(void)
{
	bool exists;

	KV_TRY(fs_exists(CLAIM_COPY_FILE, &exists));
	if (!exists)
		set_state(CLAIM_WAITS);
	return ST_OK;
}

Status
claim_check(uint32_t generation, uint16_t id)
{
	uint64_t version;
	Home h = { 0 };
	Buf addresses = { 0 };
	const ShardInfo *self;
	Status st;

	if (claim_state() == CLAIM_COPY)
		KV_TRY(look_at_copy_file());
	if (claim_state() == CLAIM_COPY)
		return ST_OK;
	KV_TRY(map_load(&h, &version));
	self = shard_map_shard(&h.map, id);
	st = self != NULL ? buf_set(&addresses, self->addresses) : ST_OK;
	if (st == ST_OK)
		st = check_first_start(generation, id, &h);
	if (st == ST_OK)
		st = unconfirmed_load(&h, id);
	if (st == ST_OK && self != NULL && claim_is_checked(generation) && fs_is_file(CLAIM_RESTORED_FILE))
		st = confirm_place(generation, &h, version, self);
	if (st == ST_OK && self != NULL &&
		!(claim_is_checked(generation) && slice_eq(self->addresses, slice_buf(&checked_addresses))))
		st = check(generation, &h, version, self);
	if (st == ST_OK)
		st = buf_set(&checked_addresses, slice_buf(&addresses));
	buf_free(&addresses);
	home_free(&h);
	if (st != ST_OK || claim_state() == CLAIM_COPY || claim_is_checked(generation))
		return st;
	atomic_store(&nodestate()->claim_generation, generation);
	set_state(CLAIM_HOLDS);
	procslot_wake(PROC_MOVER);
	return ST_OK;
}

/* The steps of become_lost() in reverse. */
static Status
remove_all_markers(void)
{
	bool copy;

	KV_TRY(fs_exists(CLAIM_COPY_FILE, &copy));
	if (copy) {
		KV_TRY(fs_rename(CLAIM_COPY_FILE, NEW_COPY_FILE));
		KV_TRY(fs_sync_dir("."));
	}
	KV_TRY(remove_marker(CLAIM_RESTORED_FILE));
	return remove_marker(NEW_COPY_FILE);
}

Status
claim_follow(void)
{
	ReplView v;

	/* A follower knows of a loss by the map, and so also learns that it was accepted. */
	if (claim_state() == CLAIM_COPY && fs_is_file(CLAIM_COPY_FILE) && !copy_file_says(LOST_TEXT))
		return ST_OK;
	if (claim_state() == CLAIM_HOLDS && !(unconfirmed_can_be_noted() && fs_is_file(CLAIM_RESTORED_FILE)))
		return ST_OK;
	replstate_view(&v);
	if (v.leader == 0 || v.leader == v.self)
		return ST_OK;
	KV_TRY(readdress_done());
	KV_TRY(remove_all_markers());
	unconfirmed_set(false);
	set_state(CLAIM_HOLDS);
	return ST_OK;
}
