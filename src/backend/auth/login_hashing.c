/*
 * login_hashing.c - hashes the password of a login without stalling the other clients of the process.
 *
 * The hash has thousands of rounds, to make guessing expensive. But a *pool backend* serves many connections in one
 * event loop, and all of them would wait for it. So such a process works on one hash at a time, and does only a *slice*
 * of its rounds in each iteration of the loop. The login is suspended in between. A process with a single client
 * computes the hash in one go.
 */
#include <stdlib.h>

#include "backend/park.h"
#include "login_internal.h"

#define SLICE_ROUNDS 512         /* less than a millisecond */
#define NAP_MS 5                 /* of a client that waits for another one's hash */
#define STALLED_NS (100 * MS_NS) /* the loop does not run a congested client, so another one takes over */

typedef struct LoginHashing {
	uint8_t input[SHA256_SIZE]; /* the first round, which identifies the password and the salt */
	uint32_t rounds;
	ScramSalting salting;
} LoginHashing;

/* The hash that this process works on, and when it last did. */
static struct {
	const LoginHashing *hashing;
	uint64_t at_ns;
} current;

void
login_hash_end(void)
{
	LoginHashing *h = my_client->login.hashing;

	if (h == NULL)
		return;
	if (current.hashing == h)
		current.hashing = NULL;
	secret_wipe(h, sizeof *h);
	free(h);
	my_client->login.hashing = NULL;
}

/* The user may have been replaced since the last slice. */
static void
begin_unless_same(LoginHashing *h, Slice password, const UserLogin *u)
{
	ScramSalting fresh;

	scram_salt_begin(&fresh, password, slice_of(u->salt, SCRAM_SALT), u->rounds);
	if (h->rounds != u->rounds || !secret_equal(h->input, fresh.salted, sizeof h->input)) {
		memcpy(h->input, fresh.salted, sizeof h->input);
		h->rounds = u->rounds;
		h->salting = fresh;
	}
	secret_wipe(&fresh, sizeof fresh);
}

Status
login_hash(Slice password, const UserLogin *u, uint8_t salted[SHA256_SIZE])
{
	Client *c = my_client;
	LoginHashing *h = c->login.hashing;

	if (!c->pooled) {
		scram_salt(password, slice_of(u->salt, SCRAM_SALT), u->rounds, salted);
		return ST_OK;
	}
	if (current.hashing != NULL && current.hashing != h && clock_mono_ns() < current.at_ns + STALLED_NS)
		return client_park_for_ms(c, NAP_MS);
	if (h == NULL)
		h = c->login.hashing = calloc(1, sizeof *h);
	if (h == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a login");
	begin_unless_same(h, password, u);
	scram_salt_step(&h->salting, SLICE_ROUNDS);
	current.hashing = h;
	current.at_ns = clock_mono_ns();
	if (h->salting.left > 0)
		return client_yield(c);
	memcpy(salted, h->salting.salted, SHA256_SIZE);
	return ST_OK;
}
