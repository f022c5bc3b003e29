/*
 * mapper.c - the process that keeps the map of shards up to date.
 *
 * Each node needs the map to route requests. The coordinator shard keeps the authoritative map of which shard owns
 * which keys.
 *
 * On each shard's leader, this process reports the shard's ranges and addresses to the coordinator about once a second,
 * or less often if there are many shards. It writes any newer map from the answer to its own log, so that all nodes of
 * the shard have it. Then it starts the moves of key ranges to this shard that the map orders. The coordinator's mapper
 * also sets up added shards, and plans moves for a shard that is being removed or for an automatic rebalance.
 *
 * The process may block while it waits for another shard, and holds no lock meanwhile.
 */
#include "mapper_internal.h"

#include "common/config.h"
#include "common/elog.h"
#include "ipc/procslot.h"
#include "port/proc.h"
#include "storage/shard.h"
#include "storage/joined.h"
#include "storage/spread.h"

/* The basic pause between two reports to the coordinator. */
#define PAUSE_US 1000000
/* Each shard of the map adds this much to the pause, so the coordinator gets at most about 200 reports a second. */
#define PAUSE_SHARD_US 5000
/* The shortest interval between two iterations, however often mapper_hurry() is called. */
#define HURRY_US 100000
/* The interval between two plans while a shard is being emptied. */
#define LEAVE_NS UINT64_C(1000000000)
/* The interval between two plans for the setting rebalance. */
#define BALANCE_NS UINT64_C(60000000000)
#define COMPLAIN_NS UINT64_C(60000000000)

static ShardClient coordinator_client = SHARD_CLIENT_CLOSED;
static Buf report;
/* The generation of this leader in which the coordinator has taken its report. */
static uint32_t heard_generation;

void
mapper_hurry(void)
{
	procslot_wake(PROC_MAPPER);
}

void
mapper_report_again(void)
{
	heard_generation = 0;
}

/* Records a failure of the mapper for kvctl doctor, and logs it at most once a minute. */
static void
complain(const char *what)
{
	static uint64_t last_ns;
	uint64_t now = clock_mono_ns();
	/* The detail of NOT_LEADER is the leader's address, if one is known. */
	const char *why = status_detail()[0] != '\0' ? status_detail() : "this node cannot confirm that it leads";

	troubles_record_failure(what, why);
	if (last_ns != 0 && now - last_ns < COMPLAIN_NS)
		return;
	last_ns = now;
	elog(LOG_LEVEL_WARNING, "%s: %s; trying again", what, why);
}

/* Returns a random time between 0.5 and 1.5 times `us`, so that shards do not ask at the same time. */
static uint64_t
with_jitter(uint64_t us)
{
	uint64_t random = 0;

	if (proc_random(&random, sizeof random) != ST_OK)
		return us;
	return us / 2 + random % us;
}

/* Stores the newer map `news` in this shard's log. *coordinator gets the id of the coordinator in that map. */
static Status
learn(uint32_t generation, const Coordinator *own, uint16_t self, Slice news, uint64_t version,
	  uint16_t *coordinator)
{
	Coordinator h = { 0 };
	Status st = coordinator_decode(&h, news);

	if (st == ST_OK)
		st = first_start_compare(generation, self, &h);
	if (st == ST_OK)
		st = rejoin_offer_map(own, &h);
	unconfirmed_record(&h, self, unconfirmed_is_recorded(own, self));
	if (st == ST_OK)
		st = map_store(generation, &h, version, MAPPER_TIMEOUT_MS);
	if (st == ST_OK && first_start_of(&h, self) == FIRST_START_UNCONFIRMED)
		mapper_hurry();
	*coordinator = coordinator_id(&h.map);
	coordinator_free(&h);
	return st;
}

/*
 * Returns the shard to report to, which is normally the coordinator. With `next`, after a report in vain, the other
 * shards are tried in turn, because the coordinator may have changed. Any of them returns a newer map.
 */
static const ShardInfo *
whom_to_ask(const Coordinator *h, uint16_t self, bool next)
{
	static size_t rotation;
	size_t n;
	const ShardInfo *s = shard_map_shards(&h->map, &n);

	rotation = next ? rotation + 1 : 0;
	if (s[rotation % n].id == self)
		rotation++;
	return s + rotation % n;
}

/*
 * Sends this shard's report, and stores any newer map from the answer. Sets *users if this shard has the coordinator's
 * users.
 */
static Status
report_to_coordinator(uint32_t generation, const Coordinator *h, uint64_t version, uint16_t self, bool *users)
{
	static bool in_vain;
	const ShardInfo *to = whom_to_ask(h, self, in_vain);
	uint16_t coordinator = coordinator_id(&h->map);
	Slice news;

	in_vain = true;
	KV_TRY(map_call(&coordinator_client, to->addresses, PROTO_MAP_REPORT, slice_buf(&report), &news));
	if (news.len > 0)
		KV_TRY(learn(generation, h, self, news, version, &coordinator));
	in_vain = news.len == 0 && to->id != coordinator;
	if (to->id == coordinator)
		heard_generation = generation;
	return to->id == coordinator ? shared_follow(&coordinator_client, generation, h, to, users) : ST_OK;
}

static void
found_shards(const Coordinator *h)
{
	size_t n;
	const ShardInfo *s = shard_map_shards(&h->map, &n);

	for (size_t i = 0; i < n; i++)
		if (!coordinator_shards(h)[i].founded && join_found(s[i].id, MAPPER_TIMEOUT_MS) != ST_OK)
			complain("a new shard could not be founded yet");
}

/* Is any shard to be emptied, but not empty yet? */
static bool
is_leaving(const Coordinator *h)
{
	size_t n;

	(void) shard_map_shards(&h->map, &n);
	for (size_t i = 0; i < n; i++)
		if (coordinator_is_leaving(h, i))
			return true;
	return false;
}

/*
 * Plans moves without a request: for shards that are being removed, and for all shards if the setting rebalance is on.
 */
static void
plan(const Coordinator *h)
{
	static uint64_t last_ns;
	uint64_t now = clock_mono_ns();
	bool leaving = is_leaving(h);
	Buf text = { 0 };
	size_t n, planned;

	(void) coordinator_moves(h, &n);
	if (n > 0 || h->paused || !(leaving || config.rebalance) ||
		(last_ns != 0 && now - last_ns < (leaving ? LEAVE_NS : BALANCE_NS)))
		return;
	last_ns = now;
	if (plan_moves(false, false, MAPPER_TIMEOUT_MS, &text, &planned) != ST_OK)
		complain("moves between shards could not be planned");
	else if (planned > 0)
		elog(LOG_LEVEL_LOG, "data moves between shards: %.*s", (int) text.len, (const char *) text.data);
	buf_free(&text);
}

/*
 * Sends the map to the other shards if the coordinator's addresses have all changed, since they may know none that
 * reaches it. `before` is the map before the coordinator's own report.
 */
static Status
tell_others(const Coordinator *before)
{
	uint64_t version;
	Coordinator h = { 0 };
	Status st = map_load(&h, &version);
	const ShardInfo *was = shard_map_shard(&before->map, coordinator_id(&before->map));
	const ShardInfo *is = shard_map_shard(&h.map, was->id);

	if (is != NULL && !slice_eq(is->addresses, was->addresses) && !own_nodes_are_among(was->addresses))
		announce_begin();
	if (st == ST_OK && map_is_coordinator(&h))
		st = announce_map(&h);
	coordinator_free(&h);
	return st;
}

static Status
report_to_self(uint32_t generation, const Coordinator *h)
{
	Buf news = { 0 };
	Status st = map_take_report(slice_buf(&report), MAPPER_TIMEOUT_MS, &news);

	buf_free(&news);
	if (st == ST_OK) {
		heard_generation = generation;
		st = tell_others(h);
	}
	found_shards(h);
	if (shared_lead(generation, h) != ST_OK)
		complain("users, limits and rules cannot be brought up to date");
	/* While this shard is unconfirmed, a plan would be based on an outdated map, and would change the rules. */
	if (claim_refuses_writes(generation))
		return st;
	if (h->moves.buf.len > 0 || !rules_have(spread_rules(), SPREAD_GATHERING))
		plan(h);
	else if (gather_continue() != ST_OK)
		complain("a prefix cannot be gathered yet");
	return st;
}

/* Logs the step COMING for each running move to this shard that has not begun here. */
static Status
begin_moves(uint32_t generation, const Coordinator *h)
{
	size_t n;
	const CoordinatorMove *m = coordinator_moves(h, &n);

	for (size_t i = 0; i < n; i++) {
		uint64_t number, position;
		const Ownership *o = shard_table(&number);
		const OwnedRange *r;
		MoveStep s = {
			.kind = STEP_COMING, .other = m[i].from, .move = m[i].move, .start = m[i].start, .end = m[i].end
		};

		if (m[i].state != COORDINATOR_MOVES || m[i].to != o->self)
			continue;
		r = &o->range[ownership_find(o, slice_of(NULL, 0), slice_of(s.start.bytes, s.start.len))];
		if (r->move >= s.move)
			continue;
		if (s.end.len == 0 && !h->grew && !range_is_kept(r))
			/* The move would wipe the databases that an older release has left here. */
			KV_TRY(check_databases());
		if (kept_check_return(h, &s.start, &s.end) == ST_OK)
			KV_TRY(kvstore_shard_step(generation, &s, MAPPER_TIMEOUT_MS, &position));
		else
			complain("a move to this shard waits");
	}
	return ST_OK;
}

/*
 * Returns whether the map no longer lists this shard, and logs that once. Clients can still log in at its nodes, so the
 * shard continues to copy the users.
 */
static bool
notice_removal(const Coordinator *h, uint16_t self)
{
	static bool logged;
	bool removed = shard_map_shard(&h->map, self) == NULL;

	if (removed && !logged)
		elog(LOG_LEVEL_WARNING, "this shard was removed: its nodes can be stopped");
	logged = removed;
	return removed;
}

static Status
keep_up(uint32_t generation, uint64_t *nap_us)
{
	uint64_t version, number;
	const Ownership *o = shard_table(&number);
	Coordinator h = { 0 };
	bool users = false, is_member, salvages = o != NULL && ownership_has_salvaged(o);
	Status st = map_load(&h, &version);

	if (st == ST_OK && o != NULL) {
		*nap_us = PAUSE_US + PAUSE_SHARD_US * (ARRAY_COUNT(h.map.shards));
		st = report_make(&h, heard_generation != generation, &report);
	}
	if (st == ST_OK && o != NULL) {
		users = o->self == coordinator_id(&h.map);
		st = users ? report_to_self(generation, &h)
				   : report_to_coordinator(generation, &h, version, o->self, &users);
	}
	/* During a salvage, the report lacks a range that this shard's own map shows, so the next one is complete again. */
	if (salvages)
		mapper_report_again();
	if (st == ST_OK && o != NULL)
		st = map_load(&h, &version);
	if (st == ST_OK && o != NULL && shard_map_shard(&h.map, o->self) == NULL)
		st = claim_check_unlisted();
	is_member = st == ST_OK && o != NULL && !notice_removal(&h, o->self);
	if (is_member && first_start_of(&h, o->self) == FIRST_START_UNCONFIRMED)
		*nap_us = HURRY_US;
	if (is_member)
		st = kept_clean_up(generation, &h);
	/* Without the coordinator's users, any client could read keys here that need a login there. */
	if (st == ST_OK && is_member && users)
		st = begin_moves(generation, &h);
	coordinator_free(&h);
	return st;
}

/* Clients wait for the confirmation, so the mapper asks again soon. */
static void
confirm(uint16_t id, uint64_t *nap_us)
{
	if (confirmation_ask(id) != ST_OK)
		complain("this node cannot ask whether its shard was given up");
	if (confirmation_is_missing())
		*nap_us = HURRY_US;
}

Status
mapper_step(uint64_t *nap_us)
{
	static uint64_t last_ns;
	uint32_t generation = wal_generation();
	uint64_t number, now = clock_mono_ns();
	const Ownership *o;
	Status st;

	*nap_us = PAUSE_US;
	if (now - last_ns < UINT64_C(1000) * HURRY_US) {
		*nap_us = HURRY_US;
		return ST_OK;
	}
	last_ns = now;
	troubles_watch(shard_number() != 0 && wal_generation_open(generation));
	o = shard_table(&number);
	if (o == NULL || !wal_generation_open(generation)) {
		shard_client_close(&coordinator_client);
		if (claim_state() == CLAIM_UNCHECKED || claim_state() == CLAIM_WAITS)
			*nap_us = HURRY_US;
		if (o != NULL)
			confirm(o->self, nap_us);
		return claim_follow();
	}
	st = claim_check(generation, o->self);
	if (st != ST_OK) {
		if (wal_generation_open(generation) && st != ST_STARTING)
			complain("this shard cannot join the others yet");
		/* Clients of a new set of shards wait for this check. */
		if (first_start_is_asking())
			*nap_us = HURRY_US;
		return ST_OK;
	}
	if (claim_state() == CLAIM_COPY)
		return ST_OK;
	confirm(map_self(), nap_us);
	/* If this node no longer leads, the new leader updates the map. */
	if (keep_up(generation, nap_us) != ST_OK && claim_state() != CLAIM_COPY &&
		wal_generation_open(generation))
		complain("the map of shards cannot be brought up to date");
	joined_save(0);
	if (confirmation_is_missing())
		*nap_us = HURRY_US;
	*nap_us = with_jitter(*nap_us);
	return ST_OK;
}
