/*
 * coordinator.h - the state of the coordinator shard, called "home" in the code: the shard map and the planned moves.
 *
 * Clients need a map to find their keys, and moves of ranges need one order. So one shard keeps both.
 *
 * The home is the first shard of the map, and stores this state under a system key. The other shards have copies, which
 * may be older. That is safe, because a shard serves by its own table of ranges (shard/ownership.h), not by the map.
 *
 * A planned move waits until its source sends no other range and its target receives none. It then gets the next move
 * number, and the target's leader starts it on seeing it in the map. If a shard reports a range with a higher move
 * number than the map's, the map is corrected.
 *
 * These functions do no I/O. Their error texts are meant for operators.
 */
#ifndef SHARD_COORDINATOR_H
#define SHARD_COORDINATOR_H

#include "common/arena.h"
#include "common/shard_map.h"
#include "shard/ownership.h"

/* Moves that wait or run. What else is uneven is planned when these are done. */
#define COORDINATOR_MOVES_MAX 1024
#define COORDINATOR_WEIGHT 100 /* of a shard whose share nobody has said */
#define COORDINATOR_WEIGHT_MAX 10000
#define COORDINATOR_FIRST_VERSION 1 /* of the map that each shard makes from its settings */

/* Stored: never renumber. */
typedef enum CoordinatorMoveState {
	COORDINATOR_WAITS = 0,
	COORDINATOR_MOVES = 1,
	COORDINATOR_ENDS = 2 /* to be cancelled, if it still can be */
} CoordinatorMoveState;

typedef struct CoordinatorMove {
	uint64_t move;  /* its number; 0: it waits */
	uint64_t bytes; /* about, when it was planned */
	uint16_t from, to;
	CoordinatorMoveState state;
	Cut start, end; /* end.len 0: to the last place */
} CoordinatorMove;

typedef struct CoordinatorShard {
	uint16_t weight; /* its share of the data, relative to the others'; 0: it is being emptied */
	bool founded;    /* its nodes know that they belong to this set */
	uint8_t down; /* bit i: its leader does not reach the node at address i + 1; address 0 is the leader's */
	/* It has stored a later map than the first. A directory of this shard with only the first map is not the same. */
	bool has_run;
	bool lost;        /* set only by the shard itself, in its own copy (replication/first_start.h) */
	bool unconfirmed; /* it counts only in the shard's own copy, too (replication/mapper/unconfirmed.c) */
} CoordinatorShard;

#define COORDINATOR_DOWN_BITS 8 /* later nodes are taken to be up */

/* Zero-initialise; free with coordinator_free(). */
typedef struct Coordinator {
	ShardMap map;                      /* its version rises with each change of anything here */
	ARRAY_OF(CoordinatorShard) shards; /* as map.shards */
	ARRAY_OF(CoordinatorMove) moves;   /* oldest first */
	uint64_t last_move;
	uint16_t last_shard; /* ids are never used again */
	bool paused;         /* no move begins, and those under way rest unless writes wait for them */
	bool grew;           /* out of one server or cluster, at feature level 5 (backend/shards.h) */
	bool checks_loss; /* founded from a list at level 5, and no older release has dropped its notes since */
	Buf bytes;        /* map points into these, and into: */
	Arena texts;
} Coordinator;

static inline CoordinatorShard *
coordinator_shards(const Coordinator *h)
{
	return h->shards.items;
}

static inline CoordinatorMove *
coordinator_moves(const Coordinator *h, size_t *n)
{
	*n = ARRAY_COUNT(h->moves);
	return h->moves.items;
}

/* As it is stored: the map's bytes, which a release may have stored alone, and the rest. OUT_OF_MEMORY. */
KV_CHECK Status coordinator_encode(const Coordinator *h, Buf *out);
/* CORRUPT, OUT_OF_MEMORY: h is empty then. `bytes` are copied. */
KV_CHECK Status coordinator_decode(Coordinator *h, Slice bytes);
KV_CHECK Status coordinator_copy(Coordinator *to, const Coordinator *from);
void coordinator_free(Coordinator *h);

/* A set of one shard, which has everything. OUT_OF_MEMORY. */
KV_CHECK Status coordinator_begin(Coordinator *h, Slice name, Slice addresses, Placement placement);

/* ---- changes; the caller raises the version and stores them. BAD_REQUEST says why not; OUT_OF_MEMORY. */
KV_CHECK Status coordinator_add(Coordinator *h, Slice name, Slice addresses, uint16_t weight, uint16_t *id);
/*
 * Its data goes to the others; one that has none and takes part in no move leaves the map: *left. If it is the home,
 * another one is from now on: it becomes that when it hears of this map, and the old one changes nothing any more.
 */
KV_CHECK Status coordinator_remove(Coordinator *h, Slice name, bool *left);
/* Who would be the home without the one that is. NULL: nobody can. */
const ShardInfo *coordinator_heir(const Coordinator *h);
/* Where clients reach a shard's nodes, the leader first. *changed: that was not known. */
KV_CHECK Status coordinator_set_addresses(Coordinator *h, uint16_t id, Slice addresses, bool *changed);
/* The same without a check against other shards, which may be about to get new addresses, too. */
KV_CHECK Status coordinator_replace_addresses(Coordinator *h, uint16_t id, Slice addresses);
/* Note CoordinatorShard.down of a shard. Returns whether that is news. */
bool coordinator_set_down(Coordinator *h, uint16_t id, uint8_t down);
/* Set CoordinatorShard.has_run of a shard. Returns whether that is news. */
bool coordinator_set_has_run(Coordinator *h, uint16_t id);
/* Is the node at this place of s->addresses down? False if h has other addresses for that shard. */
bool coordinator_node_is_down(const Coordinator *h, const ShardInfo *s, unsigned place);
/* Have places go to another shard, when it is their turn. They have to belong to one shard. */
KV_CHECK Status coordinator_move(Coordinator *h, const Cut *start, const Cut *end, uint16_t to,
								 uint64_t bytes);
/* Give a number to each move that may begin now. How many. */
int coordinator_begin_moves(Coordinator *h);
/* Moves as people name them: all, one by its number, or all that touch some places. */
typedef struct CoordinatorMoves {
	uint64_t move; /* 0: whatever number it has, and if it has none yet */
	bool places;   /* only those that touch [start, end) */
	Cut start, end;
} CoordinatorMoves;
/* Those that wait are dropped, others end if they still can. How many there were. */
int coordinator_cancel(Coordinator *h, const CoordinatorMoves *which);
/* A shard says that it has these places, since this move. *changed: the map did not know. */
KV_CHECK Status coordinator_has(Coordinator *h, uint16_t id, const Cut *start, const Cut *end, uint64_t move,
								bool *changed);
/* True if no place has a lower move number in `after`. The places of a shard that `after` does not list may. */
bool coordinator_keeps_moves(const Coordinator *before, const Coordinator *after);
/*
 * The target's side of a move is over, and it has not got the range. A move that was not cancelled waits for its turn
 * again. False: no such move.
 */
bool coordinator_not_moved(Coordinator *h, uint64_t move);
/* Forget moves that the map shows to be done. How many. */
int coordinator_end_moves(Coordinator *h);

/* ---- questions */
/* NULL: no shard has this name. */
const ShardInfo *coordinator_find(const Coordinator *h, Slice name);
/* NULL: no shard has this id. */
CoordinatorShard *coordinator_shard(const Coordinator *h, uint16_t id);
bool coordinator_has_run(const Coordinator *h, uint16_t id);
/* How many ranges of the map it has. */
size_t coordinator_ranges_of(const Coordinator *h, uint16_t id);
/* Is shard number i of the map to be emptied, and not empty yet? */
bool coordinator_is_leaving(const Coordinator *h, size_t i);
/* The home itself: the first one. 0: there is none. */
uint16_t coordinator_id(const ShardMap *m);

#endif
