/*
 * resp_early.c - WAIT and WAITAOF confirm no SET that a change of leader may have lost (rule Z4). A backend.
 *
 * A connection outlives its leader, and the next leader knows nothing of its SETs. So the node that the client is
 * connected to remembers the term. It does not know the terms of other shards, so these do not answer it early.
 * A follower may not have heard of an election yet, so it also asks the node that it forwards to for its term.
 */
#include "resp_early.h"

#include <inttypes.h>
#include <stdio.h>

#include "cluster/resp_forward.h"
#include "cluster/resp_shards.h"
#include "ipc/nodestate.h"
#include "port/clock.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_multi.h"
#include "storage/size_limit.h"

#define ENDLESS_MS 30000 /* WAIT without an end */

uint64_t
resp_wait_ms(int64_t timeout)
{
	return (uint64_t) (timeout == 0 || timeout > PROTO_DEADLINE_MAX_MS ? ENDLESS_MS : timeout);
}

void
resp_early_note(RespClient *k, const RespRequest *r)
{
	const SizeLimit *l;

	if (k->early_term != 0 || !size_limits_exist() || (r->command->flags & RESP_WRITE) == 0 ||
		strcmp(r->command->group, "string") != 0)
		return;
	l = size_limits_find(size_limits(), resp_space(k->database), r->arg[1]);
	if (l != NULL && l->no_sync)
		k->early_term = atomic_load(&nodestate()->term);
}

bool
resp_early_is_asked(const RespClient *k, const RespRequest *r)
{
	return !resp_queueing(k) &&
		   (resp_command_is(r->command, "wait") || resp_command_is(r->command, "waitaof")) &&
		   (shard_number() != 0 || k->early_term != 0);
}

/* Does the node that gets this client's requests lead in that term? Without an answer, it does not. */
static bool
leader_has_term(RespClient *k, uint64_t term)
{
	char expected[32];
	Slice answer;
	bool elected;

	if (!route_to_leader(&k->router, false))
		return true;
	snprintf(expected, sizeof expected, ":%" PRIu64 "\r\n", term);
	return resp_ask_leader(k, slice_str("*2\r\n$3\r\nKVD\r\n$4\r\nTERM\r\n"), 1, &answer, &elected) ==
			   ST_OK &&
		   !elected && slice_has_prefix(answer, slice_str(expected));
}

Status
resp_early_wait(RespClient *k, const RespRequest *r)
{
	Buf *out = &k->client.out;
	bool holds = k->router.holds_answers, same_term;
	uint64_t began_ms = clock_mono_ms();
	size_t mark;
	Status st;

	KV_TRY(resp_commit(k));
	op_end_read(&k->client);
	mark = out->len;
	k->router.holds_answers = true;
	st = resp_forward_alone(k, r, resp_place(k, r), false);
	k->router.holds_answers = holds;
	if (st != ST_OK || out->len <= mark || out->data[mark] == '-')
		return st;
	same_term = k->early_term == 0 ||
				(leader_has_term(k, k->early_term) && k->early_term == atomic_load(&nodestate()->term));
	k->early_term = 0;
	if (same_term)
		return resp_wait_at_other_shards(k, r, mark, began_ms);
	out->len = mark;
	return resp_refuse(k, status_fail(ST_OUTCOME_UNKNOWN,
									  "there was an election, so this connection's SETs in a cache "
									  "without the sync may be lost: send them again"));
}

Status
resp_early_await(const RespClient *k)
{
	uint32_t generation = wal_generation();

	KV_TRY(size_limits_await_early(size_limits_early_end(), RESP_DEADLINE_MS));
	if ((k->router.from_node || k->early_term != 0) &&
		(!wal_generation_open(generation) || wal_generation() != generation))
		return replstate_not_leader();
	return ST_OK;
}
