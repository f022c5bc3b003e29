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

/* A Txn is followed by the steps of its success branch, and then by those of its failure branch. */
typedef struct Step {
	RequestKind kind;
	uint32_t parent;  /* the first step is its own */
	uint32_t failure; /* Txn: where that branch begins */
	uint32_t end;     /* the first step that is not inside this one */
	union {
		RangeRequest range;
		PutRequest put;
		DeleteRequest del;
		PbList compares;
	} u;

	bool on_path, succeeded;
	uint32_t place; /* so many operations of the group come before it */
	/* A Range with a revision is answered before all others: TxnState.past has its fields. */
	Status past_status;
	size_t past_at, past_len;
	size_t begun_op, begun_response; /* of its messages in the reply */
} Step;

typedef enum TxnStage { TXN_NEW, TXN_PARSED, TXN_PAST_READ, TXN_ANSWERING } TxnStage;

typedef struct TxnState {
	TxnStage stage;
	ARRAY_OF(Step) steps;
	bool reads; /* the path, or what it writes, depends on the store */
	Buf past;
	/* The compare of a large range pauses, and the path is then chosen again from its beginning, in the same read. */
	bool comparing;
	Buf verdicts;      /* of the ranges that were compared so far, in order */
	Buf compared;      /* the place in the next range up to which the compare holds */
	uint64_t revision; /* of the answer */
	uint32_t at;       /* the step that is being answered, or read in the past */
	uint32_t open;     /* the innermost Txn whose response is open */
	HistoryNow before; /* a moment before the group is written */
	uint64_t time;     /* the log time at which it was applied; 0: not looked up yet */
	bool listing_begun;
	Listing listing;
} TxnState;

static inline Step *
txn_steps(const TxnState *t, uint32_t *n)
{
	*n = (uint32_t) (ARRAY_COUNT(t->steps));
	return t->steps.items;
}

/* txn_parse.c: fill in the steps, and check them and the client's permissions. */
KV_CHECK Status txn_parse(Call *call, TxnState *t);
/* txn_plan.c: choose the path; suspends to write or to pause. REQUIRES a read of now if TxnState.reads is set. */
KV_CHECK Status txn_plan(Call *call, TxnState *t);

typedef struct TxnForecast {
	const TxnState *txn;
	uint32_t step; /* the next one */
	bool comparing;
	PbList compares; /* if so: those that are left of the step before */
} TxnForecast;
/* txn_forecast.c: a ForecastItem, whose argument is a TxnForecast. */
bool txn_forecast(void *arg, size_t i, Prefetch *p);

#endif
