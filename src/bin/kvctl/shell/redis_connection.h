/*
 * redis_connection.h - the shell's second connection, which speaks Redis' protocol to the same node.
 *
 * A CALL request of kvd's own protocol has one answer, and leaves no state at the server. MULTI, blocking commands,
 * SUBSCRIBE and MONITOR need more. This connection has the encryption and the login of the shell's handle.
 */
#ifndef KVCTL_REDIS_CONNECTION_H
#define KVCTL_REDIS_CONNECTION_H

#include "kvctl.h"
#include "port/conn.h"

typedef struct RedisConnection {
	bool is_open;
	Conn conn;
	kv_info node;
	int database;
	Buf in;
	/* The number of bytes at the start of `in` that have been returned as answers. */
	size_t taken;
} RedisConnection;

typedef enum RedisWait {
	/*
	 * For an ordinary command. A time limit that the user has chosen applies. Without one, the node has to give signs
	 * of life.
	 */
	WAIT_FOR_WORK,
	/* For a blocking command or a subscription. There is no time limit, but the node has to give signs of life. */
	WAIT_FOR_EVENT,
	/* For MONITOR, which would show the requests for signs of life. So only TCP's keepalive watches the node. */
	WAIT_UNSEEN
} RedisWait;

/* Connects to the node of ctl->client, logs in, and selects the database. REQUIRES a connected handle. */
KV_CHECK Status redis_connection_open(Ctl *ctl, int database, RedisConnection *r);
KV_CHECK Status redis_connection_send(RedisConnection *r, const kv_bytes *words, int n);
/* Waits for the next answer, which is valid until the next call. Ctrl-C ends the wait with a failure. */
KV_CHECK Status redis_connection_receive(Ctl *ctl, RedisConnection *r, RedisWait wait, Slice *answer);
/* Ends a blocking command after Ctrl-C. Returns true, and sets *answer, if the server had answered already. */
bool redis_connection_cancel(RedisConnection *r, Slice *answer);
/* Closes the connection and frees its buffer. It may be closed already. */
void redis_connection_close(RedisConnection *r);

#endif
