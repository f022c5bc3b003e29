/*
 * kvlocker.c - a program of libkv's leases and locks, which a test drives line by line.
 */
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "kv.h"

#define WORDS_MAX 4
#define THREADS_MAX 16
#define INCREMENTS_MAX 100000

static kv_client *client;
static uint64_t lease;
static kv_held *held;
static char result[256];
static _Atomic int losses;
static volatile sig_atomic_t stops;

static int
number(const char *word)
{
	return (int) strtol(word, NULL, 10);
}

static int
tell(int code, uint64_t n)
{
	snprintf(result, sizeof result, "%" PRIu64, n);
	return code;
}

static int
grant(char **w)
{
	int code = w[1][0] != '\0' ? kv_lease_grant_for(client, kv_str(w[1]), (uint64_t) number(w[0]), &lease)
							   : kv_lease_grant(client, (uint64_t) number(w[0]), &lease);

	snprintf(result, sizeof result, "%016" PRIx64, lease);
	return code;
}

static int
use(char **w)
{
	lease = strtoull(w[0], NULL, 16);
	return KV_OK;
}

static int
renew(char **w)
{
	(void) w;
	return kv_lease_renew(client, lease);
}

static void
count_loss(uint64_t id, void *arg)
{
	(void) id;
	(void) arg;
	losses++;
}

static int
keep(char **w)
{
	(void) w;
	return kv_lease_keep(client, lease, count_loss, NULL);
}

static int
lost(char **w)
{
	(void) w;
	return tell(KV_OK, (uint64_t) losses);
}

static int
left(char **w)
{
	uint64_t ms;
	int code = kv_lease_left(client, lease, &ms);

	(void) w;
	return tell(code, ms);
}

static int
revoke_lease(char **w)
{
	(void) w;
	return kv_lease_revoke(client, lease);
}

static int
put(char **w)
{
	return kv_put_leased(client, kv_str(w[0]), kv_str(w[1]), lease, NULL, NULL);
}

static int
tell_held(int code)
{
	if (code == KV_OK)
		snprintf(result, sizeof result, "%" PRIu64 " %.*s", held->token, (int) held->key.len,
				 (const char *) held->key.data);
	return code;
}

static int
lock(char **w)
{
	return tell_held(kv_lock(client, kv_str(w[0]), lease, kv_str(w[2]), number(w[1]), &held));
}

static int
trylock(char **w)
{
	return tell_held(kv_trylock(client, kv_str(w[0]), lease, kv_str(w[1]), &held));
}

static int
unlock(char **w)
{
	int code = kv_unlock(held);

	(void) w;
	held = NULL;
	return code;
}

static int
proclaim(char **w)
{
	return kv_proclaim(held, kv_str(w[0]));
}

static int
holder(char **w)
{
	kv_value v = { 0 };
	int code = kv_holder(client, kv_str(w[0]), &v);

	if (code == KV_OK)
		snprintf(result, sizeof result, "%" PRIu64 " %s", v.version, (const char *) v.data);
	kv_value_free(&v);
	return code;
}

/* ---- a counter that is read and written in two steps, so only the lock keeps it right */

static int
read_counter(const char *key, uint64_t *n)
{
	kv_value v = { 0 };
	int code = kv_get(client, kv_str(key), NULL, &v);

	*n = code == KV_OK ? strtoull(v.data, NULL, 10) : 0;
	kv_value_free(&v);
	return code == KV_NOT_FOUND ? KV_OK : code;
}

static int
write_fenced(const kv_held *by, const char *key, const char *value)
{
	kv_batch *b = kv_batch_new();
	int code = b != NULL ? kv_batch_check_lock(b, by->key, by->token) : KV_OUT_OF_MEMORY;

	if (code == KV_OK)
		code = kv_batch_put(b, kv_str(key), kv_str(value), NULL);
	if (code == KV_OK)
		code = kv_batch_write(client, b, NULL, NULL, NULL);
	kv_batch_free(b);
	return code;
}

static int
fenced(char **w)
{
	return write_fenced(held, w[0], w[1]);
}

/* Each write is a line on standard error: its code, the number and the token. */
static int
increment(const char *name, int wait_ms)
{
	char key[64], value[24];
	kv_held *mine = NULL;
	uint64_t n = 0;
	int code = kv_lock(client, kv_str(name), lease, kv_str(""), wait_ms, &mine), released;

	snprintf(key, sizeof key, "{%s}count", name);
	if (code == KV_OK)
		code = read_counter(key, &n);
	if (code == KV_OK) {
		snprintf(value, sizeof value, "%" PRIu64, n + 1);
		code = write_fenced(mine, key, value);
		fprintf(stderr, "%s %s %" PRIu64 "\n", kv_code_name(code), value, mine->token);
	}
	released = kv_unlock(mine);
	return code != KV_OK ? code : released;
}

/* Increment until SIGUSR1 comes. After any failure it goes on with a new lease. */
static int
count(char **w)
{
	int code = KV_LEASE_GONE;

	for (int i = 0; i < INCREMENTS_MAX && !stops; i++) {
		if (code == KV_OK) {
			code = increment(w[0], number(w[1]));
			code = code == KV_TIMEOUT ? KV_OK : code;
			continue;
		}
		if (lease != 0)
			(void) kv_lease_revoke(client, lease);
		code = kv_lease_grant(client, (uint64_t) number(w[1]), &lease);
		if (code == KV_OK)
			code = keep(w);
	}
	(void) kv_lease_revoke(client, lease);
	return KV_OK;
}

typedef struct Thread {
	pthread_t id;
	char **words;
	int code;
} Thread;

static void *
increment_often(void *arg)
{
	Thread *t = arg;

	for (int i = 0; i < number(t->words[2]) && t->code == KV_OK; i++)
		t->code = increment(t->words[0], -1);
	return NULL;
}

/* The threads share the handle and the lease. */
static int
threads(char **w)
{
	Thread all[THREADS_MAX];
	int n = 0, code = KV_OK;

	for (; n < number(w[1]) && n < THREADS_MAX && code == KV_OK; n += code == KV_OK) {
		all[n] = (Thread){ .words = w };
		code = pthread_create(&all[n].id, NULL, increment_often, &all[n]) == 0 ? KV_OK : KV_OUT_OF_MEMORY;
	}
	while (n-- > 0) {
		pthread_join(all[n].id, NULL);
		code = code != KV_OK ? code : all[n].code;
	}
	return code;
}

static const struct {
	const char *name;
	int (*run)(char **words);
} commands[] = {
	{ "grant", grant },         /* TTL [KEY] */
	{ "use", use },             /* LEASE, which another program has granted */
	{ "renew", renew },         /* the lease */
	{ "keep", keep },           /* the lease */
	{ "lost", lost },           /* how often a keeper has reported a loss */
	{ "left", left },           /* ms of the lease */
	{ "revoke", revoke_lease }, /* the lease */
	{ "put", put },             /* KEY VALUE */
	{ "lock", lock },           /* NAME WAIT [VALUE]; SIGUSR1 cancels it */
	{ "try", trylock },         /* NAME [VALUE] */
	{ "unlock", unlock },       /* the last lock */
	{ "proclaim", proclaim },   /* VALUE */
	{ "holder", holder },       /* NAME */
	{ "fenced", fenced },       /* KEY VALUE */
	{ "count", count },         /* NAME TTL */
	{ "threads", threads },     /* NAME THREADS TIMES */
};

static _Atomic int cancels;

static void
on_signal(int signo)
{
	(void) signo;
	stops = 1;
	if (cancels)
		kv_cancel(client);
}

static int
run_line(char *line)
{
	char *place, *name = strtok_r(line, " \n", &place), *words[WORDS_MAX];
	static char none[] = "";

	for (int i = 0; i < WORDS_MAX; i++)
		if ((words[i] = strtok_r(NULL, " \n", &place)) == NULL)
			words[i] = none;
	for (size_t i = 0; name != NULL && i < sizeof commands / sizeof *commands; i++)
		if (strcmp(name, commands[i].name) == 0) {
			cancels = commands[i].run == lock;
			return commands[i].run(words);
		}
	return KV_UNKNOWN_COMMAND;
}

int
main(int argc, char **argv)
{
	struct sigaction action = { .sa_handler = on_signal, .sa_flags = SA_RESTART };
	char line[256];

	if (argc != 2 || kv_connect(&client, argv[1], "kvlocker") != KV_OK) {
		fprintf(stderr, "kvlocker URI: %s\n", kv_error());
		return 2;
	}
	sigaction(SIGUSR1, &action, NULL);
	while (fgets(line, sizeof line, stdin) != NULL) {
		int code;

		result[0] = '\0';
		code = run_line(line);
		printf("%s %s\n", kv_code_name(code), code == KV_OK ? result : kv_error());
		fflush(stdout);
	}
	kv_close(client);
	return 0;
}
