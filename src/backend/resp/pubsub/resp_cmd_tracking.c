/*
 * resp_cmd_tracking.c - CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO (resp_tracking.h).
 *
 * A client that caches values turns *tracking* on, and is then sent an invalidation when such a key changes. This file
 * checks the options, and resp_tracking.c follows the keys. REDIRECT names another connection, perhaps of another
 * process. So it is looked up in the shared table of connections, where each has a row (*seat*) with its client entry.
 */
#include <stdlib.h>

#include "backend/history.h"
#include "common/integer.h"
#include "resp_answer.h"
#include "syntax/resp_argument.h"
#include "resp_commands.h"
#include "resp_feed.h"
#include "resp_roster.h"
#include "resp_tracking.h"
#include "syntax/resp_word.h"

#define PREFIXES_MAX 256

/* The arguments of CLIENT TRACKING. The functions that check them fail with Redis' messages. */
typedef struct Wish {
	TrackingOptions o;
	Slice prefix[PREFIXES_MAX];
	size_t prefixes;
} Wish;

static Status
take_redirect(RespClient *k, Slice arg, TrackingOptions *o)
{
	ConnectionView v;
	RespClientEntry entry;
	int64_t id;

	if (o->redirect != 0)
		return resp_mistake("A client can only redirect to a single other client");
	if (!integer_parse(arg, &id))
		return resp_mistake("value is not an integer or out of range");
	resp_roster_enter(k);
	op_end_read(&k->client);
	for (int seat = 0; seat < seats_high_water(); seat++) {
		if (!resp_roster_read(seat, &entry) || entry.id != (uint64_t) id || !activity_read(seat, &v))
			continue;
		if (!connection_is_mine(&v))
			return status_fail(ST_DENIED,
							   "invalidations can be redirected only to a client of the same user");
		/* A client of RESP2 gets nothing before it subscribes, as in Redis. */
		if (entry.version == 3 && !entry.listens && seat != my_client->seat)
			return resp_mistake(
				"the client that you redirect to has to subscribe to __redis__:invalidate first");
		o->redirect = entry.id;
		o->redirect_seat = seat;
		return ST_OK;
	}
	return resp_mistake("The client ID you want redirect to does not exist");
}

static Status
take_prefix(Slice arg, Wish *w)
{
	if (w->prefixes == PREFIXES_MAX || arg.len > op_key_max())
		return status_fail(ST_BAD_REQUEST, "a client may track %d prefixes of at most %zu bytes",
						   PREFIXES_MAX, op_key_max());
	w->prefix[w->prefixes++] = arg;
	return ST_OK;
}

static Status
take_options(RespClient *k, const RespRequest *r, Wish *w)
{
	for (int i = 3; i < r->n; i++) {
		Slice word = r->arg[i];

		if (resp_is_word(word, "redirect") && i + 1 < r->n)
			KV_TRY(take_redirect(k, r->arg[++i], &w->o));
		else if (resp_is_word(word, "prefix") && i + 1 < r->n)
			KV_TRY(take_prefix(r->arg[++i], w));
		else if (resp_is_word(word, "bcast"))
			w->o.bcast = true;
		else if (resp_is_word(word, "optin"))
			w->o.optin = true;
		else if (resp_is_word(word, "optout"))
			w->o.optout = true;
		else if (resp_is_word(word, "noloop"))
			w->o.noloop = true;
		else
			return resp_mistake("syntax error");
	}
	return ST_OK;
}

#define SWITCH_BACK                                                                                          \
	"before disabling tracking for this client, and then re-enabling it with a different mode."

/*
 * Checks that the requested modes go together, and with the present options `before`, which are NULL if tracking is
 * off.
 */
static Status
check_modes(const TrackingOptions *before, const Wish *w)
{
	const TrackingOptions *o = &w->o;

	if (!o->bcast && w->prefixes > 0)
		return resp_mistake("PREFIX option requires BCAST mode to be enabled");
	if (before != NULL && before->bcast != o->bcast)
		return resp_mistake("You can't switch BCAST mode on/off " SWITCH_BACK);
	if (o->bcast && (o->optin || o->optout))
		return resp_mistake("OPTIN and OPTOUT are not compatible with BCAST");
	if (o->optin && o->optout)
		return resp_mistake("You can't specify both OPTIN mode and OPTOUT mode");
	if (before != NULL && ((o->optin && before->optout) || (o->optout && before->optin)))
		return resp_mistake("You can't switch OPTIN/OPTOUT mode " SWITCH_BACK);
	return ST_OK;
}

static Status
check_apart(Slice prefix, const char *which, Slice other)
{
	if (!slice_has_prefix(prefix, other) && !slice_has_prefix(other, prefix))
		return ST_OK;
	return status_fail(
		ST_BAD_REQUEST,
		"Prefix '%.*s' overlaps with %s prefix '%.*s'. Prefixes for a single client must not overlap.",
		RESP_SHOWN(prefix), which, RESP_SHOWN(other));
}

static Status
check_prefixes(const struct RespTracking *t, const Wish *w)
{
	size_t had = t != NULL ? t->prefixes.n : 0;

	if (had + w->prefixes > PREFIXES_MAX)
		return status_fail(ST_BAD_REQUEST, "a client may track %d prefixes", PREFIXES_MAX);
	for (size_t i = 0; i < w->prefixes; i++) {
		for (size_t j = 0; j < had; j++)
			KV_TRY(check_apart(w->prefix[i], "an existing", *(const Slice *) key_table_at(&t->prefixes, j)));
		for (size_t j = i + 1; j < w->prefixes; j++)
			KV_TRY(check_apart(w->prefix[i], "another provided", w->prefix[j]));
	}
	return ST_OK;
}

/* Turns tracking on, or changes it. *broken is set after a failure that has left tracking half set up. */
static Status
turn_on(RespClient *k, const Wish *w, bool *broken)
{
	KV_TRY(check_modes(k->tracking != NULL ? &k->tracking->o : NULL, w));
	KV_TRY(check_prefixes(k->tracking, w));
	*broken = k->tracking == NULL;
	KV_TRY(resp_tracking_begin(k, &w->o));
	*broken = true;
	if (w->o.bcast && w->prefixes == 0)
		KV_TRY(resp_tracking_add_prefix(k, slice_str("")));
	for (size_t i = 0; i < w->prefixes; i++)
		KV_TRY(resp_tracking_add_prefix(k, w->prefix[i]));
	*broken = false;
	return ST_OK;
}

/*
 * The RespHandler that waits for the events of other shards before it answers. While a shard does not answer, the keys
 * of other shards are invalidated as soon as they are read.
 */
static Status
await_other_shards(RespClient *k, const RespRequest *unused)
{
	(void) unused;
	return remote_await(&k->tracking->remote) == ST_PARKED ? ST_PARKED : resp_ok(k);
}

static Status
cmd_tracking(RespClient *k, const RespRequest *r)
{
	Wish w = { .prefixes = 0 };
	bool was_on = k->tracking != NULL, broken = false;
	Status st = take_options(k, r, &w);

	if (st == ST_OK && resp_is_word(r->arg[2], "on")) {
		KV_TRY(op_await_history(&k->client));
		st = turn_on(k, &w, &broken);
	} else if (st == ST_OK && resp_is_word(r->arg[2], "off")) {
		resp_tracking_end(k);
	} else if (st == ST_OK) {
		st = resp_mistake("syntax error");
	}
	if (broken) {
		resp_tracking_end(k);
		/* The client must not continue to trust its cache. */
		k->client.closing |= was_on;
	}
	resp_feed_settle(k);
	if (st == ST_OK && k->tracking != NULL)
		return resp_continue_with(k, r, await_other_shards);
	return st == ST_OK ? resp_ok(k) : resp_feed_refuse(k, st);
}

static Status
cmd_caching(RespClient *k, const RespRequest *r)
{
	struct RespTracking *t = k->tracking;
	bool yes = resp_is_word(r->arg[2], "yes");

	if (t == NULL)
		return resp_error(
			k, "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
			   "OPTOUT mode enabled");
	if (!yes && !resp_is_word(r->arg[2], "no"))
		return resp_error(k, "ERR syntax error");
	if (yes ? !t->o.optin : !t->o.optout)
		return resp_error(k, "ERR CLIENT CACHING %s is only valid when tracking is enabled in %s mode.",
						  yes ? "YES" : "NO", yes ? "OPTIN" : "OPTOUT");
	t->caching = true;
	return resp_ok(k);
}

static Status
cmd_getredir(RespClient *k, const RespRequest *r)
{
	(void) r;
	return resp_int(k, k->tracking != NULL ? (int64_t) k->tracking->o.redirect : -1);
}

static Status
put_flags(RespClient *k, const struct RespTracking *t)
{
	const struct {
		bool set;
		const char *word;
	} flags[] = {
		{ k->tracking == NULL, "off" },
		{ k->tracking != NULL, "on" },
		{ t->o.bcast, "bcast" },
		{ t->o.optin, "optin" },
		{ t->o.optin && t->caching, "caching-yes" },
		{ t->o.optout, "optout" },
		{ t->o.optout && t->caching, "caching-no" },
		{ t->o.noloop, "noloop" },
		{ t->broken, "broken_redirect" },
	};
	size_t n = 0;

	for (size_t i = 0; i < sizeof flags / sizeof *flags; i++)
		n += flags[i].set;
	KV_TRY(resp_set(k, n));
	for (size_t i = 0; i < sizeof flags / sizeof *flags; i++)
		if (flags[i].set)
			KV_TRY(resp_text(k, flags[i].word));
	return ST_OK;
}

static Status
put_prefixes(RespClient *k, const KeyTable *prefixes)
{
	/* There is room for one more, because the empty prefix may have been added last. */
	Slice sorted[PREFIXES_MAX + 1];

	for (size_t i = 0; i < prefixes->n; i++)
		sorted[i] = *(const Slice *) key_table_at(prefixes, i);
	qsort(sorted, prefixes->n, sizeof *sorted, slice_order);
	KV_TRY(resp_array(k, prefixes->n));
	for (size_t i = 0; i < prefixes->n; i++)
		KV_TRY(resp_bulk(k, sorted[i]));
	return ST_OK;
}

static Status
cmd_trackinginfo(RespClient *k, const RespRequest *r)
{
	static const struct RespTracking off;
	const struct RespTracking *t = k->tracking != NULL ? k->tracking : &off;

	KV_TRY(resp_map(k, 3));
	KV_TRY(resp_text(k, "flags"));
	KV_TRY(put_flags(k, t));
	KV_TRY(resp_text(k, "redirect"));
	KV_TRY(cmd_getredir(k, r));
	KV_TRY(resp_text(k, "prefixes"));
	return put_prefixes(k, &t->prefixes);
}

/* The newest version that any client may have been told of, also by an earlier leader. */
static Status
newest_told(Client *c, uint64_t *version)
{
	KV_TRY(
		op_begin_read(c, &(ReadOptions){ .freshness = READ_LINEARIZABLE, .timeout_ms = RESP_DEADLINE_MS }));
	*version = shard_version(c->snapshot.at - 1);
	op_end_read(c);
	return ST_OK;
}

/*
 * Carries out KVD WRITTEN, with which a follower asks which records its connection has written here, for NOLOOP or
 * after a CALL. A handover empties that list. So the answer ends with a pair without operations, whose version none of
 * those writes exceeds.
 */
static Status
cmd_kvd_written(RespClient *k, const RespRequest *r)
{
	OwnWrites own;
	uint64_t newest = 0;
	Status st;

	(void) r;
	if (!k->router.from_node)
		return resp_array(k, 0);
	st = newest_told(&k->client, &newest);
	if (st != ST_OK)
		return resp_refuse(k, st);
	own_writes_list(&own);
	KV_TRY(resp_array(k, 2 * (size_t) own.n + 2));
	for (uint32_t i = 0; i < own.n; i++) {
		KV_TRY(resp_int(k, (int64_t) own.record[i].version));
		KV_TRY(resp_int(k, own.record[i].ops));
	}
	KV_TRY(resp_int(k, (int64_t) newest));
	return resp_int(k, 0);
}

const RespCommand resp_tracking_commands[] = {
	{ "client|caching", cmd_caching, 3, RESP_ALONE | RESP_NO_MULTI | RESP_OF_CONNECTION, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_WATCH, "connection", "YES|NO",
	  "Sets whether the keys of the next command are tracked." },
	{ "client|getredir", cmd_getredir, 2, RESP_ALONE | RESP_OF_CONNECTION, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_WATCH, "connection", "", "Returns the client that gets this connection's invalidations." },
	{ "client|tracking", cmd_tracking, -3, RESP_ALONE | RESP_NO_MULTI | RESP_OF_CONNECTION, ACCESS_KEYS,
	  RESP_NO_KEYS, PROTO_WATCH, "connection",
	  "ON|OFF [REDIRECT client-id] [PREFIX prefix] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]",
	  "Tells the client when keys change that it may have cached." },
	{ "client|trackinginfo", cmd_trackinginfo, 2, RESP_ALONE | RESP_OF_CONNECTION, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_WATCH, "connection", "", "Describes the tracking of this connection." },
	{ "kvd|written", cmd_kvd_written, 2, RESP_ALONE | RESP_NO_MULTI, ACCESS_FREE, RESP_NO_KEYS, PROTO_WATCH,
	  "cluster", "",
	  "Returns the versions of the newest writes that a follower has forwarded on this connection." },
	{ 0 },
};
