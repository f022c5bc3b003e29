/*
 * login_limits.c - what backends share about logins: each user's connections, recent failures, and verified
 * passwords.
 *
 * Limits on connections and delays after wrong passwords have to apply across processes. And hashing a password is
 * slow on purpose, so a password that was right is remembered.
 *
 * Shared memory without locks. All of it may be forgotten at any time; then a password is hashed once more, or an
 * answer comes sooner. A half-written entry matches no login.
 */
#include <stdatomic.h>
#include <string.h>

#include "backend/password_use.h"
#include "backend/seat.h"
#include "backend/users.h"
#include "common/coding.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/hash.h"
#include "ipc/procslot.h"
#include "login_internal.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/proc.h"
#include "storage/access.h"

/* Each recent failure adds this much to the delay of a failed login. */
#define PENALTY_MS 500
#define REMEMBER_S 60
/*
 * The number of counters of failed logins. Users or addresses that share one add up only if more of their hashes match.
 */
#define FAILURES 4096
#define WARN_NS UINT64_C(86400000000000)
#define WRONG 4096
#define PROVED 4096
#define PROVED_WORDS (SHA256_SIZE / 8)

typedef struct DoorShared {
	/*
	 * When the log last warned of a password that was sent without encryption, or 0 if it has not. Any backend writes
	 * it.
	 */
	_Atomic uint64_t warned_ns;
	/* The random key of all digests. It is written once, before the first fork. */
	uint8_t key[SHA256_SIZE];
	/*
	 * The failed logins of users and of addresses. From the top, a word has 24 bits of the hash, 8 bits for the number
	 * of failures, and 32 bits for the second of the newest one. Any backend writes them.
	 */
	_Atomic uint64_t failures[FAILURES];
	/* The numbers, from login_name_credentials(), of attempts that have failed. Any backend writes them. */
	_Atomic uint64_t wrong[WRONG];
	/*
	 * For passwords that were right, their ClientKey, masked by an HMAC of the password and its stored key. Any backend
	 * writes them.
	 */
	_Atomic uint64_t proved[PROVED][PROVED_WORDS];
} DoorShared;

static DoorShared *door;

size_t
login_shmem_size(int slots)
{
	return sizeof *door + password_use_shmem_size() + login_permits_shmem_size() +
		   admission_shmem_size(slots);
}

Status
login_shmem_init(void *mem, int slots)
{
	door = mem;
	memset(mem, 0, login_shmem_size(slots));
	login_permits_shmem_init(door + 1);
	password_use_shmem_init((uint8_t *) (door + 1) + login_permits_shmem_size());
	admission_shmem_init((uint8_t *) mem + login_shmem_size(slots) - admission_shmem_size(slots), slots);
	return proc_random(door->key, sizeof door->key);
}

void
login_digest(Slice credentials, uint8_t out[SHA256_SIZE])
{
	hmac_sha256(slice_of(door->key, sizeof door->key), &credentials, 1, out);
}

static uint64_t
hash_of(char kind, Slice what)
{
	Slice pieces[] = { { (const uint8_t *) &kind, 1 }, what };
	uint8_t hash[SHA256_SIZE];

	hmac_sha256(slice_of(door->key, sizeof door->key), pieces, 2, hash);
	return get_u64(hash) | 1;
}

uint64_t
login_address_hash(void)
{
	return hash_of('a', slice_of(identity()->address, sizeof identity()->address));
}

uint64_t
login_user_hash(const char *user)
{
	return hash64(user, strlen(user), login_address_hash()) | 1;
}

/* ---- connections of a user */

Status
login_take_slot(const char *user, int most)
{
	uint64_t who = hash64(user, strlen(user), get_u64(door->key)) | 1;
	uint64_t before = seat_count_in(TALLY_USER, who);

	my_client->login.most_connections = most;
	if (most == 0 || !my_client->owns_seat || seats_at_most(TALLY_USER, who) <= most ||
		seats_exactly(TALLY_USER, who) <= most)
		return ST_OK;
	(void) seat_count_in(TALLY_USER, before);
	return status_fail(
		ST_TOO_MANY_CONNECTIONS,
		"user %s may have %d connections to this node, and all are in use: close one, or allow "
		"more with \"kvctl user set %s --connections N\"",
		user, most, user);
}

void
login_release_slot(void)
{
	(void) seat_count_in(TALLY_USER, 0);
}

void
login_was_readable(const Conn *c)
{
	uint64_t now = clock_mono_ns(), before = atomic_load(&door->warned_ns);
	char peer[64];

	if (identity()->tls || identity()->loopback || (before != 0 && now - before < WARN_NS) ||
		!atomic_compare_exchange_strong(&door->warned_ns, &before, now))
		return;
	net_peer_name(c->fd, peer, sizeof peer);
	elog(LOG_LEVEL_WARNING,
		 "the Redis or etcd client %s has sent the password of user %s without encryption: whoever can read "
		 "the "
		 "packets knows it now. Let such clients use TLS (setting tls), give them new passwords, then set "
		 "tls = require, which refuses others (doc/users.md). Logged once a day",
		 peer, identity()->user);
}

/* ---- failures */

/*
 * Counts a failed login for this hash of a user or an address. Returns the number of its failures, which starts again
 * after a minute without one.
 */
static int
count_failure(uint64_t hash)
{
	_Atomic uint64_t *bucket = &door->failures[hash % FAILURES];
	uint64_t now = clock_mono_ns() / 1000000000, old = atomic_load(bucket), new, n;

	do {
		bool same = old >> 40 == hash >> 40 && now - (old & UINT32_MAX) < REMEMBER_S;

		n = same ? (old >> 32 & 0xff) + 1 : 1;
		n = n < 0xff ? n : 0xff;
		new = hash >> 40 << 40 | n << 32 | (now & UINT32_MAX);
	} while (!atomic_compare_exchange_weak(bucket, &old, new));
	return (int) n;
}

int
login_penalty_ms(const char *user)
{
	int by_user = count_failure(hash_of('u', slice_str(user))),
		by_address = count_failure(login_address_hash());
	int n = by_user > by_address ? by_user : by_address;

	return n < PENALTY_MAX_MS / PENALTY_MS ? n * PENALTY_MS : PENALTY_MAX_MS;
}

/* ---- credentials that were wrong */

uint64_t
login_name_credentials(char kind, const char *user, Slice secret)
{
	const uint64_t setting[] = { (uint64_t) kind, access_number(), login_address_hash(), identity()->tls,
								 clock_mono_ns() / 1000000000 / REMEMBER_S };
	Slice pieces[] = { slice_of(setting, sizeof setting), slice_of(user, strlen(user) + 1), secret };
	uint8_t hash[SHA256_SIZE];

	if (users_are_changing())
		return 0;
	hmac_sha256(slice_of(door->key, sizeof door->key), pieces, 3, hash);
	return get_u64(hash);
}

bool
login_has_failed(uint64_t credentials)
{
	return credentials != 0 && atomic_load(&door->wrong[credentials % WRONG]) == credentials;
}

bool
login_record_failure(uint64_t credentials)
{
	return credentials == 0 || atomic_exchange(&door->wrong[credentials % WRONG], credentials) != credentials;
}

/* ---- passwords that were right */

static void
make_mask(Slice password, const UserLogin *u, int which, uint64_t out[PROVED_WORDS])
{
	Slice pieces[] = { { u->keys[which].stored, SHA256_SIZE }, { u->salt, SCRAM_SALT }, password };
	uint8_t hash[SHA256_SIZE];

	hmac_sha256(slice_of(door->key, sizeof door->key), pieces, 3, hash);
	for (int i = 0; i < PROVED_WORDS; i++)
		out[i] = get_u64(hash + (size_t) (8 * i));
	secret_wipe(hash, sizeof hash);
}

bool
login_remembered(Slice password, const UserLogin *u, int which, uint8_t client_key[SHA256_SIZE])
{
	uint64_t mask[PROVED_WORDS];
	const _Atomic uint64_t *masked;

	make_mask(password, u, which, mask);
	masked = door->proved[mask[0] % PROVED];
	for (size_t i = 0; i < PROVED_WORDS; i++)
		put_u64(client_key + 8 * i, mask[i] ^ atomic_load_explicit(&masked[i], memory_order_relaxed));
	secret_wipe(mask, sizeof mask);
	return scram_is_client_key(client_key, &u->keys[which]);
}

void
login_remember(Slice password, const UserLogin *u, int which, const uint8_t client_key[SHA256_SIZE])
{
	uint64_t mask[PROVED_WORDS];

	make_mask(password, u, which, mask);
	for (size_t i = 0; i < PROVED_WORDS; i++)
		atomic_store_explicit(&door->proved[mask[0] % PROVED][i], mask[i] ^ get_u64(client_key + 8 * i),
							  memory_order_relaxed);
	secret_wipe(mask, sizeof mask);
}
