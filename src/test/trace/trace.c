/*
 * trace.c - sends a workload to a cache that has room for so many keys, and prints the percentage of hits.
 *
 * All keys have 16 bytes, and their value is a small number. Each run sends the same requests.
 */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/hash.h"
#include "port/net.h"

#define BATCH_MAX 2000
#define SKEW 0.99
#define CONNECT_MS 10000

typedef struct Trace {
	FILE *in, *out;
	uint64_t room, draws, pages, hits, uses;
	size_t batch;
	uint64_t id[BATCH_MAX];
	char line[512];
} Trace;

static _Noreturn void
fail(const char *why)
{
	fprintf(stderr, "kvtrace: %s\n", why);
	exit(1);
}

static const char *
read_line(Trace *t)
{
	if (fflush(t->out) != 0 || fgets(t->line, sizeof t->line, t->in) == NULL)
		fail("the server has gone");
	if (t->line[0] == '-')
		fail(t->line);
	return t->line;
}

/* Within a prefix, the order of names says nothing. */
static void
put_key(const Trace *t, char prefix, uint64_t id)
{
	fprintf(t->out, "$16\r\nc:%c:%012llx\r\n", prefix, (unsigned long long) (hash_mix(id) >> 16));
}

static void
set_keys(Trace *t, char prefix, size_t n)
{
	if (n == 0)
		return;
	fprintf(t->out, "*%zu\r\n$4\r\nMSET\r\n", 1 + 2 * n);
	for (size_t i = 0; i < n; i++) {
		put_key(t, prefix, t->id[i]);
		fprintf(t->out, "$1\r\n1\r\n");
	}
	(void) read_line(t);
}

/* Reads a batch, and sets the keys that were missing. */
static void
read_through(Trace *t, char prefix)
{
	size_t missed = 0;

	fprintf(t->out, "*%zu\r\n$4\r\nMGET\r\n", 1 + t->batch);
	for (size_t i = 0; i < t->batch; i++)
		put_key(t, prefix, t->id[i]);
	(void) read_line(t);
	for (size_t i = 0; i < t->batch; i++)
		if (read_line(t)[1] == '-')
			t->id[missed++] = t->id[i];
		else
			(void) read_line(t);
	t->uses += t->batch;
	t->hits += t->batch - missed;
	set_keys(t, prefix, missed);
}

/* Nobody reads pages. */
static void
write_pages(Trace *t, uint64_t n)
{
	while (n > 0) {
		size_t i = 0;

		for (; i < t->batch && n > 0; n--)
			t->id[i++] = t->pages++;
		set_keys(t, 'p', i);
	}
}

/* Inverts the continuous form of Zipf's law, over ten times as many keys as fit. */
static void
draw_batch(Trace *t)
{
	double span = pow(10.0 * (double) t->room, 1 - SKEW) - 1;

	for (size_t i = 0; i < t->batch; i++)
		t->id[i] =
			(uint64_t) pow(1 + span * ldexp((double) (hash_mix(++t->draws) >> 11), -53), 1 / (1 - SKEW));
}

static void
read_zipf(Trace *t, char prefix, uint64_t rooms)
{
	for (t->hits = t->uses = 0; t->uses < rooms * t->room;) {
		draw_batch(t);
		read_through(t, prefix);
	}
}

static void
read_popular(Trace *t, int rounds)
{
	t->hits = t->uses = 0;
	for (int round = 0; round < rounds; round++) {
		for (uint64_t next = 0; next < t->room * 2 / 5;) {
			for (size_t i = 0; i < t->batch; i++)
				t->id[i] = next++;
			read_through(t, 'i');
		}
		write_pages(t, t->room / 4);
	}
}

/* A counter that answers 1 was missing. */
static void
count(Trace *t)
{
	for (t->hits = t->uses = 0; t->uses < t->room; t->uses += t->batch) {
		draw_batch(t);
		for (size_t i = 0; i < t->batch; i++) {
			fprintf(t->out, "*2\r\n$4\r\nINCR\r\n");
			put_key(t, 'n', t->id[i]);
		}
		for (size_t i = 0; i < t->batch; i++)
			t->hits += strcmp(read_line(t), ":1\r\n") != 0;
		write_pages(t, t->batch / 2);
	}
}

/* Where a function is called twice, the first call warms the cache up. */
static void
run(Trace *t, const char *workload)
{
	if (strcmp(workload, "fill") == 0) {
		write_pages(t, t->room);
	} else if (strcmp(workload, "zipf") == 0) {
		read_zipf(t, 'a', 6);
		read_zipf(t, 'a', 2);
	} else if (strcmp(workload, "names") == 0) {
		read_zipf(t, 'b', 4);
	} else if (strcmp(workload, "popular") == 0) {
		read_popular(t, 1);
		read_popular(t, 4);
	} else if (strcmp(workload, "counters") == 0) {
		count(t);
		count(t);
	} else {
		fail("there is no such workload");
	}
}

int
main(int argc, char **argv)
{
	static Trace t;
	int fd;

	if (argc != 4)
		fail("usage: kvtrace PORT KEYS fill|zipf|names|popular|counters");
	if (net_connect("127.0.0.1", (uint16_t) strtoul(argv[1], NULL, 10), CONNECT_MS, &fd) != ST_OK)
		fail(status_detail());
	t.in = fdopen(fd, "r");
	t.out = fdopen(fd, "w");
	if (t.in == NULL || t.out == NULL)
		fail("out of memory");
	t.room = strtoull(argv[2], NULL, 10);
	t.batch = t.room / 100 < BATCH_MAX ? (size_t) t.room / 100 + 1 : BATCH_MAX;
	t.pages = hash64(argv[3], strlen(argv[3]), 0);
	run(&t, argv[3]);
	printf("%.1f\n", t.uses > 0 ? 100.0 * (double) t.hits / (double) t.uses : 0);
	return 0;
}
