/*
 * values.c - checks the values of directives as Redis does, and converts them (directive.h).
 *
 * A *directive* is a line of redis.conf, and its row in directive_table.c names one of these parsers. Values have to
 * mean what they do in Redis, where "1k" is 1000 and "1kb" is 1024. A parser gives both the value for kvd and the text
 * that CONFIG GET shows.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "common/integer.h"
#include "common/redis_advice.h"
#include "common/redis_events.h"
#include "directive.h"

/* This is kvd's default script_timeout. No directive lowers it, because Redis does not end a script at its limit. */
#define SCRIPT_MS_LEAST 5000
#define OUTPUT_CLASSES 3
/* Each class of client-output-buffer-limit has this many words: its name, two sizes and a time. */
#define OUTPUT_WORDS 4

Status
parse_choice(const Directive *d, Value *v)
{
	v->number = index_of_word(d->choices, v->text);
	if (v->number < 0)
		return status_fail(ST_USAGE, "the value has to be one of: %s", d->choices);
	v->shown = lower_case(v->text);
	return ST_OK;
}

Status
parse_number(const Directive *d, Value *v)
{
	if (integer_parse(slice_str(v->text), &v->number) && v->number >= d->least &&
		(d->most == 0 || v->number <= d->most))
		return ST_OK;
	return status_fail(ST_USAGE, "the value has to be a whole number from %" PRId64 " %s", d->least,
					   d->most != 0 ? text_of("to %" PRId64, d->most) : "on");
}

Status
parse_size(const Directive *d, Value *v)
{
	static const uint64_t factors[] = { 1, 1000, 1 << 10, 1000000, 1 << 20, 1000000000, 1 << 30 };
	size_t digits = strspn(v->text, "0123456789");
	int unit = v->text[digits] == '\0' ? 0 : index_of_word("b k kb m mb g gb", v->text + digits);
	uint64_t n = 0;

	(void) d;
	if (unit < 0 || (digits > 0 && !integer_parse_u64(slice_of(v->text, digits), &n)) ||
		n > INT64_MAX / factors[unit])
		return status_fail(ST_USAGE,
						   "the value has to be a whole number, which k, kb, m, mb, g or gb may follow");
	v->number = (int64_t) (n * factors[unit]);
	v->shown = text_of("%" PRId64, v->number);
	return ST_OK;
}

/* Accepts a number, which may be negative, a size or a percentage. */
Status
parse_amount(const Directive *d, Value *v)
{
	bool is_negative = v->text[0] == '-', is_share = strchr(v->text, '%') != NULL;
	const char *digits = v->text + is_negative;

	v->text = text_of("%.*s", (int) strcspn(digits, "%"), digits);
	KV_TRY(parse_size(d, v));
	v->number = is_negative ? -v->number : v->number;
	v->shown = text_of("%" PRId64 "%s", v->number, is_share ? "%" : "");
	return ST_OK;
}

Status
parse_mode(const Directive *d, Value *v)
{
	(void) d;
	v->number = strtol(v->text, NULL, 8);
	if (v->text[strspn(v->text, "01234567")] != '\0' || v->number > 0777)
		return status_fail(ST_USAGE, "the value has to be an octal mode such as 770");
	return ST_OK;
}

Status
parse_file_name(const Directive *d, Value *v)
{
	(void) d;
	return strpbrk(v->text, "/\\\n") == NULL
			   ? ST_OK
			   : status_fail(ST_USAGE, "the value has to be a name without a path");
}

/*
 * Parses the directive `save`. As in Redis, several save lines add up until an empty one comes, and CONFIG SET replaces
 * them all.
 */
Status
parse_save(const Directive *d, Value *v)
{
	bool adds = options.save.origin != NULL && v->origin != NULL && strcmp(v->origin, BY_CONFIG_SET) != 0;
	Words w = { 0 };

	(void) d;
	KV_TRY(conf_split(v->text, &w));
	if (w.n == 0 || (w.n == 1 && w.word[0][0] == '\0')) {
		v->text = v->shown = "";
		return ST_OK;
	}
	if (w.n % 2 != 0 || v->text[strspn(v->text, "0123456789 ")] != '\0')
		return status_fail(ST_USAGE, "the value has to be pairs of seconds and changes, or \"\"");
	v->text = adds ? options.save.text : "";
	for (int i = 0; i < w.n; i++)
		v->text = text_of("%s%s%s", v->text, v->text[0] != '\0' ? " " : "", w.word[i]);
	v->shown = v->text;
	return ST_OK;
}

Status
parse_events(const Directive *d, Value *v)
{
	char *words = room_of(REDIS_EVENTS_TEXT);

	(void) d;
	if (v->text[strspn(v->text, REDIS_EVENT_LETTERS)] != '\0')
		return status_fail(ST_USAGE, "the value may have only the letters %s", REDIS_EVENT_LETTERS);
	if (strpbrk(v->text, REDIS_EVENTS_UNSENT) != NULL)
		return status_fail(ST_USAGE,
						   "kvd sends no events keymiss, overwritten and type_changed. Make sure that "
						   "no program waits for them, and remove the letters m, o and c");
	redis_events_words(v->text, words);
	v->text = words;
	return ST_OK;
}

Status
parse_tls_versions(const Directive *d, Value *v)
{
	bool has_older = v->text[0] == '\0' || index_of_word(v->text, "TLSv1.2") >= 0;

	(void) d;
	if (!has_older && index_of_word(v->text, "TLSv1.3") < 0)
		return status_fail(ST_USAGE, "kvd needs TLSv1.2 or TLSv1.3");
	v->text = has_older ? "1.2" : "1.3";
	return ST_OK;
}

Status
parse_log_level(const Directive *d, Value *v)
{
	static const char *const levels[] = { "debug", "info", "log", "warning", "error" };

	KV_TRY(parse_choice(d, v));
	v->text = levels[v->number];
	return ST_OK;
}

Status
parse_policy(const Directive *d, Value *v)
{
	KV_TRY(parse_choice(d, v));
	v->number = strncasecmp(v->text, "allkeys-", strlen("allkeys-")) == 0;
	return ST_OK;
}

/* Parses the log format. Every format but json becomes text, because Valkey's other formats are text for people. */
Status
parse_log_format(const Directive *d, Value *v)
{
	(void) d;
	v->text = strcasecmp(v->text, "json") == 0 ? "json" : "text";
	return ST_OK;
}

/*
 * Parses the directive `databases`. CONFIG GET shows at most DATABASES, because a tool that reads this number then
 * selects each database.
 */
Status
parse_databases(const Directive *d, Value *v)
{
	KV_TRY(parse_number(d, v));
	v->shown = text_of("%d", (int) min_u64((uint64_t) v->number, DATABASES));
	return ST_OK;
}

/* Parses the time limit for scripts. A time of zero or less means no limit. */
Status
parse_script_time(const Directive *d, Value *v)
{
	KV_TRY(parse_amount(d, v));
	v->number = v->number <= 0 ? INT64_MAX : (int64_t) max_u64((uint64_t) v->number, SCRIPT_MS_LEAST);
	return ST_OK;
}

/*
 * Parses client-output-buffer-limit. Each line sets some classes of clients, and CONFIG GET shows all. kvd has bounds
 * of its own, so nothing is refused.
 */
Status
parse_output_limits(const Directive *d, Value *v)
{
	Words all = { 0 }, given = { 0 };

	if (v->origin == NULL || conf_split(v->text, &given) != ST_OK)
		given.n = 0;
	KV_TRY(conf_split(v->origin == NULL ? v->text : options.output_limits.shown, &all));
	for (int i = 0; i + OUTPUT_WORDS <= given.n; i += OUTPUT_WORDS) {
		int class = strcasecmp(given.word[i], "replica") == 0
						? 1
						: index_of_word("normal slave pubsub", given.word[i]);

		for (int k = 1; k < OUTPUT_WORDS && class >= 0; k++) {
			Value size = { .text = given.word[i + k] };

			if (parse_size(d, &size) == ST_OK)
				all.word[OUTPUT_WORDS * class + k] = size.shown;
		}
	}
	v->shown = all.word[0];
	for (int i = 1; i < OUTPUT_CLASSES * OUTPUT_WORDS; i++)
		v->shown = text_of("%s %s", v->shown, all.word[i]);
	return ST_OK;
}

/* Changes the working directory at once, as Redis does, so that later relative paths start there. */
/* Only the name of its file tells which module a line loads. These are the names for JSON in Redis and in Valkey. */
Status
parse_module(const Directive *, Value *v)
{
	const char *path = text_of("%.*s", (int) strcspn(v->text, " "), v->text), *slash = strrchr(path, '/');

	if (index_of_word("rejson.so librejson.so redisjson.so libjson.so", slash != NULL ? slash + 1 : path) < 0)
		return status_fail(ST_USAGE, "not supported. " ADVICE_MODULES);
	return ST_OK;
}

Status
parse_dir(const Directive *d, Value *v)
{
	char here[PATH_BYTES];

	(void) d;
	if (v->origin != NULL && chdir(v->text) != 0)
		return status_fail_errno(ST_USAGE, "cannot enter \"%s\"", v->text);
	v->shown = getcwd(here, sizeof here) != NULL ? text_of("%s", here) : v->text;
	return ST_OK;
}

Status
parse_include(const Directive *d, Value *v)
{
	(void) d;
	return conf_include(v->text);
}
