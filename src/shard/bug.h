/*
 * bug.h - mistakes that can be switched on, one at a time, to see that the simulator of moves catches them.
 *
 * A simulator tests the protocol that moves key ranges between shards. Its passing means little unless it fails when
 * the protocol is wrong. So each entry here disables one safeguard, as in mutation testing. The capitals in the texts
 * are the steps of a move (shard/ownership.h).
 *
 * Compiled in only with -DKVD_BUGS; in the server SHARD_BUG() is the constant false.
 */
#ifndef SHARD_BUG_H
#define SHARD_BUG_H

/* clang-format off */
#define SHARD_BUG_LIST(X)                                                                                    \
	X(NAMED,    "GONE and BACK do not name the freeze that they end")                                        \
	X(GUARD,    "a batch of an older attempt counts")                                                        \
	X(LOOK,     "the mover does not look whether its batches counted")                                       \
	X(ASK,      "the target wipes before the source has ended the older attempt")                            \
	X(TAKE,     "OWN counts although the range is not coming by that move")                                  \
	X(DROP,     "the source deletes the range although it has come back")                                    \
	X(REMEMBER, "the source forgets that it gave the range away before the target has it")                   \
	X(RISE,     "the target serves with versions below the source's")
/* clang-format on */

#ifdef KVD_BUGS
enum {
	SHARD_BUG_NONE,
#define X(name, text) SHARD_BUG_##name,
	SHARD_BUG_LIST(X)
#undef X
		SHARD_BUG_COUNT
};
/* The SHARD_BUG_ constant of the mistake that is switched on. */
extern int shard_bug;
#define SHARD_BUG(name) (shard_bug == SHARD_BUG_##name)
#else
#define SHARD_BUG(name) false
#endif

#endif
