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

/* The rounds of the hash that are done in one iteration of the event loop. They take less than a millisecond. */
#define SLICE_ROUNDS 512
/* How long a client parks while another client's password is being hashed. */
#define NAP_MS 5
/* If a hash makes no progress for this time, another client takes over. The loop does not run a congested client. */
#define STALLED_NS (100 * MS_NS)

typedef struct LoginHashing {
	/* The result of the first round, which identifies the password and the salt. */
	uint8_t input[SHA256_SIZE];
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

/* Starts the hash again unless it is for the same password, salt and rounds. The user may have changed meanwhile. */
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
