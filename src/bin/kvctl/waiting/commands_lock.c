/*
 * commands_lock.c - lock: run a command under a lock, or list the locks.
 *
 * kvctl lock lets scripts on several machines exclude each other. The lock is a key on a *lease*, which expires unless
 * kvctl renews it, so a holder that dies does not block the others for long. If the lease is lost, another client may
 * get the lock, so the command is stopped (lock_command.c).
 */
#include "commands_lock.h"

#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

/*
 * The timeout for releasing a lock whose lease is lost, or whose release a signal has cancelled. It is short, because
 * the server is probably out of reach.
 */
#define FAREWELL_MS 1000

/* Options in the order of the command's table. */
enum { TTL, WAIT, VALUE, LIST };

typedef struct Locking {
	Buf name, value;
	uint64_t ttl_ms, lease;
	/* How long to wait for the lock, or -1 to wait without a limit. */
	int wait_ms;
	char **command;
} Locking;

/* ---- --list */

/* A kv_lock_visit that prints one holder or waiter as a row of the Output `arg`. */
static int
print_waiter(const kv_lock_info *w, void *arg)
{
	char lease[LEASE_ID_TEXT];
	Output *out = arg;

	snprintf(lease, sizeof lease, LEASE_ID_FORMAT, w->lease);
	output_row(out, (Cell[]){ CELL_OF_BYTES(w->name), CELL_OF_STR(w->position == 0 ? "holds" : "waits"),
							  CELL_OF_U64(w->token), CELL_OF_STR(lease), CELL_OF_BYTES(w->value) });
	return KV_OK;
}

static int
list_locks(Ctl *ctl, kv_bytes prefix)
{
	static const char *const columns[] = { "name", "state", "token", "lease", "value" };
	int code = EXIT_DONE;
	kv_client *client = ctl_client(ctl, &code);

	if (client == NULL)
		return code;
	output_begin(&ctl->out, sizeof columns / sizeof *columns, columns);
	code = kv_lock_list(client, prefix, print_waiter, &ctl->out);
	if (code == KV_OK || ctl->out.rows > 0)
		output_end(&ctl->out, code == KV_OK && !ctl->quiet);
	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}

/* ---- NAME COMMAND */

static kv_bytes
bytes_of(const Buf *b)
{
	return (kv_bytes){ b->data, b->len };
}

/*
 * Copies one of kvctl lock's own arguments, and decodes its escapes for the option -e. main() has not decoded any word,
 * because -e must not apply to the command that is run.
 */
static Status
take_word(const Ctl *ctl, kv_bytes word, Buf *out)
{
	return ctl->escapes && !ctl->shell ? unescape(out, word.data, word.len) : buf_set(out, slice_kv(word));
}

static Status
default_value(Buf *out)
{
	char host[256] = "";

	(void) gethostname(host, sizeof host - 1);
	return buf_printf(out, "%s:%ld", host, (long) getpid());
}

static Status
parse(Ctl *ctl, const Args *a, Locking *l)
{
	uint64_t wait_ms = a->number[WAIT];
	LockKey key;

	if (a->n < 2)
		return status_fail(ST_USAGE, a->n == 0 ? "the lock's name and the command are missing"
											   : "the command is missing");
	KV_TRY(lock_key_make(&key, slice_buf(&l->name), 0, 0));
	KV_TRY(a->option[VALUE] != NULL ? take_word(ctl, *a->option[VALUE], &l->value)
									: default_value(&l->value));
	KV_TRY(lease_ttl(a->option[TTL] != NULL, a->number[TTL], &l->ttl_ms));
	if (wait_ms > INT_MAX)
		return status_fail(ST_USAGE, "--wait is at most 24d; leave it out to wait without a limit");
	l->wait_ms = a->option[WAIT] != NULL ? (int) wait_ms : -1;
	l->command = calloc((size_t) a->n, sizeof *l->command);
	if (l->command == NULL)
		return status_fail(ST_USAGE, "out of memory for the command");
	for (int i = 1; i < a->n; i++)
		l->command[i - 1] = (char *) (uintptr_t) a->positional[i].data;
	return ST_OK;
}

/* Tells a user at a terminal which client holds the lock, so that the wait is explained. */
static void
tell_holder(Ctl *ctl, const Locking *l)
{
	kv_value holder = { 0 };

	if (l->wait_ms != 0 && !ctl->quiet && isatty(STDERR_FILENO) &&
		kv_holder(ctl->client, bytes_of(&l->name), &holder) == KV_OK)
		terminal_printf(stderr, "waiting for the lock, which %.100s holds\n",
						holder.len > 0 ? (const char *) holder.data : "another client");
	kv_value_free(&holder);
}

static Status
export_lock(const kv_held *held)
{
	char token[24], lease[LEASE_ID_TEXT];

	snprintf(token, sizeof token, "%" PRIu64, held->token);
	snprintf(lease, sizeof lease, LEASE_ID_FORMAT, held->lease);
	if (setenv("KVD_LOCK_TOKEN", token, 1) != 0 || setenv("KVD_LOCK_KEY", held->key.data, 1) != 0 ||
		setenv("KVD_LOCK_LEASE", lease, 1) != 0)
		return status_fail_errno(ST_USAGE, "cannot set the command's environment");
	return ST_OK;
}

/*
 * Takes the lock, runs the command, and returns the exit code. The environment is set before the thread that renews the
 * lease exists.
 */
static int
run_locked(Ctl *ctl, const Locking *l, kv_held **held, bool *lost)
{
	int code;

	tell_holder(ctl, l);
	code = lock_signals_ended()
			   ? KV_CLOSED
			   : kv_lock(ctl->client, bytes_of(&l->name), l->lease, bytes_of(&l->value), l->wait_ms, held);
	if (code == KV_OK)
		code = export_lock(*held);
	if (code == KV_OK)
		code = lock_keep_lease(ctl, l->lease);
	if (lock_signals_ended())
		return EXIT_ABSENT;
	if (code == KV_OK)
		return lock_command_run(ctl, l->command, l->lease, l->ttl_ms, lost);
	if (code == KV_TIMEOUT && l->wait_ms >= 0)
		return ctl_fail_hint(ctl, KV_CONDITION_FAILED, "the command was not started");
	if (code == KV_DENIED)
		return ctl_fail_hint(ctl, code, "a lock needs: kvctl user grant USER 'lock:{NAME}/=rw'");
	(void) ctl_fail(ctl, code);
	/* The exit code 5 is avoided, because it would say that the command has run. */
	return code == KV_OUTCOME_UNKNOWN || code == KV_NOT_FOUND ? EXIT_REFUSED : exit_code_of(code);
}

static void
shorten_timeout(kv_client *client, const kv_info *info)
{
	if (info->timeout_ms > FAREWELL_MS)
		kv_set_timeout(client, FAREWELL_MS);
}

/* Releases the lock and revokes its lease. If that fails, the lease expires by itself, and frees the lock then. */
static void
release(Ctl *ctl, const Locking *l, kv_held *held, bool lost)
{
	kv_info info;
	int code;

	kv_get_info(ctl->client, &info);
	if (lost)
		shorten_timeout(ctl->client, &info);
	lock_signals_guard_release(ctl->client);
	code = kv_unlock(held);
	if (code != KV_OK && !lost) {
		(void) status_prefix((Status) code, "the lock may stay taken until its lease ends");
		ctl_warn(ctl, kv_error());
	}
	if (!lock_signals_cancelled_release())
		(void) kv_lease_revoke(ctl->client, l->lease);
	/* The signal may have met a healthy server by chance, and then the next holder should not wait for the TTL. */
	if (lock_signals_cancelled_release()) {
		shorten_timeout(ctl->client, &info);
		(void) kv_lease_revoke(ctl->client, l->lease);
	}
	kv_set_timeout(ctl->client, info.timeout_ms);
	(void) unsetenv("KVD_LOCK_TOKEN");
	(void) unsetenv("KVD_LOCK_KEY");
	(void) unsetenv("KVD_LOCK_LEASE");
}

static int
lock_and_run(Ctl *ctl, Locking *l)
{
	kv_held *held = NULL;
	bool lost = false;
	LockKey key;
	int code = EXIT_DONE;

	if (ctl_client(ctl, &code) == NULL)
		return code;
	code = lock_key_make(&key, slice_buf(&l->name), 0, 0);
	if (code == KV_OK)
		code = kv_lease_grant_for(ctl->client, (kv_bytes){ key.text, key.prefix_len }, l->ttl_ms, &l->lease);
	if (code == KV_OK)
		code = lock_signals_catch(ctl->client);
	if (code != KV_OK)
		return ctl_fail(ctl, code == KV_OUTCOME_UNKNOWN ? KV_TIMEOUT : code);
	code = run_locked(ctl, l, &held, &lost);
	release(ctl, l, held, lost);
	lock_signals_release(ctl);
	return code;
}

int
run_lock(Ctl *ctl, const Args *a)
{
	Locking l = { 0 };
	Status st = a->n > 0 ? take_word(ctl, a->positional[0], &l.name) : ST_OK;
	int code = EXIT_DONE;

	if (st == ST_OK && a->option[LIST] == NULL)
		st = parse(ctl, a, &l);
	else if (st == ST_OK &&
			 (a->n > 1 || a->option[TTL] != NULL || a->option[WAIT] != NULL || a->option[VALUE] != NULL))
		st = status_fail(ST_USAGE, "--list takes only the beginning of the names");
	else if (st == ST_OK && a->n > 0)
		code = arg_prefix(ctl, "the prefix", bytes_of(&l.name));
	if (st != ST_OK)
		code = ctl_usage(ctl, "%s", status_detail());
	else if (code == EXIT_DONE)
		code = a->option[LIST] != NULL ? list_locks(ctl, bytes_of(&l.name)) : lock_and_run(ctl, &l);
	buf_free(&l.name);
	buf_free(&l.value);
	free((void *) l.command);
	return code;
}
