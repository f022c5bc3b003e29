/*
 * resp_launcher.c - asks kvd-redis-server (resp_launcher.h). A backend that may sleep.
 *
 * That program, the *launcher*, starts kvd instead of redis-server. It writes the dumps and owns the directives that
 * kvd lacks, so SAVE and CONFIG SET send it a request and wait.
 *
 * Each request brings a pipe for its answer, so backends share the launcher's socket without a lock.
 */
#include "resp_launcher.h"

#include "common/kv_assert.h"
#include "ipc/childsig.h"
#include "port/child.h"
#include "port/net.h"

/* The longest sleep, in ms, because a signal to stop may come just before it. */
#define LOOK_MS 200

/* Waits for the launcher's answer, which is one line of the Redis protocol, written in one piece. */
static Status
await_answer(int fd, char answer[LAUNCHER_ANSWER_MAX])
{
	char line[LAUNCHER_ANSWER_MAX];
	bool is_readable;
	int len;

	while ((len = child_pipe_get(fd, line, sizeof line - 1)) == 0 && !child_stop) {
		child_end_if_orphaned();
		child_poll(&fd, &is_readable, 1, LOOK_MS);
	}
	if (len == 0)
		return status_fail(ST_SHUTTING_DOWN, "the server is shutting down");
	if (len < 0)
		return status_fail(ST_INTERNAL, "kvd-redis-server has not answered; its log may have the cause");
	line[len] = '\0';
	(void) snprintf(answer, LAUNCHER_ANSWER_MAX, "%.*s", (int) strcspn(line + 1, "\r"), line + 1);
	return line[0] == '+' ? ST_OK : status_fail(ST_BAD_REQUEST, "%s", answer);
}

Status
resp_launcher_ask(const Slice *word, size_t n, char answer[LAUNCHER_ANSWER_MAX])
{
	int ends[2];
	Status st;

	KV_DEBUG_ASSERT(launcher != NULL);
	answer[0] = '\0';
	KV_TRY(child_pipe(ends));
	st = launcher_send(word, n, ends[1]);
	net_close(ends[1]);
	if (st == ST_OK)
		st = await_answer(ends[0], answer);
	net_close(ends[0]);
	return st;
}
