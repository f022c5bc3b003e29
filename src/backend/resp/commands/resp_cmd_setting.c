/*
 * resp_cmd_setting.c - KVD SETTING, which changes the cluster's value of a setting. A backend.
 *
 * kvctl config --all sends the command, and so does a node that gets CONFIG SET. Only the leader of the coordinator
 * shard stores the change, so each other node passes it on. Making a change twice does no harm.
 */
#include "resp_cmd_setting.h"

#include <stdio.h>

#include "backend/admin.h"
#include "backend/shards.h"
#include "cluster/resp_forward.h"
#include "cluster/resp_shards.h"
#include "backend/sleep.h"
#include "common/config.h"
#include "common/redis_wire.h"
#include "common/slice_take.h"
#include "port/clock.h"
#include "replication/replstate.h"
#include "resp_answer.h"
#include "shard/coordinator.h"

#define NAME_TEXT 64
#define RETRY_PAUSE_US 50000

/* Sends the change to another node. Sets *elected if nothing was done, because this node leads now. */
static Status
pass_on(RespClient *k, RouteDestination to, const char *name, const char *value, bool *elected)
{
	const Slice word[] = { slice_str("KVD"), slice_str("SETTING"), slice_str(name),
						   slice_str(value != NULL ? value : "") };
	Buf request = { 0 };
	Slice answer, error;
	Status st = redis_put_command(&request, word, value != NULL ? 4 : 3);

	if (st == ST_OK)
		st = resp_ask_at(k, to, slice_buf(&request), 1, &answer, elected);
	buf_free(&request);
	if (st != ST_OK || *elected || slice_has_prefix(answer, slice_str(":1")))
		return st;
	if (!slice_has_prefix(answer, slice_str("-")))
		return status_fail(ST_BUSY, "the feature level is just rising: try again");
	error = slice_after(slice_take_until(&answer, '\r'), 1);
	st = redis_failure(error);
	/* The text follows the error's code. */
	(void) slice_take_until(&error, ' ');
	return status_fail(st == ST_OUTCOME_UNKNOWN || st == ST_NOT_LEADER ? st : ST_BAD_SETTING, "%.*s",
					   (int) error.len, (const char *) error.data);
}

/*
 * Waits while this node knows no leader. That time counts from the loss of the last one, because a borrowed backend
 * does not know how long the earlier requests of its pipeline have waited.
 */
static Status
await_leader(const RespClient *k)
{
	ReplView v;

	for (replstate_view(&v); v.leader == 0 && !replstate_may_lead(); replstate_view(&v)) {
		if (k->router.from_node || clock_mono_ms() >= v.leader_heard_ms + RESP_PATIENCE_MS ||
			client_check_wait(false) != ST_OK)
			return replstate_not_leader();
		clock_nap_us(RETRY_PAUSE_US);
	}
	return ST_OK;
}

static Status
try_to_store(RespClient *k, const char *name, const char *value)
{
	bool elected;

	if (resp_has_other_shards() && coordinator_id(shards_map()) != shards_self())
		KV_TRY(pass_on(k, coordinator_id(shards_map()), name, value, &elected));
	else if (!replstate_may_lead())
		KV_TRY(pass_on(k, ROUTE_LEADER, name, value, &elected));
	else
		return op_cluster_setting(name, value);
	return elected ? replstate_not_leader() : ST_OK;
}

/* Repeats the change after others, or at the next leader, for as long as other commands wait for a leader. */
static Status
store(RespClient *k, const char *name, const char *value)
{
	uint64_t until_ns = clock_mono_ns() + RESP_PATIENCE_MS * MS_NS;
	bool is_in_doubt = false;
	Status st;

	op_end_read(&k->client);
	while ((st = await_leader(k)) == ST_OK && ((st = try_to_store(k, name, value)) == ST_NOT_LEADER ||
											   st == ST_OUTCOME_UNKNOWN || st == ST_BUSY)) {
		is_in_doubt |= st == ST_OUTCOME_UNKNOWN;
		if ((k->router.from_node && st != ST_BUSY) || clock_mono_ns() >= until_ns ||
			client_check_wait(false) != ST_OK)
			break;
		clock_nap_us(RETRY_PAUSE_US);
	}
	/* The wait for a leader is over. A second one would make a library time out, and repeat its pipeline. */
	k->router.final |= st != ST_OK && !k->router.from_node;
	return is_in_doubt && st != ST_OK
			   ? status_fail(ST_OUTCOME_UNKNOWN,
							 "the leader has changed while %s was set: repeat the command", name)
			   : st;
}

Status
resp_set_for_cluster(RespClient *k, const char *name, const char *value)
{
	KV_TRY(store(k, name, value));
	return op_await_cluster_setting(name, value);
}

static Status
copy_word(Slice word, char *text, size_t size)
{
	if (word.len >= size || (word.len > 0 && memchr(word.data, '\0', word.len) != NULL))
		return status_fail(ST_BAD_SETTING, "no setting has so long a name or value, or a zero byte in it");
	snprintf(text, size, "%.*s", (int) word.len, (const char *) word.data);
	return ST_OK;
}

static Status
cmd_kvd_setting(RespClient *k, const RespRequest *r)
{
	char name[NAME_TEXT], value[CONFIG_TEXT_MAX];
	Status st =
		r->n <= 4 ? copy_word(r->arg[2], name, sizeof name) : status_fail(ST_BAD_REQUEST, "syntax error");

	if (st == ST_OK && r->n == 4)
		st = copy_word(r->arg[3], value, sizeof value);
	if (st == ST_OK && !op_cluster_has_settings())
		return resp_int(k, 0);
	if (st == ST_OK)
		st = resp_set_for_cluster(k, name, r->n == 4 ? value : NULL);
	return st == ST_OK ? resp_int(k, 1) : resp_refuse(k, st);
}

const RespCommand resp_setting_commands[] = {
	{ "kvd|setting", cmd_kvd_setting, -3,
	  RESP_ALONE | RESP_ADMIN | RESP_LEADER | RESP_NO_MULTI | RESP_BORROWS, ACCESS_ADMIN, RESP_NO_KEYS,
	  PROTO_CONFIG, "server", "name [value]", "Stores the cluster's value of a setting, or removes it." },
	{ 0 },
};
