/*
 * kvload.c - PUTs at a given rate by clients of libkv, which know where each key is: how long do they take?
 *
 * One thread a client, each with a handle of its own. Write k is due at start + k / rate, whatever became of those
 * before it, and its latency counts from then. Keys are those of kvbench: so this can follow, and be beside, a kvbench.
 *
 * Prints a JSON object; latencies are in microseconds. Exit codes: 0 done; 1 writes have failed; 2 wrong usage; 3 it
 * cannot work.
 */
#include <getopt.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/histogram.h"
#include "common/prng.h"
#include "kv.h"
#include "port/clock.h"

enum { EXIT_FAILED = 1, EXIT_USAGE = 2, EXIT_TROUBLE = 3 };

#define CLIENTS_MAX 1000
#define PIPELINE_MAX 1000
#define KEY_MAX 64
#define VALUE_BYTES 100
#define NS_PER_S 1e9

typedef struct Load {
	const char *uri;
	int clients, pipeline, key_size;
	uint64_t keys;
	double rate, seconds;
	FILE *log; /* of each write: when it was due, how long it took, number of its key; NULL: none */
	uint64_t start_ns;
} Load;

typedef struct Client {
	const Load *load;
	int number;
	pthread_t thread;
	Histogram latency; /* ns */
	uint64_t failed;
	char why[256]; /* of the first failure */
} Client;

/* The same key as kvbench makes of this number. */
static kv_bytes
put_key(const Load *l, uint64_t number, char key[KEY_MAX + 1])
{
	const char *prefix = l->key_size >= 16 ? "key:" : "";

	snprintf(key, KEY_MAX + 1, "%s%0*" PRIu64, prefix, l->key_size - (int) strlen(prefix), number);
	return kv_str(key);
}

static void
wait_until(uint64_t at_ns)
{
	uint64_t now = clock_mono_ns();
	struct timespec t = { .tv_nsec = 0 };

	if (now >= at_ns)
		return;
	t.tv_sec = (time_t) ((at_ns - now) / 1000000000);
	t.tv_nsec = (long) ((at_ns - now) % 1000000000);
	nanosleep(&t, NULL);
}

static uint64_t
due_ns(const Load *l, uint64_t write)
{
	return l->start_ns + (uint64_t) ((double) write / l->rate * NS_PER_S);
}

static void
count_failure(Client *c)
{
	if (c->failed++ == 0)
		snprintf(c->why, sizeof c->why, "%s", kv_error());
}

static void
count_write(Client *c, uint64_t due, uint64_t key_number)
{
	const Load *l = c->load;
	uint64_t took = clock_mono_ns() - due;

	histogram_add(&c->latency, took);
	if (l->log != NULL)
		fprintf(l->log, "%" PRIu64 " %" PRIu64 " %" PRIu64 "\n", (due - l->start_ns) / 1000, took / 1000,
				key_number);
}

/* Send this client's writes from `first` on, as many as are due and fit the pipeline, and wait for them. How many? */
static int
write_due(Client *c, kv_client *kv, Prng *prng, uint64_t first)
{
	const Load *l = c->load;
	uint64_t number[PIPELINE_MAX], step = (uint64_t) l->clients, now = clock_mono_ns();
	char value[VALUE_BYTES], key[KEY_MAX + 1];
	int n = 0;

	memset(value, 'v', sizeof value);
	do {
		number[n] = prng_below(prng, l->keys);
		if (kv_append_put(kv, put_key(l, number[n], key), (kv_bytes){ value, sizeof value }, NULL) != KV_OK)
			break; /* libkv wants its replies taken first */
	} while (++n < l->pipeline && due_ns(l, first + (uint64_t) n * step) <= now);
	if (n == 0) {
		count_failure(c);
		return 1;
	}
	for (int i = 0; i < n; i++) {
		kv_reply reply;

		if (kv_get_reply(kv, &reply) != KV_OK)
			count_failure(c);
		count_write(c, due_ns(l, first + (uint64_t) i * step), number[i]);
	}
	return n;
}

static void *
run_client(void *arg)
{
	Client *c = arg;
	const Load *l = c->load;
	uint64_t next = (uint64_t) c->number;
	kv_client *kv;
	Prng prng;

	prng_seed(&prng, (uint64_t) c->number + 1);
	if (kv_open(&kv, l->uri, "kvload") != KV_OK) {
		count_failure(c);
		return NULL;
	}
	while ((double) (due_ns(l, next) - l->start_ns) < l->seconds * NS_PER_S) {
		wait_until(due_ns(l, next));
		next += (uint64_t) write_due(c, kv, &prng, next) * (uint64_t) l->clients;
	}
	kv_close(kv);
	return NULL;
}

static int
report(const Load *l, const Client *clients)
{
	Histogram all;
	uint64_t failed = 0;
	const char *why = "";

	histogram_init(&all);
	for (int i = 0; i < l->clients; i++) {
		histogram_merge(&all, &clients[i].latency);
		failed += clients[i].failed;
		if (clients[i].failed > 0)
			why = clients[i].why;
	}
	printf("{\"count\":%" PRIu64 ",\"failed\":%" PRIu64
		   ",\"latency_us\":{\"all\":{\"p50\":%.1f,\"p99\":%.1f,\"p999\":%.1f,\"max\":%.1f}}}\n",
		   all.count, failed, (double) histogram_quantile(&all, 0.5) / 1e3,
		   (double) histogram_quantile(&all, 0.99) / 1e3, (double) histogram_quantile(&all, 0.999) / 1e3,
		   (double) all.max / 1e3);
	if (failed > 0)
		fprintf(stderr, "kvload: %" PRIu64 " writes have failed: %s\n", failed, why);
	return failed > 0 ? EXIT_FAILED : 0;
}

static int
usage(FILE *out, int code)
{
	fprintf(out,
			"Usage: kvload [OPTION]... URI\n"
			"PUTs by clients that know the map of shards.\n\n"
			"  -c N        clients (50)\n"
			"  -P N        writes that a client sends together, if they are due (1)\n"
			"  -r N        different keys (1000000)\n"
			"  -k BYTES    size of a key (16)\n"
			"  --rate N    writes a second, of all clients (20000)\n"
			"  -T SECONDS  (10)\n"
			"  --log FILE  a line for each write: when it was due, how many microseconds it took, its key\n");
	return code;
}

static bool
read_options(int argc, char **argv, Load *l)
{
	static const struct option names[] = { { "rate", required_argument, NULL, 'R' },
										   { "log", required_argument, NULL, 'L' },
										   { NULL, 0, NULL, 0 } };
	int c;

	while ((c = getopt_long(argc, argv, "c:P:r:k:T:", names, NULL)) != -1)
		switch (c) {
		case 'c':
			l->clients = (int) strtol(optarg, NULL, 10);
			break;
		case 'P':
			l->pipeline = (int) strtol(optarg, NULL, 10);
			break;
		case 'r':
			l->keys = strtoull(optarg, NULL, 10);
			break;
		case 'k':
			l->key_size = (int) strtol(optarg, NULL, 10);
			break;
		case 'R':
			l->rate = strtod(optarg, NULL);
			break;
		case 'T':
			l->seconds = strtod(optarg, NULL);
			break;
		case 'L':
			l->log = fopen(optarg, "w");
			if (l->log == NULL)
				return false;
			break;
		default:
			return false;
		}
	l->uri = argv[optind];
	return optind + 1 == argc && l->clients > 0 && l->clients <= CLIENTS_MAX && l->pipeline > 0 &&
		   l->pipeline <= PIPELINE_MAX && l->keys > 0 && l->key_size > 4 && l->key_size <= KEY_MAX &&
		   l->rate > 0 && l->seconds > 0;
}

int
main(int argc, char **argv)
{
	Load l = { .clients = 50, .pipeline = 1, .keys = 1000000, .key_size = 16, .rate = 20000, .seconds = 10 };
	Client *clients;
	int code;

	if (!read_options(argc, argv, &l))
		return usage(stderr, EXIT_USAGE);
	clients = calloc((size_t) l.clients, sizeof *clients);
	if (clients == NULL)
		return EXIT_TROUBLE;
	l.start_ns = clock_mono_ns();
	for (int i = 0; i < l.clients; i++) {
		clients[i].load = &l;
		clients[i].number = i;
		histogram_init(&clients[i].latency);
		if (pthread_create(&clients[i].thread, NULL, run_client, &clients[i]) != 0) {
			fprintf(stderr, "kvload: cannot start thread %d\n", i);
			exit(EXIT_TROUBLE);
		}
	}
	for (int i = 0; i < l.clients; i++)
		pthread_join(clients[i].thread, NULL);
	code = report(&l, clients);
	free(clients);
	return code;
}
