/*
 * read_rounds.c - linearizable reads: ReadIndex (Ongaro's thesis, 6.4).
 *
 * A leader may have been replaced unawares, so it must hear from a majority before it answers a read. To let all
 * waiting readers share that round trip, each takes a sequence number in the order of arrival
 * (state/replstate_reads.c). Pool backends usually ask the voters themselves (replication/read_quorum.h).
 *
 * The consensus worker, the process that runs Raft, starts a *round* by recording the newest number and the time. Once
 * a majority has answered a message that was sent after that time, all reads up to that number may proceed (rule R4).
 */
#include <string.h>

#include "consensus_internal.h"
#include "storage/chain.h"

/* The most ReadIndex rounds that run at once. Further readers join the newest round. */
#define READ_ROUNDS 16

static struct {
	uint64_t read_round, us;
} rounds[READ_ROUNDS];
static int nrounds;

void
read_rounds_confirm(uint64_t until_us, uint64_t index)
{
	uint64_t read_round = 0;
	int done = 0;

	for (; done < nrounds && rounds[done].us < until_us; done++)
		read_round = rounds[done].read_round;
	if (done == 0)
		return;
	memmove(rounds, rounds + done, (size_t) (nrounds - done) * sizeof rounds[0]);
	nrounds -= done;
	replstate_reads_confirmed(read_round, chain_visible_end(index));
}

/* Refuses all waiting readers, because this node does not lead. The position 0 tells them so. */
static void
refuse_all(void)
{
	uint64_t read_round = 0;

	if (replstate_reads_wanted(&read_round) || nrounds > 0)
		replstate_reads_confirmed(nrounds > 0 && rounds[nrounds - 1].read_round > read_round
									  ? rounds[nrounds - 1].read_round
									  : read_round,
								  0);
	nrounds = 0;
}

bool
read_rounds_begin(void)
{
	uint64_t read_round = 0;

	if (cons.raft.role != RAFT_LEADER) {
		refuse_all();
		return false;
	}
	if (!replstate_reads_wanted(&read_round))
		return false;
	if (nrounds == READ_ROUNDS)
		nrounds--;
	rounds[nrounds].read_round = read_round;
	rounds[nrounds].us = now_us();
	nrounds++;
	return true;
}

void
read_rounds_hurry_followers(void)
{
	uint64_t hurried = replstate_take_hurried();

	for (int i = 0; hurried != 0 && i < cons.raft.npeers; i++)
		if ((hurried & REPL_HURRY_BIT(cons.raft.peer[i].id)) != 0)
			consensus_tell(RAFT_EV_HURRY, cons.raft.peer[i].id, 0, 0);
}
