/*
 * resp_early.c - keeps WAIT and WAITAOF from confirming a SET that a failover may have lost. Runs in a backend.
 *
 * A *cache*, a key prefix whose keys may be evicted, can be set to answer a SET *early*, before it is synced. So WAIT
 * has to fail if the Raft term has changed since such a SET of its connection (rule Z4).
 *
 * A connection outlives its leader, and the next leader knows nothing of its SETs. So the node that the client is
 * connected to remembers the term. It does not know the terms of other shards, so these do not answer its SETs early. A
 * follower may not have heard of an election yet, so it also asks the node that it forwards to for its term.
 */
#include "resp_early.h"

#include <inttypes.h>
#include <stdio.h>

#include "cluster/resp_forward.h"
#include "ipc/nodestate.h"
#include "resp_commands.h"
#include "storage/size_limit.h"

void
resp_early_remember_term(RespClient *k, const RespRequest *r)
{
	const SizeLimit *l;

	if (k->early_term != 0 || !size_limits_exist() || (r->command->flags & RESP_WRITE) == 0 ||
		strcmp(r->command->group, "string") != 0)
		return;
	l = size_limits_find(size_limits(), resp_space(k->database), r->arg[1]);
	if (l != NULL && l->no_sync)
		k->early_term = atomic_load(&nodestate()->term);
}

/*
 * Sets *same if the node that gets this client's requests leads in `term`, or if they are not forwarded. A node that
 * does not answer counts as one with another term. Returns OK, or the code of an interruption.
 */
static Status
check_leaders_term(RespClient *k, uint64_t term, bool *same)
{
	char expected[32];
	Slice answer;
	bool elected;
	Status st;

	*same = !route_is_asking(&k->router) && !route_to_leader(&k->router, false);
	if (*same)
		return ST_OK;
	snprintf(expected, sizeof expected, ":%" PRIu64 "\r\n", term);
	st = resp_ask_leader(k, slice_str("*2\r\n$3\r\nKVD\r\n$4\r\nTERM\r\n"), 1, &answer, &elected);
	*same = st == ST_OK && !elected && slice_has_prefix(answer, slice_str(expected));
	return status_if_interruption(st);
}

Status
resp_early_confirm(RespClient *k)
{
	bool same_term = true;

	if (k->early_term != 0) {
		KV_TRY(check_leaders_term(k, k->early_term, &same_term));
		same_term &= k->early_term == atomic_load(&nodestate()->term);
	}
	KV_TRY(client_check_uninterrupted(&k->client));
	k->early_term = 0;
	if (same_term)
		return ST_OK;
	return status_fail(ST_OUTCOME_UNKNOWN, "there was an election, so this connection's SETs in a cache "
										   "without the sync may be lost: send them again");
}
