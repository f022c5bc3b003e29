/*
 * resp_cmd_pubsub.c - PUBSUB, and the commands by which followers have their subscribers counted (resp_announce.h).
 *
 * Subscribers may be at any node, and only the leader's table of channels counts those of the whole shard. So the
 * leader answers all of these commands. A *census* adds the counts of other shards (resp_census.h). A list of channels
 * has only those that the client may read.
 */
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_census.h"
#include "resp_commands.h"
#include "resp_feed.h"
#include "resp_listeners.h"
#include "syntax/resp_match.h"
#include "resp_subscribe.h"
#include "syntax/resp_word.h"

/* The steps that matching a pattern may take for each byte of the names, as in KEYS. */
#define PATTERN_STEPS 32

/*
 * Checks that the client may be given counts of subscribers. A node that has lost the lead must not give its own counts
 * to a follower.
 */
static Status
check_asker(const RespClient *k)
{
	if (k->router.from_node && !replstate_may_lead())
		return replstate_not_leader();
	return permissions_login_valid();
}

static SubscriptionKind
kind_of(const RespRequest *r)
{
	return strstr(r->command->name, "shard") != NULL ? TO_SHARD_CHANNEL : TO_CHANNEL;
}

/* Append a Slice for each name that the request asks for, and that the client may read. */
static Status
choose_names(const RespRequest *r, const KeyTable *rows, SliceArray *names)
{
	int64_t steps = PATTERN_STEPS * (int64_t) RESP_CHANNEL_BYTES;

	for (size_t i = 0; i < rows->n && steps >= 0; i++) {
		Slice name = ((const CensusRow *) key_table_at(rows, i))->name;

		if (permissions_channel(name, PERM_READ) == ST_OK &&
			(r->n == 2 || resp_match_within(r->arg[2], name, &steps)))
			KV_TRY(buf_append(&names->buf, &name, sizeof name));
	}
	return steps >= 0 ? ST_OK : status_fail(ST_BAD_REQUEST, "matching this pattern takes too long");
}

static Status
put_names(RespClient *k, const SliceArray *names)
{
	const Slice *name = names->items;

	KV_TRY(resp_array(k, ARRAY_COUNT(*names)));
	for (size_t i = 0; i < ARRAY_COUNT(*names); i++)
		KV_TRY(resp_bulk(k, name[i]));
	return ST_OK;
}

/* Handles a count of subscribers that has parked or failed with st. */
static Status
without_census(RespClient *k, Status st)
{
	return st == ST_PARKED ? st : resp_feed_refuse(k, st);
}

/* The RespHandler that answers PUBSUB CHANNELS, and is called again after the client has parked. */
static Status
answer_channels(RespClient *k, const RespRequest *r)
{
	Census c = { .kind = kind_of(r) };
	SliceArray names = { 0 };
	Status st = resp_census(k, &c);

	if (st == ST_OK)
		st = choose_names(r, &c.rows, &names);
	st = st == ST_OK ? put_names(k, &names) : without_census(k, st);
	key_table_free(&c.rows);
	buf_free(&names.buf);
	return st;
}

/* Runs PUBSUB CHANNELS and PUBSUB SHARDCHANNELS. */
static Status
cmd_channels(RespClient *k, const RespRequest *r)
{
	Status st;

	if (r->n > 3)
		return resp_error(k,
						  "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try PUBSUB HELP.",
						  RESP_SHOWN(r->arg[1]));
	st = check_asker(k);
	return st == ST_OK ? resp_continue_with(k, r, answer_channels) : resp_refuse(k, st);
}

/* Appends names and their counts: those that were asked for if as_asked is set, or else all rows. */
static Status
put_counts(RespClient *k, const Census *c, bool as_asked)
{
	size_t n = as_asked ? c->n : c->rows.n;

	KV_TRY(resp_array(k, 2 * n));
	for (size_t i = 0; i < n; i++) {
		const CensusRow *row = as_asked ? key_table_find(&c->rows, c->names[i]) : key_table_at(&c->rows, i);

		KV_TRY(resp_bulk(k, row->name));
		KV_TRY(resp_int(k, row->subscribers));
	}
	return ST_OK;
}

/* The RespHandler that answers PUBSUB NUMSUB, and is called again after the client has parked. */
static Status
answer_numsub(RespClient *k, const RespRequest *r)
{
	Census c = { .kind = kind_of(r), .names = r->arg + 2, .n = (size_t) r->n - 2 };
	Status st = c.n > 0 ? resp_census(k, &c) : ST_OK;

	st = st == ST_OK ? put_counts(k, &c, true) : without_census(k, st);
	key_table_free(&c.rows);
	return st;
}

/* Runs PUBSUB NUMSUB and PUBSUB SHARDNUMSUB. */
static Status
cmd_numsub(RespClient *k, const RespRequest *r)
{
	Status st = check_asker(k);

	for (int i = 2; i < r->n && st == ST_OK; i++)
		st = permissions_channel(r->arg[i], PERM_READ);
	return st == ST_OK ? resp_continue_with(k, r, answer_numsub) : resp_refuse(k, st);
}

/* The RespHandler that answers PUBSUB NUMPAT, and is called again after the client has parked. */
static Status
answer_numpat(RespClient *k, const RespRequest *unused)
{
	Census c = { .kind = TO_PATTERN };
	Status st = resp_census(k, &c);

	(void) unused;
	st = st == ST_OK ? resp_int(k, (int64_t) c.rows.n) : without_census(k, st);
	key_table_free(&c.rows);
	return st;
}

static Status
cmd_numpat(RespClient *k, const RespRequest *r)
{
	Status st = check_asker(k);

	return st == ST_OK ? resp_continue_with(k, r, answer_numpat) : resp_refuse(k, st);
}

static bool
take_kind(Slice word, SubscriptionKind *kind)
{
	int64_t n;

	if (!integer_parse(word, &n) || n < 0 || n >= SUBSCRIPTION_KINDS)
		return false;
	*kind = (SubscriptionKind) n;
	return true;
}

/*
 * Runs KVD CENSUS, by which a node asks for this shard's subscriber counts. Any client can claim to be a node, so it
 * gets only the names that its user may read.
 */
static Status
cmd_census(RespClient *k, const RespRequest *r)
{
	Census c = { .names = r->arg + 3, .n = (size_t) r->n - 3 };
	Status st;

	if (!k->router.from_node || !take_kind(r->arg[2], &c.kind))
		return resp_error(k, "ERR only nodes send this command, with a kind of 0 to 2");
	st = check_asker(k);
	if (st == ST_OK)
		st = resp_census_of_shard(&c);
	for (size_t i = c.rows.n; i-- > 0;) {
		CensusRow *row = key_table_at(&c.rows, i);

		/* Any grant for a named channel is enough, because a publisher is told the number, too. */
		if (c.n > 0 && permissions_grant_any_channel(row->name))
			continue;
		if (permissions_channel(row->name, PERM_READ) != ST_OK)
			key_table_remove(&c.rows, row);
	}
	st = st == ST_OK ? put_counts(k, &c, false) : resp_refuse(k, st);
	key_table_free(&c.rows);
	return st;
}

/* Returns the id with which a KVD LISTEN COUNTS begins (TALLY_ID_PREFIX), or 0. */
static uint32_t
tally_id_of(const RespRequest *r)
{
	Slice prefix = slice_str(TALLY_ID_PREFIX);

	if (r->n < 7 || !slice_eq(r->arg[5], slice_str("0")) || r->arg[6].len != prefix.len + sizeof(uint32_t) ||
		!slice_has_prefix(r->arg[6], prefix))
		return 0;
	return get_u32(r->arg[6].data + prefix.len);
}

/* Runs KVD LISTEN COUNTS serial [kind count name ...]. If the table is full, the counts that fall are still applied. */
static Status
take_counts(RespClient *k, const RespRequest *r)
{
	bool full = false;
	SubscriptionKind kind;
	int64_t n;

	if (r->n % 3 != 1 || !integer_parse(r->arg[3], &n) || n < 0)
		return status_fail(ST_BAD_REQUEST, "syntax error");
	KV_TRY(check_asker(k));
	KV_TRY(resp_listeners_expect(k, (uint64_t) n, tally_id_of(r)));
	for (int i = 4; i < r->n; i += 3) {
		if (!take_kind(r->arg[i], &kind) || !integer_parse(r->arg[i + 1], &n) || n < 0)
			return status_fail(ST_BAD_REQUEST, "syntax error");
		full |= resp_listeners_set(k, kind, r->arg[i + 2], (uint64_t) n) != ST_OK;
	}
	return full ? resp_channels_full() : ST_OK;
}

/* Runs KVD LISTEN and KVD UNLISTEN. */
static Status
cmd_listen(RespClient *k, const RespRequest *r)
{
	bool listen = resp_command_is(r->command, "kvd|listen");
	/* The position is read first, so that the subscriber gets each message whose answer counts it. */
	Lsn applied = kvstore_applied();
	SubscriptionKind kind;
	Status st;

	if (k->router.from_node && listen && resp_is_word(r->arg[2], "counts")) {
		st = take_counts(k, r);
	} else if (k->router.from_node && listen && resp_is_word(r->arg[2], "check") &&
			   take_kind(r->arg[3], &kind)) {
		st = check_asker(k);
		for (int i = 4; i < r->n && st == ST_OK; i++)
			st = resp_may_subscribe(kind, r->arg[i], true);
	} else if (k->router.from_node && take_kind(r->arg[2], &kind)) {
		st = check_asker(k);
		for (int i = 3; i < r->n && st == ST_OK; i++)
			st = resp_listeners_set(k, kind, r->arg[i], listen);
	} else {
		return resp_error(k, "ERR only followers send this command, with a kind of 0 to 2");
	}
	resp_feed_settle(k);
	if (st == ST_NOT_FOUND)
		return buf_append_slice(&k->client.out, slice_str(TALLY_UNKNOWN));
	return st == ST_OK ? resp_int(k, (int64_t) applied) : resp_refuse(k, st);
}

#define COUNTS (RESP_ALONE | RESP_IN_SCRIPT | RESP_LEADER | RESP_PUBSUB)

const RespCommand resp_pubsub_commands[] = {
	{ "kvd|census", cmd_census, -3, RESP_ALONE | RESP_NO_MULTI, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH,
	  "cluster", "kind [channel ...]", "Counts this shard's subscribers for another shard." },
	{ "kvd|listen", cmd_listen, -4, RESP_ALONE | RESP_NO_MULTI, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH,
	  "cluster", "kind channel [channel ...]",
	  "Counts the subscriptions of a follower's client until the connection ends." },
	{ "kvd|unlisten", cmd_listen, -4, RESP_ALONE | RESP_NO_MULTI, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH,
	  "cluster", "kind channel [channel ...]", "Stops counting these subscriptions." },
	{ "pubsub", cmd_numpat, -2, COUNTS | RESP_PARENT, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH, "pubsub", "",
	  "Commands about subscriptions." },
	{ "pubsub|channels", cmd_channels, -2, COUNTS, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH, "pubsub",
	  "[pattern]", "Lists the channels that have subscribers." },
	{ "pubsub|numpat", cmd_numpat, 2, COUNTS, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH, "pubsub", "",
	  "Counts the patterns that have subscribers." },
	{ "pubsub|numsub", cmd_numsub, -2, COUNTS, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH, "pubsub",
	  "[channel ...]", "Counts the subscribers of channels." },
	{ "pubsub|shardchannels", cmd_channels, -2, COUNTS, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH, "pubsub",
	  "[pattern]", "Lists the shard channels that have subscribers." },
	{ "pubsub|shardnumsub", cmd_numsub, -2, COUNTS, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH, "pubsub",
	  "[shardchannel ...]", "Counts the subscribers of shard channels." },
	{ 0 },
};
