/*
 * txn.h - Put, DeleteRange and Txn are one mechanism; the first two are a transaction of one step.
 *
 * A Txn of etcd's API has compares, and a branch each for success and failure, which may nest. kvd's log has no
 * branches, only *groups*: atomic lists of operations with conditions. So the request is flattened into *steps*, one
 * for each operation, and the *path*, the steps that the compares select, is chosen before anything is logged.
 *
 * txn_parse.c refuses what is malformed. txn_plan.c evaluates the compares at a snapshot, and logs the path's writes as
 * one group, on the condition that the compares still have the same results. txn.c then builds the reply from old
 * versions, so that each step sees the writes of the steps before it.
 */
#ifndef BACKEND_ETCD_TXN_H
#define BACKEND_ETCD_TXN_H

#include "backend/forecast.h"
#include "listing.h"
#include "storage/read_time.h"

#define TXN_DEPTH_MAX 32

/*
 * One operation of a flattened request. A nested Txn is followed by the steps of its success branch, and then by those
 * of its failure branch.
 */
typedef struct Step {
	RequestKind kind;
	/* The index of the Txn that contains this step. The first step is its own parent. */
	uint32_t parent;
	/* For a Txn, the index at which its failure branch begins. */
	uint32_t failure;
	/* The index of the first later step that is not nested in this one. */
	uint32_t end;
	union {
		RangeRequest range;
		PutRequest put;
		DeleteRequest del;
		PbList compares;
	} u;

	bool on_path, succeeded;
	/* How many writes of the logged group come before this step. */
	uint32_t op_index;
	/*
	 * A Range with a revision is read before all other steps. past_status is its outcome, and its encoded fields are at
	 * past_at in TxnState.past.
	 */
	Status past_status;
	size_t past_at, past_len;
	/* The results of pb_begin() for this step's ResponseOp and for the response in it, while they are open. */
	size_t begun_op, begun_response;
} Step;

typedef enum TxnStage { TXN_NEW, TXN_PARSED, TXN_PAST_READ, TXN_ANSWERING } TxnStage;

typedef struct TxnState {
	TxnStage stage;
	ARRAY_OF(Step) steps;
	/* The request needs a read, because it is more than a put that keeps nothing of the old entry. */
	bool reads;
	Buf past;
	/*
	 * The compare of a large range has paused. The branches are then chosen again from the beginning, at the same
	 * snapshot.
	 */
	bool comparing;
	/* The results of the compares of ranges so far, in order. */
	ARRAY_OF(struct Verdict) verdicts;
	/* The sort key up to which the paused compare of a range holds. */
	Buf compared;
	/* The revision for the header of the reply. */
	uint64_t revision;
	/* The index of the step that is being answered, or read at a past revision. */
	uint32_t at;
	/* The index of the innermost Txn whose response is still open in the reply. */
	uint32_t open;
	/* A point in history from before the writes were logged. */
	HistoryNow before;
	/* The log time at which the writes were applied, or 0 if it has not been looked up yet. */
	uint64_t time;
	bool listing_begun;
	Listing listing;
} TxnState;

static inline Step *
txn_steps(const TxnState *t, uint32_t *n)
{
	*n = (uint32_t) (ARRAY_COUNT(t->steps));
	return t->steps.items;
}

/* Flatten the call's request into t->steps, and check the steps and the client's permissions (txn_parse.c). */
KV_CHECK Status txn_parse(Call *call, TxnState *t);
/*
 * Evaluate the compares, and log the writes of the chosen branches (txn_plan.c). It suspends the call to write or to
 * pause. REQUIRES a read of the present if t->reads is set.
 */
KV_CHECK Status txn_plan(Call *call, TxnState *t);

typedef struct TxnForecast {
	const TxnState *txn;
	/* The index of the next step whose key is to be prefetched. */
	uint32_t step;
	bool comparing;
	/* While `comparing` is set, the remaining compares of the previous step. */
	PbList compares;
} TxnForecast;
/* A ForecastItem that names the next key of a transaction for prefetching. `arg` is a TxnForecast (txn_forecast.c). */
bool txn_forecast(void *arg, size_t i, Prefetch *p);

#endif
