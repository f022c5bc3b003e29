/*
 * moves.h - two shards, a range that moves between them to and fro, and everybody who gets in the way.
 *
 * Each shard is a log with three nodes that apply at their own pace, and leader changes that cut what was not
 * committed. Movers may be doubled, stopped and lost; messages come late and twice. The table of ranges and the
 * mover are the server's (src/shard). A run is a function of its seed.
 *
 * Positions here count records. The server's functions get them multiplied (REAL), since a raised base of versions
 * leaves room for 2^32 bytes of log: here for 32 records.
 */
#ifndef MOVES_H
#define MOVES_H

#include <stdbool.h>
#include <stdint.h>

#include "common/prng.h"
#include "shard/mover.h"
#include "../../shard/bug.h"

#define KEYS 3       /* a and b lie in the range that moves, t in one that is always shard 1's */
#define MOVING 3     /* a and b as bits */
#define CLIENTS 3    /* each has stamps of its own */
#define SERIALS 256  /* of a client in a run */
#define LOG_MAX 1024 /* records of a shard in a run */
#define NEVER INT32_MAX
#define REAL(position) ((uint64_t) (position) << 27)
#define RECORD(real) ((int) ((real) >> 27))

/* Mistakes of the server's other rooms, which only the simulator stands for. */
/* clang-format off */
#define HOST_BUG_LIST(X)                                                                                     \
	X(GATE,    "a new leader takes writes before it has applied its TERM record")                            \
	X(FENCE,   "the source answers FREEZE before a record behind the published table is applied")            \
	X(WHOLE,   "a request is served although not all that it touches is here")                               \
	X(READ,    "a read is judged by the table as of its arrival")                                            \
	X(SNAP,    "the next page of a scan goes to the new owner with the old one's snapshot")                  \
	X(LEADER,  "the target believes a GONE that the source's leader has not applied")                        \
	X(KEEP,    "the source's tables drop deletions while the range is copied")                               \
	X(RANGES,  "range deletions are not copied")                                                             \
	X(PASSED,  "the source drops range deletions that are not in the target's log yet")                      \
	X(TIME,    "the target's log time may be behind the source's")                                           \
	X(EARLY,   "a version is told before its record is applied while a higher base is announced")            \
	X(OUTWARD, "a condition is turned into a position before it is in the log")                              \
	X(REFUSED, "a stamped write that is refused for the shard leaves nothing in its slot")                   \
	X(NEWER,   "a client follows a redirection to an older move")
/* clang-format on */
enum {
	HOST_BUG_NONE,
#define X(name, text) HOST_BUG_##name,
	HOST_BUG_LIST(X)
#undef X
};
extern int host_bug;
#define HOST_BUG(name) (host_bug == HOST_BUG_##name)

/* ---- clients' requests */
typedef enum WriteKind { WRITE_PUT, WRITE_DELETE, WRITE_RANGE, WRITE_CAS, WRITE_REFUSED } WriteKind;

typedef struct Write {
	int id; /* also the value that it puts; never 0 */
	WriteKind kind;
	int keys; /* bits */
	int ttl;
	uint64_t want; /* CAS: a version, as clients see it ... */
	int of;        /* ... of this value */
} Write;

typedef struct Stamp {
	int client, serial; /* serial 0: not stamped */
} Stamp;

/* ---- a shard */
typedef struct Version {        /* of a key */
	int position, value, until; /* value 0: deleted */
} Version;

#define VERSIONS_MAX 512

typedef struct RangeGone {
	int position, keys;
} RangeGone;

typedef struct Progress { /* of a copy */
	uint64_t move;
	int since, keys, ranges; /* changes since here; keys copied; range deletions below here are in it */
} Progress;

typedef enum RecordKind { RECORD_TERM, RECORD_FENCE, RECORD_WRITE, RECORD_STEP } RecordKind;

typedef struct Record {
	int stamp_time;
	RecordKind kind;
	Write write;
	Stamp stamp;
	uint64_t raw; /* CAS: `want` as a position */
	MoveStep step;
	/* COPY, WIPE */
	bool ranges;
	int n;
	struct {
		int key;
		Version v;
	} entry[2];
	Progress progress;
} Record;

/* What became of the record at a position. */
typedef enum Fate { FATE_NONE, FATE_HELD, FATE_NOT, FATE_LOW, FATE_REFUSED } Fate;

/* The range that moves, from a position on. */
typedef struct Owned {
	int position;
	OwnedRange range;
} Owned;

#define OWNED_MAX 512

typedef struct Shard {
	int me, start, skew, len;
	int commit, lead, generation, ready;
	int applied[3], learned, slow[3];
	int dead[3][KEYS]; /* a node's compaction has dropped what is there up to this position */
	int purged[3];     /* the same of range deletions */
	Version versions[KEYS][VERSIONS_MAX];
	int n_versions[KEYS];
	RangeGone gone[VERSIONS_MAX];
	int n_gone;
	struct {
		Fate fate;
		int position;
	} slot[CLIENTS][SERIALS];
	Fate fate[LOG_MAX];
	int times[LOG_MAX]; /* log time before the record at a position */
	Record log[LOG_MAX];
	Ownership table;
	Owned owned[OWNED_MAX];
	int n_owned;
	Progress got;
} Shard;

static inline int
shard_end(const Shard *s)
{
	return s->start + s->len;
}
/* What the leader has applied. */
static inline int
shard_at(const Shard *s)
{
	return s->applied[s->lead];
}
int shard_insert(Shard *s, const Record *r);
int shard_insert_step(Shard *s, const MoveStep *step);
const OwnedRange *shard_owned(const Shard *s, int at);
/* The entry that is seen at a position, NULL for none; also a deletion. */
const Version *shard_get(const Shard *s, int key, int at);
/* As told by somebody who has applied up to `at`. */
uint64_t shard_version(const Shard *s, int position, int at);
OwnershipVerdict shard_verdict(const Shard *s, const OwnedRange *r, int keys);
void shard_begin(Shard *s, int me, int start, int skew);
void shard_apply(Shard *s);
void shard_elect(Shard *s);
void shard_learn(Shard *s);

/* ---- processes: functions that go on where they left off. What lives longer than a step is in their state. */
typedef enum Run { RUN_MORE, RUN_DONE } Run;
#define CO_BEGIN(c)                                                                                          \
	switch ((c)->line) {                                                                                     \
	case 0:
#define CO_YIELD(c) CO_YIELD_AT(c, __COUNTER__ + 1)
#define CO_YIELD_AT(c, place)                                                                                \
	do {                                                                                                     \
		(c)->line = place;                                                                                   \
		return RUN_MORE;                                                                                     \
	case place:;                                                                                             \
	} while (0)
#define CO_UNTIL(c, condition)                                                                               \
	while (!(condition))                                                                                     \
	CO_YIELD(c)
#define CO_END(c)                                                                                            \
	}                                                                                                        \
	(c)->line = 0;                                                                                           \
	return RUN_DONE

/* An answer to one request, of which several copies may be on their way: the first one counts. */
typedef struct Box {
	uint64_t request; /* what it waits for: another one's answer does not get in */
	bool full;
	Fate fate; /* of a write; of a read: HELD, or REFUSED for the wrong shard */
	OwnedRange range;
	uint64_t version;
	int value, snapshot, told; /* of a read */
	int told_by;               /* the shard that has answered it */
	MoverView view;            /* of a step */
} Box;

typedef struct Process Process;
typedef struct Message {
	int line;
	Shard *s;
	int generation, position;
	Box *box; /* NULL: nobody waits */
	uint64_t request;
	Write write;
	Stamp stamp;
	MoveStep step;
	int key, snapshot;
	int end, fence, naps;
	MoverView view;
	OwnedRange range;
	uint64_t raw, early;
	OwnershipVerdict verdict;
} Message;

typedef struct Client {
	int line, me;
	struct {
		int line, snapshot;
		bool read, again; /* again: as often as it takes */
	} request;
	Box box;
	Write write;
	Stamp stamp;
	int to, serial, hops, requests, naps, told_at;
	uint64_t move;
	int key, page, low, began, choice, value;
	uint64_t told[KEYS], version;

} Client;

typedef struct MoverProcess {
	int line, generation, position, naps, at, sent;
	Shard *source, *target;
	Mover mover;
	MoverTold told;
	Box box;
	Record copy;
	Progress progress;
	int key;
} MoverProcess;

struct Process {
	int wake;
	enum { PROCESS_FREE, PROCESS_WRITE, PROCESS_READ, PROCESS_STEP, PROCESS_CLIENT, PROCESS_MOVER } kind;
	union {
		Message message;
		Client client;
		MoverProcess mover;
	};
};

#define PROCESSES_MAX 128

/* ---- the world */
typedef struct Truth {
	int value, until;
} Truth;

typedef struct World {
	Prng random;
	uint64_t requests;
	int now, busy, ids, movers, moves;
	bool calm;
	Shard shard[2];
	Process process[PROCESSES_MAX];
	int used[PROCESSES_MAX], n; /* those that run */
	struct {
		uint64_t move; /* 0 none */
		int source;
		bool cancel;
	} plan;
	uint64_t last_move;
	struct { /* what everybody may ask for */
		uint64_t move;
		int owner;
	} map;
	Truth truth[KEYS][VERSIONS_MAX];
	int n_truth[KEYS];
	uint64_t told[KEYS];
	uint8_t done[VERSIONS_MAX * 4]; /* by write: keys */
	int gone[VERSIONS_MAX * 4];     /* by value: since when it was seen as expired; 0 never */
	const char *wrong;              /* a promise is broken */
} World;
extern World W;

/* Remember the first thing that is wrong. */
void broken(const char *what);
double chance(void);
int below(int n);
Process *spawn(int kind, int late);
void start_mover(void);
/* One run. NULL: all promises were kept. */
const char *world_run(uint64_t seed);

Run serve_write(Message *m);
Run serve_read(Message *m);
Run serve_step(Message *m);
Run client_run(Client *c);
Run mover_run(MoverProcess *m);
/* A message to a shard whose answer goes to `box`; it may get lost or come late. */
void send_step(Shard *s, const MoveStep *step, Box *box, int late);

void happened(int key, const Write *w, int value, int until);
void saw(int key, int value, uint64_t version, int from, int to, uint64_t told, int began);

#endif
