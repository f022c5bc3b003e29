/*
 * bare.c - a server of kvd's shape that stores nothing: what its processes, connections and syncs cost alone.
 *
 *	bare PORT FILE        until it gets SIGTERM
 *
 * Like kvd it has a process for each connection, and one thread that writes what several of them have to say into a
 * log, syncs it, and sends their answers itself. It does nothing else, so the benchmarks show it beside kvd as what
 * this shape allows. Requests may be kvd's own, Redis' or HTTP.
 */
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/bytes.h"
#include "common/integer.h"
#include "port/fs.h"
#include "port/net.h"
#include "port/park.h"
#include "port/proc.h"
#include "wires.h"

#define CLIENTS 1024
#define LOG_BYTES (64u << 20) /* written again and again, like kvd's segments that are used again */
#define PIECE (1u << 20)
#define NAP_US 1000000

/*
 * One connection. Its process prepares one burst of answers while the syncing thread may still send the one before. It
 * never has both at once: a client either writes or reads.
 */
typedef struct Client {
	/* Bytes to write into the log before answers[turn] may leave. Its process sets, the thread clears. */
	_Atomic uint32_t waits;
	uint32_t turn;      /* its process */
	pid_t pid;          /* 0: free. Main thread */
	int fd;             /* main thread */
	Answers answers[2]; /* its process */
} Client;

static struct {
	_Atomic uint32_t work; /* 1: somebody waits */
	_Atomic uint32_t used; /* clients[0 .. used) may be there. Main thread */
	Client clients[CLIENTS];
} *shared;

static void
must(Status st)
{
	if (st == ST_OK)
		return;
	fprintf(stderr, "bare: %s\n", status_detail());
	exit(1);
}

static _Noreturn void
serve(Client *c)
{
	static uint8_t in[ANSWERS_BYTES];
	size_t len = 0;

	proc_sched_batch();
	for (;;) {
		ssize_t n = recv(c->fd, in + len, sizeof in - len, 0);
		uint32_t waits;
		Answers *out;
		size_t taken;

		if (n <= 0)
			_exit(0);
		len += (size_t) n;
		out = &c->answers[1 - c->turn];
		taken = wires_answer(in, len, out);
		if (taken == SIZE_MAX || (taken == 0 && len == sizeof in))
			_exit(1);
		len -= taken;
		memmove(in, in + taken, len);
		if (!out->after_sync) {
			if (send(c->fd, out->bytes, out->len, MSG_NOSIGNAL) < 0)
				_exit(0);
			continue;
		}
		while ((waits = atomic_load(&c->waits)) != 0) /* the burst came in two parts */
			park(&c->waits, waits, 100);
		c->turn = 1 - c->turn;
		atomic_store(&c->waits, (uint32_t) taken);
		if (atomic_exchange(&shared->work, 1) == 0)
			unpark(&shared->work, 1);
	}
}

/* Write and sync what all have to say, then answer them. */
static void *
sync_writes(void *log)
{
	static uint32_t taken[CLIENTS];
	uint64_t at = 0;
	uint8_t *block;
	int fd = *(int *) log;

	if (posix_memalign((void **) &block, FS_BLOCK, PIECE) != 0)
		exit(1);
	memset(block, 1, PIECE);
	for (;;) {
		uint32_t used = atomic_load(&shared->used);
		size_t bytes = 0;

		if (atomic_exchange(&shared->work, 0) == 0) {
			park(&shared->work, 0, NAP_US);
			continue;
		}
		for (uint32_t i = 0; i < used; i++)
			bytes += taken[i] = atomic_load(&shared->clients[i].waits);
		bytes = (bytes + FS_BLOCK - 1) / FS_BLOCK * FS_BLOCK;
		if (bytes > PIECE)
			bytes = PIECE;
		if (at + bytes > LOG_BYTES)
			at = 0;
		must(fs_pwrite(fd, block, bytes, at));
		must(fs_datasync(fd));
		at += bytes;
		for (uint32_t i = 0; i < used; i++) {
			Client *c = &shared->clients[i];
			const Answers *out;

			if (taken[i] == 0)
				continue;
			out = &c->answers[c->turn];
			atomic_store(&c->waits, 0);
			(void) send(c->fd, out->bytes, out->len, MSG_NOSIGNAL); /* the client may have gone */
		}
	}
	return NULL;
}

static Client *
free_client(void)
{
	uint32_t used = atomic_load(&shared->used);
	pid_t gone;

	while ((gone = waitpid(-1, NULL, WNOHANG)) > 0)
		for (uint32_t i = 0; i < used; i++)
			if (shared->clients[i].pid == gone) {
				net_close(shared->clients[i].fd);
				shared->clients[i].pid = 0;
			}
	for (uint32_t i = 0; i < CLIENTS; i++)
		if (shared->clients[i].pid == 0) {
			if (i >= used)
				atomic_store(&shared->used, i + 1);
			return &shared->clients[i];
		}
	return NULL;
}

static int
open_log(const char *path)
{
	static uint8_t zeros[PIECE];
	int fd;

	must(fs_open(path, FS_CREATE, &fd));
	for (uint64_t at = 0; at < LOG_BYTES; at += PIECE)
		must(fs_pwrite(fd, zeros, PIECE, at));
	must(fs_sync(fd));
	must(fs_close(fd));
	if (fs_open(path, FS_DIRECT, &fd) != ST_OK) /* a file system without: as kvd does there */
		must(fs_open(path, FS_WRITE, &fd));
	return fd;
}

int
main(int argc, char **argv)
{
	int listener, log, n = 0;
	pthread_t syncer;
	uint64_t number;
	uint16_t port;

	if (argc != 3 || !integer_parse_u64(slice_str(argv[1]), &number) || number > UINT16_MAX) {
		fprintf(stderr, "usage: bare PORT FILE\n");
		return 2;
	}
	must(proc_shm_map(sizeof *shared, (void **) &shared));
	log = open_log(argv[2]);
	must(net_listen("127.0.0.1", (uint16_t) number, 1024, &listener, 1, &n, &port));
	if (pthread_create(&syncer, NULL, sync_writes, &log) != 0)
		return 1;
	for (;;) {
		Client *c = free_client();
		pid_t pid;
		int fd;

		if (c == NULL) {
			fprintf(stderr, "bare: more than %d connections\n", CLIENTS);
			return 1;
		}
		must(net_accept(listener, &fd));
		if (fd < 0) {
			struct pollfd p = { listener, POLLIN, 0 };

			(void) poll(&p, 1, 100);
			continue;
		}
		c->fd = fd;
		pid = fork();
		if (pid == 0)
			serve(c);
		if (pid < 0) {
			perror("bare: fork");
			return 1;
		}
		c->pid = pid;
	}
}
