/*
 * resp_launcher.h - requests that kvd-redis-server carries out for its server (port/launcher_shared.h).
 *
 * kvd-redis-server, the *launcher*, stands in for the program redis-server and starts kvd. It owns the directives of
 * Redis that kvd does not have, so commands such as CONFIG SET have to ask it.
 */
#ifndef BACKEND_RESP_LAUNCHER_H
#define BACKEND_RESP_LAUNCHER_H

#include "port/launcher_shared.h"
#include "resp_client.h"

#define LAUNCHER_ANSWER_MAX 1024
#define LAUNCHER_NO_REPLICAS                                                                                 \
	"ERR kvd feeds no replicas of Redis: use kvctl export --follow. For one dump, use redis-cli --rdb of "   \
	"Redis 6.2 "                                                                                             \
	"or later"

/*
 * Sends kvd-redis-server a request of n words, and sleeps until it answers. With OK, `answer` is the text of a simple
 * string, and with BAD_REQUEST that of an error. After any other failure the request may still take effect. REQUIRES a
 * launcher, and a command with RESP_BORROWS.
 */
KV_CHECK Status resp_launcher_ask(const Slice *word, size_t n, char answer[LAUNCHER_ANSWER_MAX]);
/*
 * Asks kvd-redis-server for SAVE, BGSAVE or BGREWRITEAOF, and gives the client the answer. REQUIRES a launcher, and a
 * command with RESP_BORROWS.
 */
KV_CHECK Status resp_launcher_save(RespClient *k, const char *how);

#endif
