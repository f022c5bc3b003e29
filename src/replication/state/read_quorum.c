/*
 * read_quorum.c - shares this node's term, and a leader's voters, with all processes (replication/read_quorum.h).
 *
 * The consensus worker writes them under a sequence lock. A reader never retries, because the worker may be stopped in
 * the middle. It gets zeros then, and leaves its reads to the worker.
 */
#include "replication/read_quorum.h"

#include <string.h>

#include "replstate_internal.h"

void
read_quorum_publish(const RaftQuorum *quorum)
{
	uint64_t words[REPL_QUORUM_WORDS];
	RaftQuorum before;

	read_quorum(&before);
	if (memcmp(quorum, &before, sizeof before) == 0)
		return;
	memcpy(words, quorum, sizeof words);
	atomic_fetch_add(&repl_sh->quorum_seq, 1);
	for (size_t i = 0; i < REPL_QUORUM_WORDS; i++)
		atomic_store(&repl_sh->quorum[i], words[i]);
	atomic_fetch_add(&repl_sh->quorum_seq, 1);
}

void
read_quorum(RaftQuorum *out)
{
	uint64_t seq = atomic_load(&repl_sh->quorum_seq);
	uint64_t words[REPL_QUORUM_WORDS];

	for (size_t i = 0; i < REPL_QUORUM_WORDS; i++)
		words[i] = atomic_load(&repl_sh->quorum[i]);
	memcpy(out, words, sizeof words);
	if (seq % 2 != 0 || atomic_load(&repl_sh->quorum_seq) != seq)
		*out = (RaftQuorum){};
}

uint64_t
read_quorum_term(void)
{
	RaftQuorum quorum;

	read_quorum(&quorum);
	return quorum.term;
}

bool
read_quorum_with(uint64_t node, uint64_t term, uint32_t generation, Lsn *index)
{
	RaftQuorum quorum;

	read_quorum(&quorum);
	if (term != quorum.term || !raft_quorum_confirms(&quorum, &node, 1))
		return false;
	*index = replstate_index_in_term(quorum.term, generation);
	return *index != UINT64_MAX;
}
