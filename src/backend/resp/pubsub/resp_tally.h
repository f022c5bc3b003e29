/*
 * resp_tally.h - a pool backend of a follower tells the leader how many subscribers it has for each name.
 *
 * The leader answers PUBLISH and PUBSUB with numbers of subscribers on all nodes. A *pool backend* is a process that
 * serves many subscribers, so it sends sums from a background task, an *agent*, and opens no connection for each.
 *
 * Clients with the same login share one *tally*, because the leader checks permissions and limits the number of
 * channels by user. Its agent (backend/agent.h) sends the counts that have changed, as KVD LISTEN COUNTS. Requests are
 * numbered, so a leader that lacks an earlier one says so, and is told all counts again. The leader forgets a tally
 * that falls silent.
 */
#ifndef BACKEND_RESP_TALLY_H
#define BACKEND_RESP_TALLY_H

#include "common/link.h"
#include "resp_channels.h"
#include "resp_client.h"

/* The answer of a leader that lacks an earlier request, and the beginning of that of one whose table is full. */
#define TALLY_UNKNOWN "+UNKNOWN\r\n"
#define TALLY_FULL "-ERR " RESP_CHANNELS_FULL

/* A client's part in a tally. All zero: it has none. */
typedef struct TallyShare {
	struct Tally *tally;
	Client *client;
	Link waits;        /* for the leader's answer, or alone */
	uint64_t until_ns; /* of that wait; 0: there is none */
	Lsn position;
	bool refused;
} TallyShare;

/* Give my_client a part in the tally of its login. OUT_OF_MEMORY. */
KV_CHECK Status tally_join(TallyShare *s);
/* Is it still the tally of my_client's login? */
bool tally_fits(const TallyShare *s);
/* REQUIRES that all its names are subtracted. */
void tally_leave(TallyShare *s);

KV_CHECK Status tally_add(TallyShare *s, SubscriptionKind kind, Slice name);
void tally_subtract(TallyShare *s, SubscriptionKind kind, Slice name);
/*
 * Park until the leader knows the present counts; call it again then. *position: what the leader had applied before, or
 * 0 if it was not reached. BATCH_TOO_LARGE: the leader's table is full.
 */
KV_CHECK Status tally_await(TallyShare *s, Lsn *position);

#endif
