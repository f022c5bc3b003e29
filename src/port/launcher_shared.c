/*
 * launcher_shared.c - the memory and the socket between kvd-redis-server and its server (launcher_shared.h).
 *
 * kvd-redis-server, the *launcher*, stands in for redis-server: it reads redis.conf, starts kvd, and writes Redis'
 * dump files. Clients ask the server about these things, so it reads the launcher's state from shared memory, and
 * sends it requests on the socket.
 *
 * Both have to survive an exec, so the memory has a descriptor. A variable of the environment names the two.
 */
#define _GNU_SOURCE
#include "port/launcher_shared.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/integer.h"
#include "common/redis_wire.h"
#include "port/clock.h"
#include "port/fs.h"
#include "port/net.h"
#include "shm_internal.h"

#define VARIABLE "KVD_LAUNCHER_DESCRIPTORS"
#define EDIT_WAIT_US 100

LauncherShared *launcher;
static int memory_fd = -1;
static int sockets[2] = { -1, -1 }; /* The launcher's end of the socket, and then the server's. */

bool
launcher_pairs_next(const LauncherPairs *p, size_t *at, const char **name, const char **value)
{
	if (*at >= p->len)
		return false;
	*name = p->text + *at;
	*value = *name + strlen(*name) + 1;
	*at = (size_t) (*value - p->text) + strlen(*value) + 1;
	return true;
}

const char *
launcher_pairs_find(const LauncherPairs *p, Slice name)
{
	const char *own, *value;

	for (size_t at = 0; launcher_pairs_next(p, &at, &own, &value);)
		if (strlen(own) == name.len && strncasecmp(own, (const char *) name.data, name.len) == 0)
			return value;
	return NULL;
}

Status
launcher_pairs_add(LauncherPairs *p, const char *name, const char *value)
{
	size_t name_size = strlen(name) + 1, value_size = strlen(value) + 1;

	if (name_size + value_size > sizeof p->text - p->len)
		return status_fail(ST_USAGE, "the directives have more than %zu bytes together", sizeof p->text);
	memcpy(p->text + p->len, name, name_size);
	memcpy(p->text + p->len + name_size, value, value_size);
	p->len += name_size + value_size;
	return ST_OK;
}

static Status
map_memory(void)
{
	void *p = mmap(NULL, sizeof *launcher, PROT_READ | PROT_WRITE, MAP_SHARED, memory_fd, 0);

	if (p == MAP_FAILED)
		return shm_fail(sizeof *launcher, errno);
	launcher = p;
	return ST_OK;
}

/* ---- in the launcher */

Status
launcher_shared_make(int *requests)
{
	memory_fd = shm_open_nameless(sizeof *launcher);
	if (memory_fd < 0)
		return shm_fail(sizeof *launcher, errno);
	KV_TRY(map_memory());
	KV_TRY(net_socket_pair(sockets));
	*requests = sockets[0];
	return ST_OK;
}

Status
launcher_shared_hand_over(void)
{
	char numbers[2 * INTEGER_TEXT_MAX];

	(void) snprintf(numbers, sizeof numbers, "%d,%d", memory_fd, sockets[1]);
	if (fcntl(memory_fd, F_SETFD, 0) != 0 || fcntl(sockets[1], F_SETFD, 0) != 0 ||
		setenv(VARIABLE, numbers, 1) != 0)
		return status_fail_errno(ST_INTERNAL, "cannot pass descriptors to the server");
	return ST_OK;
}

void
launcher_publish(const LauncherPairs *directives)
{
	atomic_fetch_add(&launcher->edits, 1);
	atomic_thread_fence(memory_order_release);
	memcpy(launcher->directives.text, directives->text, directives->len);
	launcher->directives.len = directives->len;
	atomic_fetch_add(&launcher->edits, 1);
}

size_t
launcher_take_request(char request[LAUNCHER_REQUEST_MAX], int *answer_fd)
{
	int fds[NET_PASS_FDS];
	size_t len = net_take(sockets[0], fds, request, LAUNCHER_REQUEST_MAX);

	*answer_fd = fds[0];
	return len;
}

/* ---- in the server */

Status
launcher_shared_attach(void)
{
	const char *numbers = getenv(VARIABLE);
	struct stat memory;
	char *end;

	if (numbers == NULL)
		return ST_OK;
	memory_fd = (int) strtol(numbers, &end, 10);
	sockets[1] = *end == ',' ? (int) strtol(end + 1, NULL, 10) : -1;
	if (fstat(memory_fd, &memory) != 0 || (size_t) memory.st_size < sizeof *launcher ||
		fcntl(sockets[1], F_SETFD, FD_CLOEXEC) != 0 || unsetenv(VARIABLE) != 0)
		return status_fail(ST_BAD_SETTING, "only kvd-redis-server of this version may set " VARIABLE);
	KV_TRY(map_memory());
	/* The mapping keeps the memory after the descriptor is closed. */
	(void) close(memory_fd);
	return ST_OK;
}

bool
launcher_has_left_dump(void)
{
	return launcher == NULL && fs_is_file(LAUNCHER_DUMPED_FILE);
}

/*
 * This repeats the copy while the launcher changes the list. A server does not outlive its launcher, so a change always
 * ends.
 */
void
launcher_directives(LauncherPairs *out)
{
	out->len = 0;
	while (launcher != NULL) {
		uint32_t edits = atomic_load(&launcher->edits);

		out->len = (size_t) min_u64(launcher->directives.len, sizeof out->text);
		memcpy(out->text, launcher->directives.text, out->len);
		atomic_thread_fence(memory_order_acquire);
		if (edits % 2 == 0 && edits == atomic_load(&launcher->edits))
			return;
		clock_nap_us(EDIT_WAIT_US);
	}
}

Status
launcher_send(const Slice *word, size_t n, int answer_fd)
{
	Buf request = { 0 };
	Status st = redis_put_command(&request, word, n);

	if (st == ST_OK && request.len > LAUNCHER_REQUEST_MAX)
		st = status_fail(ST_BAD_REQUEST, "this request may have at most %d bytes", LAUNCHER_REQUEST_MAX);
	if (st == ST_OK && !net_pass(sockets[1], (int[NET_PASS_FDS]){ answer_fd, -1 }, request.data, request.len))
		st = status_fail_errno(ST_BUSY, "cannot reach kvd-redis-server");
	buf_free(&request);
	return st;
}
