/*
 * trial.c - kvctl trial: the command, the order of its steps, and the connection to Redis.
 *
 * A trial tells a user of Redis what would break on kvd, before they switch. It only reads from Redis: settings,
 * users, data, and requests as MONITOR shows them. It tries the data and the requests on a temporary kvd, so it needs
 * no list of supported commands that could go stale (trial.h). Each problem is printed as a *finding* with a fix, like
 * those of the health check kvctl doctor.
 */
#include "trial.h"

#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/slice_take.h"

#define NEVER_CHECKED "The trial does not run Lua code or compare answers, so run your own tests on kvd, too."

enum { DUMP, SNAPSHOT, WATCH, FOR, WORK_DIR, SOURCE_CA, SOURCE_CERT, SOURCE_KEY };

void
trial_add(Trial *t, Severity severity, const char *check, const char *where, const char *fix, const char *fmt,
		  ...)
{
	DoctorFinding f = { .severity = severity, .check = check };
	va_list args;

	va_start(args, fmt);
	(void) vsnprintf(f.text, sizeof f.text, fmt, args);
	va_end(args);
	(void) snprintf(f.fix, sizeof f.fix, "%s", fix);
	doctor_add(&t->report, where != NULL ? where : t->address.shown, &f);
}

Slice
trial_info_field(Slice info, const char *name)
{
	while (info.len > 0) {
		Slice line = slice_take_until(&info, '\n');

		if (slice_has_prefix(line, slice_str(name))) {
			line = slice_after(line, strlen(name));
			return slice_take_until(&line, '\r');
		}
	}
	return slice_str("");
}

void
trial_host_of(Slice client, char out[TRIAL_CLIENT_MAX])
{
	char *colon;

	(void) snprintf(out, TRIAL_CLIENT_MAX, "%.*s", (int) client.len, (const char *) client.data);
	colon = strrchr(out, ':');
	if (colon != NULL && colon[1 + strspn(colon + 1, "0123456789")] == '\0')
		*colon = '\0';
}

/* ---- Redis */

static Status
check_connected(Status st)
{
	char why[STATUS_DETAIL_MAX];

	if (st != ST_BAD_REQUEST)
		return st;
	/* A server without AUTH quotes its arguments. */
	(void) snprintf(why, sizeof why, "%s", status_detail());
	return status_fail(ST_LOGIN_FAILED, "%.*s", (int) error_before_quote(slice_str(why)).len, why);
}

Status
trial_connect(Trial *t)
{
	return check_connected(source_connect(&t->source));
}

Status
trial_ask(Trial *t, const char *request, const char *check, const char *what, RedisValue *v, Slice *elements)
{
	KV_TRY(source_say(&t->source, "%s", request));
	KV_TRY(source_answer(&t->source, v, elements));
	if (v->kind == REDIS_ERROR)
		trial_add(t, SEVERITY_UNCHECKED, check, NULL,
				  "Run the trial as a user who may do that, while Redis serves requests.",
				  "%s: Redis refuses %.*s (%.*s)", what, (int) strcspn(request, " "), request,
				  (int) error_before_quote(v->text).len, (const char *) v->text.data);
	return ST_OK;
}

/* Checks Redis' address and login, so that a wrong one fails before the scratch kvd is created. */
static Status
greet(Trial *t)
{
	RedisValue v;

	KV_TRY(check_connected(sentinel_greet(t->ctl, &t->source, &v)));
	if (v.kind == REDIS_ERROR && slice_has_prefix(v.text, slice_str("NOAUTH")))
		return status_fail(ST_LOGIN_NEEDED,
						   "Redis wants a password: put it into the URL, or into REDISCLI_AUTH");
	return ST_OK;
}

/* Some libraries look for the master's name in a list, so kvd has to use the same one. */
static void
report_sentinels(Trial *t)
{
	const Sentinels *all = &t->address.sentinels;
	char fix[sizeof all->master + 160];

	if (all->n == 0)
		return;
	(void) snprintf(fix, sizeof fix,
					"Give them a gateway as their only sentinel (doc/gateway.md), and run: kvctl config set "
					"--all sentinel_master_name %s",
					all->master);
	trial_add(t, SEVERITY_ADVICE, "sentinel", NULL, fix, "programs may ask sentinels for the master %s",
			  all->master);
}

/* ---- the steps */

/* Reads Redis' slow log and settings, and its statistics again, so that they include each recorded command. */
static Status
ask_after_watch(Trial *t)
{
	KV_TRY(trial_connect(t));
	KV_TRY(trial_read_statistics(t, false));
	KV_TRY(trial_read_slow_log(t));
	return trial_check_settings(t);
}

/*
 * Lets the trial continue after Redis has become unreachable, because what has been recorded is still worth a report.
 */
static Status
do_without_redis(Trial *t, Status cause)
{
	if (ctl_interrupted || cause == ST_OUT_OF_MEMORY)
		return cause;
	t->is_unreachable = true;
	t->has_statistics = false;
	trial_add(t, SEVERITY_UNCHECKED, "settings", NULL, "Run the trial again, while Redis serves requests.",
			  "the settings and the newest commands: %s", status_detail());
	return ST_OK;
}

static Status
run_steps(Trial *t, const Args *a)
{
	const kv_bytes *data = a->option[SNAPSHOT] != NULL ? &a->positional[0] : a->option[DUMP];
	bool watches = a->option[WATCH] != NULL;
	Status st;

	KV_TRY(trial_read_kvd_commands(t));
	KV_TRY(trial_connect(t));
	KV_TRY(trial_read_statistics(t, true));
	if (watches)
		/* Measure before the import keeps the disk busy. */
		KV_TRY(trial_measure_write(t));
	if (data != NULL)
		KV_TRY(trial_check_data(t, data->data));
	else
		trial_add(t, SEVERITY_UNCHECKED, "data", NULL,
				  "Add --dump FILE, or --snapshot, for which Redis forks.",
				  "whether kvd can take each key, and how much time and space that needs");
	if (watches)
		KV_TRY(trial_record(t, a->number[WATCH]));
	else
		trial_add(t, SEVERITY_UNCHECKED, "requests", NULL,
				  "Add --watch 1min. That uses MONITOR, which slows Redis down.",
				  "the options and sizes of requests, and clients that wait for each write");
	st = ask_after_watch(t);
	if (st != ST_OK)
		KV_TRY(do_without_redis(t, st));
	if (t->recording.len > 0)
		KV_TRY(trial_replay(t));
	trial_report_databases(t);
	trial_report_scripts(t);
	report_sentinels(t);
	KV_TRY(trial_report_commands(t));
	return t->report.out_of_memory ? status_fail(ST_OUT_OF_MEMORY, "no memory for the findings") : ST_OK;
}

static int
report(Trial *t)
{
	char checked[sizeof t->imported + 128], commands[COUNT_TEXT], requests[COUNT_TEXT];

	count_text(t->commands_checked, commands, sizeof commands);
	count_text(t->requests_checked, requests, sizeof requests);
	(void) snprintf(checked, sizeof checked, "%s%s command%s and %s request%s", t->imported, commands,
					t->commands_checked == 1 ? "" : "s", requests, t->requests_checked == 1 ? "" : "s");
	if (!output_is_table(&t->ctl->out))
		trial_add(t, SEVERITY_ADVICE, "summary", NULL, NEVER_CHECKED, "%s checked", checked);
	return doctor_print(&t->report, checked, NEVER_CHECKED);
}

static int
try_with_scratch(Trial *t, const Args *a)
{
	int code;

	scratch_defer_signals();
	code = trial_scratch_begin(t);
	if (code == EXIT_DONE) {
		Status st = run_steps(t, a);

		if (t->shows_progress)
			(void) fputs("\r\033[K", stderr);
		if (ctl_interrupted)
			st = status_fail(ST_CLOSED, "interrupted");
		code = st == ST_OK ? EXIT_DONE : ctl_fail_hint(t->ctl, (int) st, "");
	}
	trial_scratch_end(t);
	scratch_resume_signals();
	return code == EXIT_DONE ? report(t) : code;
}

static int
parse_arguments(Trial *t, const Args *a)
{
	const char *target = a->option[FOR] != NULL ? a->option[FOR]->data : "cluster";
	const char *dump = a->option[DUMP] != NULL ? a->option[DUMP]->data : NULL;
	const char *temporary = getenv("TMPDIR");

	if (!source_is_url(a->positional[0].data))
		return ctl_usage(t->ctl, "name a running Redis, as redis://HOST:PORT or by the path of its socket");
	if (source_address_parse(a->positional[0].data, &t->address) != ST_OK ||
		source_address_set_tls(&t->address, "source", &a->option[SOURCE_CA]) != ST_OK)
		return ctl_usage(t->ctl, "%s", status_detail());
	t->for_launcher = strcmp(target, "launcher") == 0;
	if (!t->for_launcher && strcmp(target, "cluster") != 0)
		return ctl_usage(t->ctl, "--for takes cluster or launcher");
	if (dump != NULL && a->option[SNAPSHOT] != NULL)
		return ctl_usage(t->ctl, "give either --dump or --snapshot");
	if (dump != NULL && access(dump, R_OK) != 0)
		return ctl_fail_hint(t->ctl, (int) status_fail_errno(ST_USAGE, "cannot read \"%s\"", dump), "");
	if (a->option[WATCH] != NULL && a->number[WATCH] == 0)
		return ctl_usage(t->ctl, "--watch must be more than 0");
	/* /tmp is often in memory, where a sync takes no time. */
	t->work_dir = temporary != NULL && temporary[0] != '\0' ? temporary : "/var/tmp";
	if (a->option[WORK_DIR] != NULL)
		t->work_dir = a->option[WORK_DIR]->data;
	return EXIT_DONE;
}

int
run_trial(Ctl *ctl, const Args *a)
{
	Trial t = { .ctl = ctl,
				.report = { .ctl = ctl, .args = a, .has_prose_fixes = true },
				.shows_progress = isatty(STDERR_FILENO) && !ctl->quiet,
				.commands.entry_size = sizeof(TrialCommand) };
	int code = parse_arguments(&t, a);

	t.source = (Source){ .address = &t.address, .conn = CONN_NONE };
	if (code == EXIT_DONE) {
		Status st = greet(&t);

		code = st == ST_OK ? try_with_scratch(&t, a) : ctl_fail_hint(ctl, (int) st, "");
	}
	source_close(&t.source);
	key_table_free(&t.commands);
	buf_free(&t.recording);
	buf_free(&t.report.findings.buf);
	buf_free(&t.address.user);
	buf_free(&t.address.password);
	return code;
}
