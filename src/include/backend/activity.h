/*
 * activity.h - who is connected, and what each connection does. Shared memory, for all protocols.
 *
 * Commands such as CLIENT LIST show connections that other processes serve. So each connection publishes an Activity
 * in its entry of the shared table of connections (backend/seat_row.h). Names of commands are static
 * strings, which have the same address in all processes.
 */
#ifndef BACKEND_ACTIVITY_H
#define BACKEND_ACTIVITY_H

#include "backend/client.h"
#include "backend/identity.h"
#include "storage/growing.h"
#include "port/proc_state.h"

/* The longest text, in bytes, that an Activity stores. Longer texts are cut. */
#define ACTIVITY_TEXT_BYTES 64
/* The longest name of a client. BullMQ finds its workers by their names, which contain their queue's name in Base64. */
#define ACTIVITY_NAME_BYTES 256

typedef enum WaitsFor {
	/* The connection is idle. */
	WAITS_FOR_REQUEST,
	/* A request is running. */
	WAITS_FOR_NOTHING,
	/* The connection waits until a write is synced and committed. */
	WAITS_FOR_LOG,
	/* The connection waits for the node to which a request was forwarded. */
	WAITS_FOR_NODE,
	/* The connection waits for an event, a message, an element or a lock. */
	WAITS_FOR_CHANGE,
	/* The connection waits for a key that another client's transaction has locked. */
	WAITS_FOR_KEY,
	/* The connection waits for the client, which does not read its answers. */
	WAITS_FOR_CLIENT,
	/* The connection waits for its pool backend, which serves other connections first. */
	WAITS_FOR_BACKEND,
	/* The connection waits for the server, for any other reason. */
	WAITS_FOR_SERVER,
	WAITS_FOR_KINDS
} WaitsFor;

typedef enum ActivityText { ACTIVITY_LIBRARY, ACTIVITY_LIBRARY_VERSION, ACTIVITY_TEXTS } ActivityText;

typedef struct Activity {
	/* Each request changes the fields up to bytes_out. A reader may see any mixture of old and new values in them. */
	/* The name of the last command, or NULL before the first one. */
	const char *command;
	/* The HTTP method, if `command` is an HTTP path. Otherwise NULL. */
	const char *method;
	uint64_t requests;
	/* When bytes last arrived from the client, by clock_mono_ns(). */
	uint64_t heard_ns;
	WaitsFor waits_for;
	uint64_t bytes_in, bytes_out;

	/* The connection's client_number(). */
	uint64_t id;
	uint64_t connected_ns;
	/* The socket's descriptor in the process that serves the connection, or -1 if there is no socket. */
	int fd;
	/* The protocol's name from protocol_word(), or NULL while the protocol is not known. */
	const char *protocol;
	char address[ACTIVITY_TEXT_BYTES], local_address[ACTIVITY_TEXT_BYTES];
	/* The name that the client has given itself, in printable ASCII. */
	char name[ACTIVITY_NAME_BYTES + 1];
	/* The name and version of the client's library, in printable ASCII. */
	char text[ACTIVITY_TEXTS][ACTIVITY_TEXT_BYTES + 1];
	/* The user of the last login, or "" without a login. */
	char user[USER_NAME_MAX + 1];
	Credential credential;
	/* The connection can carry many requests at once, and has carried requests of several users. */
	bool is_shared;
} Activity;

/* Returns the shared memory of the connections' rows, and how much of it is in use. The rows fill from the front. */
Growing activity_memory(void);

/* ---- functions for my_client. If it has no entry in the table of connections, no other process sees its Activity. */

/* Gives a new client an entry in the table of connections. With fd -1, a stand-in keeps its client's address. */
void activity_begin(int fd);
/*
 * Makes my_client stand in for a client of another process, which has this address and this entry in the table of
 * connections. `seat` is -1 if that client has no entry on this node.
 */
void activity_stand_in(int seat, const char *address);
/* Frees my_client's entry in the table of connections, or its private Activity. */
void activity_leave(void);
void activity_set_protocol(const Protocol *protocol);
void activity_set_user(const Identity *who);
void activity_set_text(ActivityText which, Slice text);
void activity_set_name(Slice name);
void activity_set_address(Slice address);
/* Marks my_client as another node of kvd in the list of connections. */
void activity_set_node(void);

/* For each WaitsFor, the text with which the process title of a backend ends. */
extern const char activity_title_states[WAITS_FOR_KINDS][PROC_STATE_BYTES];

/* Records that bytes have arrived from my_client, and that the client is now active. */
static inline void
activity_heard(uint64_t now_ns)
{
	Activity *a = my_client->activity;

	a->heard_ns = now_ns;
	a->waits_for = WAITS_FOR_NOTHING;
	proc_title_state(activity_title_states[WAITS_FOR_NOTHING]);
}

/* Counts n new requests of my_client, and shows `command` as its command. With n = 0, only the name changes. */
static inline void
activity_requests(const char *command, uint64_t n)
{
	Activity *a = my_client->activity;

	a->command = command;
	a->requests += n;
}

/* Records what my_client waits for. Returns the previous value, which the caller restores after the wait. */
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
	/* A copy of the connection's Activity. */
	Activity is;
	int seat;
	/* The serving process, or 0 if the connection has just ended. */
	uint32_t pid;
	bool pooled;
	uint64_t age_ms, idle_ms;
	/* The last command with its HTTP method, or "" before the first. */
	char command[ACTIVITY_TEXT_BYTES];
} ConnectionView;

/* Reads the entry `seat` of the table of connections. Returns false if no connection has that entry. */
bool activity_read(int seat, ConnectionView *out);
/* Asks the process that serves this connection to close it. */
void activity_end(const ConnectionView *v);

/* Returns "kvd", "redis", "http" or "etcd" for a value of Protocol.setting. */
const char *protocol_word(int64_t setting);
const char *waits_for_word(WaitsFor what);

#endif
