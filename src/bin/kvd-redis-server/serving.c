/*
 * serving.c - the launcher's loop while the server runs: it answers requests for dumps, CONFIG SET and SHUTDOWN.
 *
 * kvd itself knows nothing of redis.conf or of RDB dumps. So its worker processes, the *backends*, forward these
 * commands to kvd-redis-server, the *launcher*, which has started it.
 *
 * Backends send these as Redis commands (port/launcher_shared.h), after they have checked the client's permission:
 *   SAVE|BGSAVE|BGREWRITEAOF changes snapshot
 *   SYNC changes snapshot                           its descriptor is a socket, which gets the open file
 *   CONFIG name value [name value ...]
 *   SHUTDOWN default|save|nosave answer|silent      its descriptor is the client's socket
 */
#include <signal.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "common/address_secret.h"
#include "common/redis_wire.h"
#include "launcher.h"

#define ANSWER_MAX                                                                                           \
	512 /* The longest answer to a backend. A pipe takes this many bytes in one atomic write. */

/* The first SHUTDOWN that a client has sent. Its socket and those of later ones stay open until this process exits. */
static struct {
	bool has_come;
	LastDump dump;
	/* The socket for the answer, or -1 if the client cannot read a plain answer. */
	int answer_fd;
} shutdown_request = { .answer_fd = -1 };

/* The write may fail, because the backend or client that has asked may be gone. */
void
serving_answer(int answer_fd, const char *line)
{
	char text[ANSWER_MAX];
	int len = snprintf(text, sizeof text, "%.*s\r\n", ANSWER_MAX - 3, line);

	(void) !write(answer_fd, text, (size_t) len);
	(void) close(answer_fd);
}

/* ---- CONFIG SET */

static const char *
refusal_of(const char *name, Status st)
{
	if (st != ST_NOT_FOUND)
		return text_of("-ERR CONFIG SET failed (possibly related to argument '%s') - %s", name,
					   status_detail());
	(void) address_hide_in_status(status_fail(st, "%.128s", name));
	return text_of("-ERR Unknown option or number of arguments for CONFIG SET - '%s'", status_detail());
}

/* Stores the name and value pairs of CONFIG SET in `options`. Returns the error answer, or NULL if all are accepted. */
static const char *
take_pairs(const Words *w, bool *has_changed)
{
	for (int i = 1; i + 1 < w->n; i += 2) {
		Status st = directive_change(w->word[i], w->word[i + 1], has_changed);

		for (int before = 1; before < i && st == ST_OK; before += 2)
			if (strcasecmp(w->word[before], w->word[i]) == 0)
				st = status_fail(ST_USAGE, "duplicate parameter");
		if (st != ST_OK)
			return refusal_of(w->word[i], st);
	}
	return NULL;
}

/*
 * Applies the changed options, and returns NULL or the error answer. A change that fails halfway is undone, as far as
 * the server still allows.
 */
static const char *
apply_or_undo(const char *store, const Words *w, const Options *before)
{
	const Options wanted = options;
	const char *refusal;
	Status st = apply_changes(store, before);

	if (st == ST_OK)
		st = directives_publish();
	if (st == ST_OK)
		return NULL;
	refusal = refusal_of(w->word[1], ST_USAGE);
	options = *before;
	if (apply_changes(store, &wanted) != ST_OK)
		log_line("a CONFIG SET that has failed may be partly in force: %s", status_detail());
	return refusal;
}

/*
 * Runs and answers CONFIG SET. Returns true if `options` now points to strings of this request, which must then stay.
 */
static bool
change_directives(const char *store, const Words *w, int answer_fd)
{
	const Options before = options;
	bool has_changed = false;
	const char *refusal = take_pairs(w, &has_changed);
	const void *checkpoint = text_checkpoint();

	if (refusal == NULL && has_changed)
		refusal = apply_or_undo(store, w, &before);
	has_changed &= refusal == NULL;
	if (!has_changed)
		options = before;
	if (refusal == NULL)
		saving_follow_config_set(w, &before);
	serving_answer(answer_fd, refusal != NULL ? refusal : "+OK");
	text_release(checkpoint);
	return has_changed;
}

/* ---- the stop */

/* Translates SHUTDOWN's option, or the words of shutdown-on-sigterm or shutdown-on-sigint, into a LastDump. */
static LastDump
last_dump_of(const char *words)
{
	if (index_of_word(words, "nosave") >= 0)
		return LAST_DUMP_NEVER;
	return index_of_word(words, "save") >= 0 ? LAST_DUMP_ALWAYS : LAST_DUMP_BY_RULES;
}

static void
take_shutdown(const Words *w, int socket)
{
	if (shutdown_request.has_come)
		return;
	shutdown_request.has_come = true;
	shutdown_request.dump = last_dump_of(w->word[1]);
	shutdown_request.answer_fd = strcmp(w->word[2], "answer") == 0 ? socket : -1;
	children_stop(SIGTERM);
}

static LastDump
last_dump_wanted(void)
{
	int signo = children_stop_signal();

	if (signo == SIGQUIT)
		return LAST_DUMP_NO_TIME;
	if (shutdown_request.has_come)
		return shutdown_request.dump;
	return last_dump_of(signo == SIGINT ? options.at_sigint.text : options.at_sigterm.text);
}

/* ---- requests */

static Status
parse_request(Slice request, Words *w)
{
	RedisValue command, word;

	KV_TRY(redis_take(&request, &command));
	if (command.count < 3 || command.count > WORDS_MAX)
		return status_fail(ST_USAGE, "set at most %d directives at once", WORDS_MAX / 2 - 1);
	for (size_t i = 0; i < command.count; i++) {
		KV_TRY(redis_take(&request, &word));
		if (memchr(word.text.data, '\0', word.text.len) != NULL)
			return status_fail(ST_USAGE, "a directive cannot contain a zero byte");
		words_add(w, text_of("%.*s", (int) word.text.len, (const char *) word.text.data));
	}
	return ST_OK;
}

/* Handles one request of a backend. Returns true if the strings that it has allocated must not be released. */
static bool
take_request(const char *store, Slice request, int answer_fd)
{
	Words w = { 0 };

	if (parse_request(request, &w) != ST_OK || w.n < 3)
		serving_answer(answer_fd, text_of("-ERR %s", status_detail()));
	else if (strcmp(w.word[0], "SHUTDOWN") == 0)
		take_shutdown(&w, answer_fd);
	else if (children_stop_signal() != 0)
		serving_answer(answer_fd, "-ERR the server is shutting down");
	else if (strcmp(w.word[0], "CONFIG") == 0)
		return change_directives(store, &w, answer_fd);
	else
		saving_request((SaveRequest) index_of_word(SAVE_REQUESTS, w.word[0]), strtoull(w.word[1], NULL, 10),
					   strtoull(w.word[2], NULL, 10), answer_fd);
	return false;
}

static void
take_requests(const char *store)
{
	static char request[LAUNCHER_REQUEST_MAX];
	int answer_fd;

	for (size_t len; (len = launcher_take_request(request, &answer_fd)) > 0;) {
		const void *checkpoint = text_checkpoint();

		/* If no descriptor was free here, the backend finds its pipe closed. */
		if (answer_fd < 0 || !take_request(store, slice_of(request, len), answer_fd))
			text_release(checkpoint);
	}
}

Status
serving_run(const char *store, int requests_fd)
{
	while (server_runs() && children_stop_signal() == 0) {
		children_await(requests_fd, saving_step());
		take_requests(store);
	}
	store_record_stop();
	saving_cancel();
	KV_TRY(server_wait());
	take_requests(store);
	if (saving_end(last_dump_wanted()))
		return ST_OK;
	if (shutdown_request.answer_fd >= 0)
		serving_answer(
			shutdown_request.answer_fd,
			"-ERR Errors trying to SHUTDOWN. The server has stopped, but Redis' files lack its last "
			"writes; its log has the cause");
	return status_fail(ST_IO_ERROR,
					   "Redis' files lack the last writes, which are safe in %s. Before you use those files, "
					   "mend the cause that the log names, start the server, and stop it again",
					   absolute_path(store));
}
