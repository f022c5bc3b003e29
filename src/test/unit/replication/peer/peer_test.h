/*
 * peer_test.h - what the tests of the transport share: who the nodes are, messages.
 */
#ifndef PEER_TEST_H
#define PEER_TEST_H

#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include "../../../../replication/peer/peer_internal.h"
#include "../../../lib/place.h"
#include "../../../lib/seed.h"
#include "common/config.h"
#include "common/crc32c.h"
#include "port/clock.h"

static uint16_t port_of[4];
static uint64_t seed;

static inline uint64_t
id_of(int node)
{
	return 1000 + (uint64_t) node;
}

static inline Membership
members(int n)
{
	Membership m = { .n = n, .election_ms = 1500, .level = LEVEL_NEWEST }; /* greetings may take 3 s */

	for (int i = 0; i < n; i++) {
		snprintf(m.node[i].name, sizeof m.node[i].name, "n%d", i);
		m.node[i].incarnation = id_of(i);
		m.node[i].voter = true;
		snprintf(m.node[i].peer_address, sizeof m.node[i].peer_address, "127.0.0.1:%u", port_of[i]);
	}
	return m;
}

static inline Control
control_of(int node)
{
	Control c = { .node_incarnation = id_of(node), .crc_seed = 77, .wal_segment_size = 1 << 20 };

	memset(c.cluster_id, 0xc1, sizeof c.cluster_id);
	return c;
}

static inline PeerHello
hello_of(int node)
{
	PeerHello h = {
		.newest = 1, .oldest = 1, .purpose = PEER_MEMBER, .self = id_of(node), .expected = id_of(1)
	};

	memset(h.cluster_id, 0xc1, sizeof h.cluster_id);
	snprintf(h.name, sizeof h.name, "n%d", node);
	snprintf(h.peer_address, sizeof h.peer_address, "127.0.0.1:%u", port_of[node]);
	return h;
}

/* A port for the whole test: bound, so that nobody else gets it, and refusing until a node listens on it, too. */
static inline int
hold_port(uint16_t *port)
{
	struct sockaddr_in a = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t len = sizeof a;
	int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;

	assert_true(fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0);
	assert_int_equal(bind(fd, (struct sockaddr *) &a, sizeof a), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *) &a, &len), 0);
	*port = ntohs(a.sin_port);
	return fd;
}

static inline RaftMsg
some_message(Prng *g)
{
	RaftMsg m = { .kind = (uint8_t) (1 + prng_below(g, 255)),
				  .flags = (uint32_t) prng_next(g),
				  .term = prng_next(g),
				  .pos = prng_next(g),
				  .pos_term = prng_next(g),
				  .end = prng_next(g),
				  .commit = prng_next(g),
				  .stamp_us = prng_next(g),
				  .clock_ms = prng_next(g),
				  .nterms = (uint32_t) prng_below(g, RAFT_TAIL_MAX + 1) };

	for (uint32_t i = 0; i < m.nterms; i++)
		m.terms[i] = (RaftTerm) { prng_next(g), prng_next(g) };
	return m;
}

/* All nodes of the test do from here on, so each connection begins with proofs, in pieces as they come. */
static inline void
know_a_secret(void)
{
	(void) place_enter();
	assert_int_equal(secret_make_file("secret"), ST_OK);
	snprintf(config.peer_secret_file, sizeof config.peer_secret_file, "secret");
	assert_int_equal(secret_load(), ST_OK);
	assert_true(secret_required());
	assert_int_equal(place_leave_full(), 0);
}

#endif
