/*
 * resp_events.c - Sentinel's channels, and the messages on them. Pure.
 *
 * Clients of Redis Sentinel subscribe to these channels to learn of a failover. kvd answers as a Sentinel itself, with
 * its Raft leader as the master. Nobody publishes the messages: they are derived from the difference between two states
 * of the cluster. A RespEndpoint describes one node.
 */
#include "resp_events.h"

#include <stdio.h>

#include "common/kv_assert.h"
#include "syntax/resp_match.h"

#define MESSAGE_MAX 1024

/* Clients may subscribe to all that Sentinel documents. Only the first four ever have messages. */
static const char *const channels[] = {
	"+switch-master",
	"+slave",
	"+sdown",
	"-sdown",
	"+odown",
	"-odown",
	"+sentinel",
	"-dup-sentinel",
	"+reset-master",
	"+new-epoch",
	"+try-failover",
	"+elected-leader",
	"+failover-detected",
	"+failover-state-select-slave",
	"+failover-state-send-slaveof-noone",
	"+failover-state-reconf-slaves",
	"+failover-end",
	"+failover-end-for-timeout",
	"+selected-slave",
	"+no-good-slave",
	"+promoted-slave",
	"+slave-reconf-sent",
	"+slave-reconf-inprog",
	"+slave-reconf-done",
	"+convert-to-slave",
	"+role-change",
	"-role-change",
	"+reboot",
	"+tilt",
	"-tilt",
	"switch-master" /* Sentinel's manual omits this channel's plus, and node-redis follows it. */
};

bool
resp_events_have(Slice name, bool is_pattern)
{
	for (size_t i = 0; i < sizeof channels / sizeof *channels; i++)
		if (is_pattern ? resp_match(name, slice_str(channels[i])) : slice_eq(name, slice_str(channels[i])))
			return true;
	return false;
}

static bool
same_address(const RespEndpoint *a, const RespEndpoint *b)
{
	return a->port == b->port && strcmp(a->host, b->host) == 0;
}

/* Returns the follower with the address of `wanted`, or NULL. */
static const RespEndpoint *
find_follower(const RespEndpoints *all, const RespEndpoint *wanted)
{
	for (int i = 0; i < all->followers; i++)
		if (same_address(&all->follower[i], wanted))
			return &all->follower[i];
	return NULL;
}

Status
resp_events_between(const RespEndpoints *before, const RespEndpoints *now, const char *master,
					RespEventEmit emit, void *arg)
{
	const RespEndpoint *leader = &now->leader;
	/* A client that has subscribed during an election has to hear of its result, too. */
	const RespEndpoint *old = before->leader.port != 0 ? &before->leader : leader;
	bool switched = !same_address(&before->leader, leader);
	char message[MESSAGE_MAX];

	KV_DEBUG_ASSERT(now->leader.port != 0);
	if (switched) {
		snprintf(message, sizeof message, "%s %s %u %s %u", master, old->host, old->port, leader->host,
				 leader->port);
		KV_TRY(emit(arg, "+switch-master", message));
	}
	for (int i = 0; i < now->followers; i++) {
		const RespEndpoint *f = &now->follower[i], *was = find_follower(before, f);

		if (f->port == 0)
			continue;
		snprintf(message, sizeof message, "slave %s:%u %s %u @ %s %s %u", f->host, f->port, f->host, f->port,
				 master, leader->host, leader->port);
		if (switched || was == NULL)
			KV_TRY(emit(arg, "+slave", message));
		if (f->in_step != (was == NULL || was->in_step))
			KV_TRY(emit(arg, f->in_step ? "-sdown" : "+sdown", message));
	}
	return ST_OK;
}
