/*
 * activity.h - who is connected, and what each connection does. Shared memory, for all protocols.
 *
 * Commands such as CLIENT LIST show connections that other processes serve. So each connection publishes an Activity
 * in its entry of the shared table of connections, its *seat* (backend/seat_row.h). Names of commands are static
 * strings, which have the same address in all processes.
 */
#ifndef BACKEND_ACTIVITY_H
#define BACKEND_ACTIVITY_H

#include "backend/client.h"
#include "backend/identity.h"
#include "storage/growing.h"
#include "port/proc_state.h"

/* Longer texts are cut. */
#define ACTIVITY_TEXT_BYTES 64
/* BullMQ finds its workers by their names, which contain the name of their queue in Base64. */
#define ACTIVITY_NAME_BYTES 256

typedef enum WaitsFor {
	WAITS_FOR_REQUEST, /* it is idle */
	WAITS_FOR_NOTHING, /* it runs */
	WAITS_FOR_LOG,     /* until a write is synced and committed */
	WAITS_FOR_NODE,    /* to which a request was forwarded */
	WAITS_FOR_CHANGE,  /* an event, a message, an element or a lock */
	WAITS_FOR_KEY,     /* which the transaction of another client has */
	WAITS_FOR_CLIENT,  /* which does not read its answers */
	WAITS_FOR_BACKEND, /* it is in the pool, and other connections go first */
	WAITS_FOR_SERVER,  /* it sleeps for any other reason */
	WAITS_FOR_KINDS
} WaitsFor;

typedef enum ActivityText { ACTIVITY_LIBRARY, ACTIVITY_LIBRARY_VERSION, ACTIVITY_TEXTS } ActivityText;

typedef struct Activity {
	/* Each request changes these. A reader may see any mixture of old and new values. */
	const char *command; /* the last one; NULL: none yet */
	const char *method;  /* of HTTP, where `command` is a path; else NULL */
	uint64_t requests;
	uint64_t heard_ns; /* when bytes last came, by clock_mono_ns() */
	WaitsFor waits_for;
	uint64_t bytes_in, bytes_out;

	uint64_t id; /* client_number() */
	uint64_t connected_ns;
	int fd;               /* of its socket, in the process that has taken it; -1: it has none */
	const char *protocol; /* protocol_word(); NULL: the client has not spoken yet */
	char address[ACTIVITY_TEXT_BYTES], local_address[ACTIVITY_TEXT_BYTES];
	char name[ACTIVITY_NAME_BYTES + 1]; /* that the client has given to itself; printable ASCII */
	char text[ACTIVITY_TEXTS][ACTIVITY_TEXT_BYTES + 1]; /* printable ASCII */
	char user[USER_NAME_MAX + 1];                       /* of the last login; "": none */
	Credential credential;
	bool is_shared; /* it can carry many requests at once, and has carried those of several users */
} Activity;

/* Postmaster, before fork. slots: procslot_count(). */
size_t activity_shmem_size(int slots);
void activity_shmem_init(void *mem, int slots);
/* The rows of seats fill from one end. */
Growing activity_memory(void);

/* ---- my_client. Without a seat of its own, it has an Activity that no other process sees. */

/* A client has come, and takes a seat. fd -1: it keeps the address that it stands in for. */
void activity_begin(int fd);
/* It stands for a client with this seat (or -1) and address, which is in another process. */
void activity_stand_in(int seat, const char *address);
/* It has left, and its seat becomes free. */
void activity_leave(void);
void activity_set_protocol(const Protocol *protocol);
void activity_set_user(const Identity *who);
void activity_set_text(ActivityText which, Slice text);
void activity_set_name(Slice name);
/* The client is another node of kvd. */
void activity_set_node(void);

/* What the title of a backend ends with. */
extern const char activity_title_states[WAITS_FOR_KINDS][PROC_STATE_BYTES];

/* Bytes have come, and are going to be handled. */
static inline void
activity_heard(uint64_t now_ns)
{
	Activity *a = my_client->activity;

	a->heard_ns = now_ns;
	a->waits_for = WAITS_FOR_NOTHING;
	proc_title_state(activity_title_states[WAITS_FOR_NOTHING]);
}

/* So many requests begin. With 0, the request that runs only gets a better name. */
static inline void
activity_requests(const char *command, uint64_t n)
{
	Activity *a = my_client->activity;

	a->command = command;
	a->requests += n;
}

/* Returns what to call it with when the wait has ended. */
static inline WaitsFor
activity_wait(WaitsFor what)
{
	WaitsFor before = my_client->activity->waits_for;

	my_client->activity->waits_for = what;
	proc_title_state(activity_title_states[what]);
	return before;
}

/* ---- any backend */

typedef struct ConnectionView {
	Activity is; /* with whole byte counts */
	int seat;
	uint32_t pid; /* 0: it has just ended */
	bool pooled;
	uint64_t age_ms, idle_ms;
	char command[ACTIVITY_TEXT_BYTES]; /* with its method; "": none yet */
} ConnectionView;

/* False: this seat has no connection. */
bool activity_read(int seat, ConnectionView *out);
/* Have the process that serves it close the connection. */
void activity_end(const ConnectionView *v);
/* Postmaster: has activity_end() asked for CHILDSIG_END_CLIENT for this slot since the last call? */
bool activity_take_signal(int slot);

/* "kvd", "redis", "http" or "etcd", for Protocol.setting. */
const char *protocol_word(int64_t setting);
const char *waits_for_word(WaitsFor what);

#endif
