/*
 * login_permits.c - limits how many logins are checked at a time, so that passwords cannot be guessed in parallel.
 *
 * A check needs one of a fixed number of permits. One client address gets at most half of them. A failed
 * login keeps its permit while its answer is delayed. A permit expires by the clock, so a client cannot free it by
 * disconnecting, and a killed process does not leak it.
 *
 * A program that retries an outdated password must not lock out the other programs of its machine. So credentials that
 * have just failed from that address fail again without taking a permit. With SCRAM the server cannot see that a wrong
 * password is repeated. So one user's logins by SCRAM get at most three quarters of the address' permits, and wait in a
 * queue of their own. So do one user's logins through a gateway, whose clients all have its address.
 *
 * Shared memory without locks. Any backend writes every word.
 */
#include <stdatomic.h>

#include "backend/park.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "login_internal.h"

/* Selects the monotonic time in ms from a word of shared memory. The upper bits are a part of an address' hash. */
#define TIME_MASK ((UINT64_C(1) << 40) - 1)
#define QUEUES 251
#define NAP_MS 10
/* One user's logins get only this many permits while many logins wait on the link of their gateway. */
#define CROWDED_PERMITS 4
/* Many waiting logins in one process park longer, so that only about this many try again in a millisecond. */
#define WAITERS_PER_MS 20
/* A login may overtake one of the same address that has waited longer by at most this time. */
#define OVERTAKE_MS 250
/* An entry of Queue is ignored after this time. The oldest login of an address renews its entry more often. */
#define QUEUE_VALID_MS 100

/* The oldest login that waits for a permit, among the addresses whose hash selects this entry. */
typedef struct Queue {
	/* A part of the hash of that login's address, and in TIME_MASK the time at which it began to wait. */
	_Atomic uint64_t oldest;
	_Atomic uint64_t seen_ms;
} Queue;

typedef struct Permit {
	/* A part of the hash of the holder's address, and in TIME_MASK the time at which the permit expires. */
	_Atomic uint64_t word;
	/* Login.scram_user of the login that has last taken this permit. */
	_Atomic uint64_t scram_user;
} Permit;

typedef struct Permits {
	Queue queue[QUEUES];
	Permit permit[];
} Permits;

static Permits *shared;
/* The number of logins in this process that wait for a permit. */
static unsigned waiters;

size_t
login_permits_shmem_size(void)
{
	return sizeof *shared + (size_t) admission_share() * sizeof shared->permit[0];
}

void
login_permits_shmem_init(void *mem)
{
	shared = mem;
}

static uint64_t
word_of(uint64_t address, uint64_t ns)
{
	return (address & ~TIME_MASK) | ns / MS_NS;
}

static bool
is_from(uint64_t word, uint64_t address)
{
	return ((word ^ address) & ~TIME_MASK) == 0;
}

/* Returns Queue.oldest for this address, or 0 if no login of the address waits. */
static uint64_t
oldest_waiter(uint64_t address, uint64_t now_ns)
{
	Queue *q = &shared->queue[address % QUEUES];
	uint64_t word = atomic_load(&q->oldest);

	return is_from(word, address) && now_ns / MS_NS < atomic_load(&q->seen_ms) + QUEUE_VALID_MS ? word : 0;
}

static void
queue_up(Login *l, uint64_t address, uint64_t now_ns)
{
	Queue *q = &shared->queue[address % QUEUES];
	uint64_t oldest = oldest_waiter(address, now_ns);

	if (l->waits_since_ns == 0) {
		l->waits_since_ns = now_ns;
		waiters++;
	}
	if (oldest == 0 || word_of(address, l->waits_since_ns) <= oldest) {
		atomic_store(&q->oldest, word_of(address, l->waits_since_ns));
		atomic_store(&q->seen_ms, now_ns / MS_NS);
	}
}

static void
stop_waiting(Login *l)
{
	if (l->waits_since_ns == 0)
		return;
	l->waits_since_ns = 0;
	waiters--;
	admission_wait_is_over();
}

static bool
has_older_waiter(const Login *l, uint64_t queue, uint64_t now_ns)
{
	uint64_t oldest = oldest_waiter(queue, now_ns);

	return oldest != 0 &&
		   oldest + OVERTAKE_MS < word_of(queue, l->waits_since_ns != 0 ? l->waits_since_ns : now_ns);
}

/* Counts the permits that this address has now. With scram_user, only those of that user's logins by SCRAM count. */
static int
count_permits(uint64_t address, uint64_t scram_user, uint64_t now_ns)
{
	int n = 0;

	for (int i = 0, permits = admission_share(); i < permits; i++) {
		uint64_t word = atomic_load(&shared->permit[i].word);

		n += is_from(word, address) && word > word_of(address, now_ns) &&
			 (scram_user == 0 || atomic_load(&shared->permit[i].scram_user) == scram_user);
	}
	return n;
}

static bool
waits_for_own_user(const Login *l, uint64_t address, uint64_t now_ns)
{
	int most = admission_share() * 3 / 8;

	most = l->has_waiting_logins && most > CROWDED_PERMITS ? CROWDED_PERMITS : most;
	return l->scram_user != 0 && (has_older_waiter(l, l->scram_user, now_ns) ||
								  count_permits(address, l->scram_user, now_ns) >= most);
}

static bool
take_free_permit(Login *l, uint64_t address, uint64_t now_ns)
{
	uint64_t mine = word_of(address, now_ns + PENALTY_MAX_MS * MS_NS);

	if (has_older_waiter(l, address, now_ns) || count_permits(address, 0, now_ns) >= admission_share() / 2)
		return false;
	for (int i = 0, permits = admission_share(); i < permits; i++) {
		uint64_t word = atomic_load(&shared->permit[i].word);

		if ((word & TIME_MASK) <= now_ns / MS_NS &&
			atomic_compare_exchange_strong(&shared->permit[i].word, &word, mine)) {
			atomic_store(&shared->permit[i].scram_user, l->scram_user);
			l->permit = i;
			l->permit_word = mine;
			l->began_ns = now_ns;
			stop_waiting(l);
			return true;
		}
	}
	return false;
}

/*
 * Tries once to take a permit. Returns LOGIN_FAILED if the credentials are known to be wrong. Returns BUSY if the login
 * has to wait, and then *queue is the hash that selects its queue.
 */
static Status
try_permit(Login *l, uint64_t address, uint64_t now_ns, uint64_t *queue)
{
	if (login_has_failed(l->credentials)) {
		l->began_ns = now_ns;
		return ST_LOGIN_FAILED;
	}
	*queue = l->scram_user;
	if (waits_for_own_user(l, address, now_ns))
		return ST_BUSY;
	*queue = address;
	return take_free_permit(l, address, now_ns) ? ST_OK : ST_BUSY;
}

/* Changes when the login's permit expires, unless it has already expired and another login has taken it. */
static void
set_expiry(Login *l, uint64_t at_ns)
{
	uint64_t before = l->permit_word, word = word_of(before, at_ns);

	if (atomic_compare_exchange_strong(&shared->permit[l->permit].word, &before, word))
		l->permit_word = word;
}

Status
login_try_permit(void)
{
	uint64_t queue;

	return try_permit(&my_client->login, login_address_hash(), clock_mono_ns(), &queue);
}

static Status
give_up(void)
{
	Status st = status_fail(ST_TOO_MANY_CONNECTIONS,
							"too many logins are being checked: at most %d at a time, %d from one address "
							"(an eighth of max_backends). Try again in a moment",
							admission_share(), admission_share() / 2);

	login_log_refusal(status_detail());
	return st;
}

Status
login_acquire_permit(void)
{
	Login *l = &my_client->login;
	uint64_t address, queue, now = clock_mono_ns();
	Status st;

	if (l->permit_word != 0) {
		set_expiry(l, now + PENALTY_MAX_MS * MS_NS);
		return login_has_failed(l->credentials) ? ST_LOGIN_FAILED : ST_OK;
	}
	for (address = login_address_hash(); (st = try_permit(l, address, now, &queue)) == ST_BUSY;
		 now = clock_mono_ns()) {
		if (l->has_waiting_logins &&
			queue == l->scram_user) /* The login waits at its gateway, and leaves room on the link. */
			return status_fail(ST_BUSY, "other logins of this user are being checked");
		queue_up(l, queue, now);
		if (child_stop)
			return status_fail(ST_SHUTTING_DOWN, "the server is shutting down");
		if (admission_ends_wait(l->waits_since_ns, now))
			return give_up();
		if (my_client->pooled)
			return client_park_for_ms(my_client, NAP_MS + waiters / WAITERS_PER_MS);
		procslot_sleep_until(procslot_prepare_sleep(), now + MS_NS * 3 * NAP_MS);
	}
	return st;
}

void
login_release_permit(uint64_t at_ns)
{
	Login *l = &my_client->login;

	stop_waiting(l);
	if (l->permit_word != 0)
		set_expiry(l, at_ns);
	l->permit_word = 0;
}
