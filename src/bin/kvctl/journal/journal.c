/*
 * journal.c - kvctl journal: the command, and the loop that writes one key at a time through any outage.
 *
 * The command lets an operator test that no acknowledged write is lost, while they kill nodes or cut links. It lists
 * each acknowledged key in a local file, the *journal*, and reads the keys back at the end. A *pause* is a time
 * without acknowledgements. Recent keys are also checked after a pause, so a loss shows early.
 */
#include "journal.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "import/import.h"
#include "cluster/member_view.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/proc.h"
#include "waiting/ending.h"

#define DEFAULT_RATE 1000
#define DEFAULT_PREFIX "kvd:journal:"
/* The number of latest keys that are read back after a pause. */
#define RECENT_KEYS 10000
/* A time without an acknowledgement is reported if it is longer than this. */
#define PAUSE_NS SECOND_NS
#define DELETE_KEYS 500
/* The wait after a failed write, so that a client without a server does not spin. */
#define RETRY_US 10000
#define PROGRESS_NS (100 * MS_NS)
#define LATER_HINT "the keys are kept, so check them later with --check"

enum { CHECK, KEEP, RATE, DURATION, KEY_PREFIX };

typedef struct Writing {
	Journal *journal;
	uint64_t interval_ns, until_ns;
	uint64_t serial;
	/* When the first attempt since the last acknowledgement began, or 0 if there has been none. */
	uint64_t waits_since_ns;
	/* True if the cause of the current pause has been printed. */
	bool told_cause;
	/* True if there was a pause, and the recent keys have not been read back since. */
	bool owes_check;
	uint64_t shown_ns;
	/* A ring with the file offsets of the latest acknowledged keys. */
	off_t line[RECENT_KEYS];
} Writing;

static volatile sig_atomic_t stops_writing, tells_of_stop;
/* The client whose request the second signal cancels. */
static kv_client *volatile cancelled_client;

bool
journal_is_outage(int code)
{
	return exit_code_of(code) == EXIT_CONNECT || code == KV_OUTCOME_UNKNOWN || code == KV_TIMEOUT ||
		   code == KV_NOT_LEADER || code == KV_STARTING || code == KV_SHUTTING_DOWN || code == KV_BUSY ||
		   code == KV_TOO_MANY_CONNECTIONS || code == KV_SESSION_EXPIRED;
}

/* ---- before the first write */

static Status
choose_prefix(Journal *j, const char *start)
{
	uint64_t random;

	for (const char *p = start; *p != '\0'; p++)
		if (*p <= ' ' || *p > '~')
			return status_fail(ST_USAGE, "--prefix takes only printable ASCII characters, and no space");
	KV_TRY(proc_random(&random, sizeof random));
	if ((size_t) snprintf(j->prefix, sizeof j->prefix, "%s%016" PRIx64 ":", start, random) >=
		sizeof j->prefix)
		return status_fail(ST_USAGE, "--prefix takes at most %d characters",
						   JOURNAL_PREFIX_MAX - JOURNAL_RANDOM_DIGITS - 2);
	return ST_OK;
}

/* Returns USAGE if the journal's keys would lie in a cache, where an evicted key would look like a lost one. */
static Status
refuse_cache(const Journal *j)
{
	switch (import_is_in_cache(j->client, slice_str(j->prefix))) {
	case IN_CACHE:
		return status_fail(
			ST_USAGE, "%s is in a cache, which may evict its keys: name another --prefix (see kvctl limit)",
			j->prefix);
	case MAYBE_IN_CACHE:
		ctl_warn(j->ctl,
				 "kvctl cannot tell whether its keys are in a cache, where an evicted key looks like a "
				 "lost one; that needs the permission --monitor, and all shards");
		break;
	case NOT_IN_CACHE:
		break;
	}
	return ST_OK;
}

static bool
is_here(const char *address)
{
	char host[256];
	char *colon;

	(void) snprintf(host, sizeof host, "%s", address + (address[0] == '['));
	colon = strrchr(host, address[0] == '[' ? ']' : ':');
	if (colon != NULL)
		*colon = '\0';
	return host[0] != '\0' && net_is_here(host);
}

/* Warns if a node runs on this machine. For a user who may not list the members, only the connected node is checked. */
static void
warn_of_own_machine(const Journal *j)
{
	MemberView view = { 0 };
	kv_info info;
	bool shares;

	kv_get_info(j->client, &info);
	shares = info.host[0] == '/' || net_is_here(info.host);
	if (!shares && member_view_read(j->client, &view) == ST_OK)
		for (int i = 0; i < view.members; i++)
			shares = shares || is_here(view.address[i]);
	kv_value_free(&view.text);
	if (shares)
		ctl_warn(j->ctl,
				 "a node runs on this machine, so a power cut may take the end of the file together with "
				 "the writes; run kvctl journal on another machine");
}

static void
cluster_text(const Journal *j, char out[JOURNAL_CLUSTER_MAX])
{
	kv_info info;

	kv_get_info(j->client, &info);
	for (size_t i = 0; i < sizeof info.cluster_id; i++)
		(void) snprintf(out + 2 * i, 3, "%02x", info.cluster_id[i]);
}

/*
 * Fails if the server belongs to another cluster than the journal. A restored backup has a new id too, so a cluster
 * with any key of the journal is accepted with a warning.
 */
static Status
check_cluster(const Journal *j)
{
	char cluster[JOURNAL_CLUSTER_MAX];
	uint64_t keys;

	cluster_text(j, cluster);
	if (strcmp(cluster, j->cluster) == 0)
		return ST_OK;
	KV_TRY((Status) kv_count(j->client, &(kv_range){ .prefix = kv_str(j->prefix) }, NULL, &keys));
	if (keys == 0)
		return status_fail(ST_BAD_REQUEST,
						   "this is another cluster, or a restored one, and it has no key of \"%s\": "
						   "check the address, or restore a later backup",
						   j->path);
	ctl_warn(j->ctl, "this is another cluster, or a restored one, so it lacks the writes after its backup");
	return ST_OK;
}

/* ---- writing */

static void
report_pause(const Journal *j, uint64_t pause_ns)
{
	MemberView view = { 0 };
	bool has_leader = member_view_read(j->client, &view) == ST_OK && view.members > 1;

	journal_report_pause(j, pause_ns, has_leader ? view.leader : "");
	kv_value_free(&view.text);
}

/* Ends the current wait for an acknowledgement, and returns how long it has lasted, in nanoseconds. */
static uint64_t
end_pause(Writing *w)
{
	uint64_t pause_ns = w->waits_since_ns != 0 ? clock_mono_ns() - w->waits_since_ns : 0;

	w->journal->longest_pause_ns = max_u64(w->journal->longest_pause_ns, pause_ns);
	w->waits_since_ns = 0;
	w->told_cause = false;
	return pause_ns;
}

static Status
record_acknowledged(Writing *w, const char *key)
{
	Journal *j = w->journal;
	uint64_t pause_ns = end_pause(w), checked;
	Status st;

	KV_TRY(journal_append(j, key, &w->line[j->acknowledged++ % RECENT_KEYS]));
	if (pause_ns > PAUSE_NS)
		report_pause(j, pause_ns);
	if (pause_ns <= PAUSE_NS && !w->owes_check)
		return ST_OK;
	st = journal_check(j, w->line[j->acknowledged > RECENT_KEYS ? j->acknowledged % RECENT_KEYS : 0],
					   RECENT_KEYS, &checked);
	w->owes_check = st != ST_OK;
	return st == ST_USAGE ? st : ST_OK;
}

/*
 * Counts a failed write. Before the first acknowledgement, a refusal is the user's mistake and is returned. Later
 * failures belong to the experiment.
 */
static Status
count_failure(Writing *w, int code)
{
	Journal *j = w->journal;
	char text[STATUS_DETAIL_MAX + 32];

	if (j->acknowledged == 0 && !journal_is_outage(code))
		return (Status) code;
	*(kv_not_applied(code) ? &j->failed : &j->unknown) += 1;
	if (!w->told_cause && clock_mono_ns() - w->waits_since_ns > PAUSE_NS) {
		(void) snprintf(text, sizeof text, "writes fail: %s", kv_error());
		journal_clear_progress(j);
		ctl_warn(j->ctl, text);
		w->told_cause = true;
	}
	(void) ctl_renew_key(j->ctl);
	clock_nap_us(RETRY_US);
	return ST_OK;
}

static Status
write_key(Writing *w)
{
	Journal *j = w->journal;
	uint64_t start_ns = clock_mono_ns();
	char key[JOURNAL_KEY_MAX];
	int code;

	(void) snprintf(key, sizeof key, "%s%" PRIu64, j->prefix, ++w->serial);
	if (w->waits_since_ns == 0)
		w->waits_since_ns = start_ns;
	code = kv_put(j->client, kv_str(key), kv_str(key), NULL, NULL);
	j->slowest_ns = max_u64(j->slowest_ns, clock_mono_ns() - start_ns);
	return code == KV_OK ? record_acknowledged(w, key) : count_failure(w, code);
}

static void
show_writing(Writing *w, uint64_t now_ns)
{
	char count[32];

	if (now_ns - w->shown_ns < PROGRESS_NS)
		return;
	w->shown_ns = now_ns;
	count_text(w->journal->acknowledged, count, sizeof count);
	if (w->waits_since_ns != 0)
		journal_show_progress(w->journal, "%s writes acknowledged; no answer for %" PRIu64 " s", count,
							  (now_ns - w->waits_since_ns) / SECOND_NS);
	else
		journal_show_progress(w->journal, "%s writes acknowledged; Ctrl-C checks them", count);
}

/*
 * Writes keys at the chosen rate until a signal, the time limit or the first loss. It does not catch up after an
 * outage.
 */
static Status
write_keys(Writing *w)
{
	Journal *j = w->journal;
	uint64_t due_ns = clock_mono_ns(), now_ns, pause_ns;

	while (!stops_writing && j->lost == 0 && (now_ns = clock_mono_ns()) < w->until_ns) {
		show_writing(w, now_ns);
		if (now_ns < due_ns) {
			clock_nap_us((uint32_t) ((due_ns - now_ns) / 1000));
			continue;
		}
		due_ns = max_u64(due_ns + w->interval_ns, now_ns);
		KV_TRY(write_key(w));
	}
	pause_ns = end_pause(w);
	if (pause_ns > PAUSE_NS)
		journal_report_pause(j, pause_ns, "");
	return ST_OK;
}

/* ---- the command */

static int
fail(const Journal *j, Status st, const char *hint)
{
	journal_clear_progress(j);
	/* Exit code 1 means a loss, and nothing else. */
	return ctl_fail_hint(j->ctl, exit_code_of((int) st) == EXIT_ABSENT ? KV_INTERNAL : (int) st, hint);
}

/*
 * Reads back all keys, prints the result, and returns the exit code. After a loss among the recent keys, only the older
 * ones remain to be read.
 */
static int
check_all(Journal *j, bool has_written)
{
	uint64_t most = j->lost > 0 ? j->acknowledged - min_u64(j->acknowledged, RECENT_KEYS) : UINT64_MAX,
			 checked;
	Status st;

	be_patient(j->ctl);
	st = journal_check(j, 0, most, &checked);
	if (!has_written)
		j->acknowledged = checked;
	if (st == ST_OK && j->acknowledged == 0)
		st = status_fail(ST_BAD_REQUEST, "no write was acknowledged, so \"%s\" proves nothing", j->path);
	if (st != ST_OK) {
		int code = fail(j, st, journal_is_outage((int) st) ? LATER_HINT : "");

		return j->lost > 0 ? EXIT_ABSENT : code;
	}
	journal_report_result(j, has_written);
	return j->lost > 0 ? EXIT_ABSENT : EXIT_DONE;
}

/* Deletes the keys numbered 1 to `last` with DEL, for a user who may not delete ranges. */
static Status
delete_by_name(const Journal *j, uint64_t last)
{
	for (uint64_t serial = 1; serial <= last;) {
		char key[DELETE_KEYS][JOURNAL_KEY_MAX];
		kv_bytes word[1 + DELETE_KEYS] = { kv_str("DEL") };
		kv_answer *answer;
		size_t n = 0;

		for (; n < DELETE_KEYS && serial <= last; n++) {
			(void) snprintf(key[n], sizeof key[n], "%s%" PRIu64, j->prefix, serial++);
			word[1 + n] = kv_str(key[n]);
		}
		KV_TRY((Status) kv_call(j->client, word, 1 + n, NULL, &answer));
		kv_answer_free(answer);
	}
	return ST_OK;
}

/* Deletes all keys of the journal, including those of writes whose outcome was unknown. Returns an exit code. */
static int
delete_keys(Journal *j, uint64_t last)
{
	char hint[JOURNAL_PREFIX_MAX + CTL_PATH_MAX + 64];
	Status st = journal_seal(j);

	if (st == ST_OK)
		st = (Status) kv_drop_range(j->client, &(kv_range){ .prefix = kv_str(j->prefix) }, NULL, NULL);
	if (st == ST_DENIED)
		st = delete_by_name(j, last);
	(void) snprintf(hint, sizeof hint, "delete the keys with: kvctl del --prefix '%s'%s", j->prefix,
					address_options(j->ctl));
	return st == ST_OK ? EXIT_DONE : fail(j, st, hint);
}

static void
interrupt(int number)
{
	static const char text[] =
		"\nkvctl: checking the writes, as soon as kvd answers; a second Ctrl-C ends that\n";
	const int saved_errno = errno;

	if (ending_is_duplicate(number))
		return;
	if (stops_writing) {
		ctl_interrupted = 1;
		kv_cancel(cancelled_client);
	} else if (tells_of_stop) {
		(void) !write(STDERR_FILENO, text, sizeof text - 1);
	}
	errno = saved_errno;
	stops_writing = 1;
}

/*
 * Writes keys, checks them, and deletes them unless `keeps` is set. The first signal ends the writes, and a second one
 * the check. Returns the exit code.
 */
static int
write_and_check(Writing *w, bool keeps)
{
	static const int endings[] = { SIGINT, SIGTERM };
	struct sigaction action = { .sa_handler = interrupt, .sa_flags = SA_RESTART }, before[2];
	Journal *j = w->journal;
	Status st;
	int code;

	stops_writing = 0;
	tells_of_stop = !j->ctl->quiet;
	cancelled_client = j->client;
	(void) sigemptyset(&action.sa_mask);
	for (size_t i = 0; i < 2; i++)
		/* Block both signals in the handler, so that it counts each of them. */
		(void) sigaddset(&action.sa_mask, endings[i]);
	for (size_t i = 0; i < 2; i++)
		(void) sigaction(endings[i], &action, &before[i]);
	st = write_keys(w);
	stops_writing = 1;
	if (st != ST_OK) {
		code = fail(j, st, j->acknowledged > 0 ? LATER_HINT : "");
		if (j->acknowledged == 0)
			/* The journal lists nothing, and would be in the way of the next attempt. */
			(void) unlink(j->path);
	} else {
		code = check_all(j, true);
	}
	/* Ctrl-C also ends a `tee` that was to show the result. Without the keys, the experiment would be lost. */
	if (fflush(j->ctl->out.file) != 0 || ferror(j->ctl->out.file))
		ctl_warn(j->ctl, LATER_HINT);
	else if (code == EXIT_DONE && !keeps)
		code = delete_keys(j, w->serial);
	for (size_t i = 0; i < 2; i++)
		(void) sigaction(endings[i], &before[i], NULL);
	return code;
}

static int
keep_journal(Journal *j, const Args *a)
{
	Writing w = { .journal = j, .until_ns = UINT64_MAX };
	uint64_t rate = DEFAULT_RATE;
	int code = EXIT_DONE;
	Status st;

	if (a->option[RATE] != NULL && (!integer_parse_u64(slice_kv(*a->option[RATE]), &rate) || rate == 0))
		return ctl_usage(j->ctl, "--rate takes a number of writes a second, such as 100");
	if (a->option[DURATION] != NULL && a->number[DURATION] == 0)
		return ctl_usage(j->ctl, "--duration must be more than 0");
	if (choose_prefix(j, a->option[KEY_PREFIX] != NULL ? a->option[KEY_PREFIX]->data : DEFAULT_PREFIX) !=
		ST_OK)
		return ctl_usage(j->ctl, "%s", status_detail());
	j->client = ctl_client(j->ctl, &code);
	if (j->client == NULL)
		return code;
	cluster_text(j, j->cluster);
	st = refuse_cache(j);
	if (st == ST_OK)
		st = journal_create(j);
	if (st != ST_OK)
		return fail(j, st, "");
	warn_of_own_machine(j);
	w.interval_ns = SECOND_NS / rate;
	if (a->option[DURATION] != NULL)
		w.until_ns = clock_mono_ns() + a->number[DURATION] * MS_NS;
	journal_report_begin(j);
	return write_and_check(&w, a->option[KEEP] != NULL);
}

static int
check_journal(Journal *j, const Args *a)
{
	int code = EXIT_DONE;
	Status st;

	if (a->option[RATE] != NULL || a->option[DURATION] != NULL || a->option[KEY_PREFIX] != NULL)
		return ctl_usage(j->ctl, "--check writes nothing, so it takes no --rate, --duration or --prefix");
	if (journal_open(j) != ST_OK)
		return fail(j, ST_USAGE, "");
	j->client = ctl_client(j->ctl, &code);
	if (j->client == NULL)
		return code;
	st = check_cluster(j);
	if (st != ST_OK)
		return fail(j, st, "");
	journal_report_begin(j);
	return check_all(j, false);
}

int
run_journal(Ctl *ctl, const Args *a)
{
	Journal j = { .ctl = ctl,
				  .path = a->positional[0].data,
				  .shows_progress = isatty(STDERR_FILENO) && !ctl->quiet };
	int code = a->option[CHECK] != NULL ? check_journal(&j, a) : keep_journal(&j, a);

	if (j.file != NULL)
		/* A failure does not matter, because each line has been flushed. */
		(void) fclose(j.file);
	return code;
}
