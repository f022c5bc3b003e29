/*
 * unconfirmed.c - a restored shard takes no writes while a silent shard may have got one of its ranges (rule M19).
 *
 * That lasts as long as its leader has CLAIM_RESTORED_FILE. From feature level 6 on, the shard also notes it in its own
 * map. So the next leader continues the comparison, and other shards know whether they can rely on their coordinator.
 */
#include "mapper_internal.h"

#include "common/config.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "port/fs.h"

static bool is_noted_in_map; /* in a backend, as of claim_look() */

bool
unconfirmed_can_be_noted(void)
{
	return kvstore_level_allows(LEVEL_REJOIN);
}

bool
unconfirmed_is_noted(const Home *h, uint16_t id)
{
	const HomeShard *s = home_shard(h, id);

	return s != NULL && s->unconfirmed;
}

void
unconfirmed_note(Home *h, uint16_t id, bool unconfirmed)
{
	HomeShard *s = home_shard(h, id);

	if (s != NULL)
		s->unconfirmed = unconfirmed && unconfirmed_can_be_noted();
}

/* The coordinator learns of the end of a move only from its target. */
bool
unconfirmed_may_rely_on(const Home *theirs, uint16_t other, const Home *own, uint16_t id)
{
	size_t n;
	const HomeMove *m = home_moves(theirs, &n);

	if (!unconfirmed_can_be_noted() || other != home_id(&theirs->map) ||
		theirs->map.version < own->map.version || unconfirmed_is_noted(theirs, other))
		return false;
	for (size_t i = 0; i < n; i++)
		if (m[i].move != 0 && (m[i].from == id || m[i].to == id))
			return false;
	return true;
}

void
unconfirmed_set(bool unconfirmed)
{
	if (atomic_exchange(&nodestate()->claim_unconfirmed, unconfirmed) && !unconfirmed)
		procslot_wake(PROC_MOVER);
}

Status
unconfirmed_load(const Home *own, uint16_t id)
{
	bool has_file, is_noted = unconfirmed_is_noted(own, id);

	KV_TRY(fs_exists(CLAIM_RESTORED_FILE, &has_file));
	unconfirmed_set(has_file || is_noted);
	return is_noted && !has_file ? fs_replace_file(CLAIM_RESTORED_FILE, "", 0) : ST_OK;
}

void
claim_look(const Home *own, uint16_t id)
{
	is_noted_in_map = unconfirmed_is_noted(own, id);
}

bool
claim_refuses_writes(uint32_t generation)
{
	return (atomic_load(&nodestate()->claim_unconfirmed) ||
			(is_noted_in_map && !claim_is_checked(generation))) &&
		   !config.write_before_rejoin;
}
