/*
 * silence.h - what to do about forwarded requests whose node gives no sign of life.
 *
 * The node may be dead or only busy. Waiting prolongs an outage, but giving up a write leaves its outcome unknown. So
 * the reaction has steps: send nothing more on that connection, repeat the reads at another node, and give up. Each
 * costs more than the one before if the node is only busy, and so needs more evidence. A write is given up early only
 * when another node leads in that one's place (rule O9). Shared connections (links) and those of one client (relays)
 * both follow this.
 */
#ifndef BACKEND_ROUTE_SILENCE_H
#define BACKEND_ROUTE_SILENCE_H

#include "common/bytes.h"
#include "probe.h"

typedef enum SilenceVerdict {
	SILENCE_HARMLESS,
	/* Further requests take a new connection. */
	SILENCE_ADD_NOTHING,
	/* Requests that may safely be done twice are also sent to another node. */
	SILENCE_MOVE_READS,
	/* The connection is closed, and the outcome of its writes is unknown. */
	SILENCE_GIVE_UP
} SilenceVerdict;

/* The search for the leader among the other nodes of a shard. It begins as all zero. */
typedef struct Silence {
	Probe other;
	int address_index;
	/* Since when silence_is_stuck() has seen another node lead, or 0. */
	uint64_t deposed_ns;
} Silence;

/*
 * Decides what to do about the node at `address`, which has been silent since since_ns. Call this several times a
 * second. For another shard, `nodes` lists all of its nodes, separated by commas. `nodes` is empty if the silent node
 * was the leader of this node's shard.
 */
SilenceVerdict silence_check(Silence *s, const char *address, Slice nodes, uint64_t since_ns,
							 uint64_t now_ns);
/* Ends the search for another leader, because the node was heard or no request waits for it any more. */
void silence_end(Silence *s);
/*
 * Returns true if the node at `address`, which still owes answers, has been deposed for longer than a handover takes.
 * It may give signs of life all the same, because another of its processes hangs.
 */
bool silence_is_stuck(Silence *s, const char *address, uint64_t now_ns);

#endif
