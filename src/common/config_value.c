/*
 * config_value.c - the table of settings; values from text and back.
 *
 * Pure. Sizes are read by size.c, and times by duration.c. Which of them need a unit, config_units.h says.
 */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/audit_prefixes.h"
#include "common/config_units.h"
#include "common/duration.h"
#include "common/kv_assert.h"
#include "common/size.h"
#include "config_internal.h"

#define NUMBER_DEF_BOOL(d) d
#define NUMBER_DEF_INT(d) d
#define NUMBER_DEF_SIZE(d) d
#define NUMBER_DEF_SIZE_POW2(d) d
#define NUMBER_DEF_TIME_MS(d) d
#define NUMBER_DEF_STRING(d) 0
#define NUMBER_DEF_TEXT(d) 0
#define NUMBER_DEF_ENUM(d) 0
#define NUMBER_DEF_SET(d) 0
#define TEXT_DEF_BOOL(d) NULL
#define TEXT_DEF_INT(d) NULL
#define TEXT_DEF_SIZE(d) NULL
#define TEXT_DEF_SIZE_POW2(d) NULL
#define TEXT_DEF_TIME_MS(d) NULL
#define TEXT_DEF_STRING(d) d
#define TEXT_DEF_TEXT(d) d
#define TEXT_DEF_ENUM(d) d
#define TEXT_DEF_SET(d) d

#define SETTING(t, n, def, lo, hi, ch, ctx, sc, h) \
	{ .name = #n, .help = h, .choices = ch, .def_text = TEXT_DEF_##t(def), .def_number = NUMBER_DEF_##t(def), \
		.min = lo, .max = hi, .offset = offsetof(Config, n), .type = CONFIG_##t, .context = CONFIG_##ctx, \
		.scope = CONFIG_##sc },

const Setting config_table[] = { CONFIG_LIST(SETTING) };
const int config_table_count = (int) (sizeof config_table / sizeof config_table[0]);

typedef struct Unit {
	const char *name;
	int64_t factor;
} Unit;

/* Smallest first. Values are printed in these units. */
static const Unit size_units[] = { { "B", 1 }, { "kB", 1024 }, { "MB", 1024 * 1024 }, { "GB", 1024 * 1024 * 1024 },
	{ "TB", INT64_C(1024) * 1024 * 1024 * 1024 }, { NULL, 0 } };
static const Unit time_units[] = { { "ms", 1 }, { "s", 1000 }, { "min", 60 * 1000 }, { "h", 3600 * 1000 },
	{ "d", 24 * 3600 * 1000 }, { NULL, 0 } };

static bool
is_size(const Setting *s)
{
	return s->type == CONFIG_SIZE || s->type == CONFIG_SIZE_POW2;
}

static const Unit *
units_of(const Setting *s)
{
	return is_size(s) ? size_units : s->type == CONFIG_TIME_MS ? time_units : NULL;
}

static int64_t *
number_of(const Setting *s, Config *c)
{
	return (int64_t *) (void *) ((char *) c + s->offset);
}

static char *
text_of(const Setting *s, Config *c)
{
	return (char *) c + s->offset;
}

void
config_number_format(const Setting *s, int64_t v, char out[CONFIG_TEXT_MAX])
{
	const Unit *best = units_of(s);

	if (s->type == CONFIG_TIME_MS && v == CONFIG_WORD && s->choices[0] != '\0') {
		snprintf(out, CONFIG_TEXT_MAX, "%s", s->choices);
		return;
	}
	if (best == NULL || v == 0) {
		snprintf(out, CONFIG_TEXT_MAX, "%lld", (long long) v);
		return;
	}
	for (const Unit *u = best; u->name != NULL; u++)
		if (v % u->factor == 0)
			best = u;
	snprintf(out, CONFIG_TEXT_MAX, "%lld%s", (long long) (v / best->factor), best->name);
}

static Status
fail_syntax(const Setting *s, const char *text)
{
	const char *expected = is_size(s) ? "a size such as 64MB (units " SIZE_UNITS ")"
		: s->type == CONFIG_TIME_MS             ? "a time such as 250ms (units " DURATION_UNITS ")"
		: s->type == CONFIG_BOOL                ? "on or off"
		                                        : "a whole number";

	return status_fail(ST_BAD_SETTING, "\"%s\" is not a valid value for \"%s\": expected %s%s%s", text, s->name,
	                   expected, s->choices[0] != '\0' ? " or " : "", s->choices);
}

static Status
fail_range(const Setting *s, const char *text)
{
	char min[CONFIG_TEXT_MAX], max[CONFIG_TEXT_MAX];

	config_number_format(s, s->min, min);
	config_number_format(s, s->max, max);
	return status_fail(ST_BAD_SETTING, "%s is out of range for \"%s\": allowed are %s to %s", text, s->name, min, max);
}

/* A whole number is a size without a unit. */
static Status
parse_number(const Setting *s, const char *text, int64_t *out)
{
	bool negative = *text == '-';
	const char *number = text + negative;
	uint64_t magnitude = 0;
	Status st = size_parse(slice_str(number), &magnitude);
	int64_t v = negative ? -(int64_t) magnitude : (int64_t) magnitude;

	if (st == ST_USAGE || (!is_size(s) && number[strspn(number, "0123456789")] != '\0'))
		return fail_syntax(s, text);
	if (st != ST_OK || v < s->min || v > s->max)
		return fail_range(s, text);
	if (s->type == CONFIG_SIZE_POW2 && (v & (v - 1)) != 0)
		return status_fail(ST_BAD_SETTING,
			"%s is not a valid value for \"%s\": it must be a power of two, such as 16MB", text,
			s->name);
	*out = v;
	return ST_OK;
}

static Status
parse_time(const Setting *s, const char *text, int64_t *out)
{
	bool negative = *text == '-';
	uint64_t ms = 0;
	Status st = duration_parse(slice_str(text + negative), DURATION_WHOLE_MS, &ms);
	int64_t v = negative ? -(int64_t) ms : (int64_t) ms;

	if (st == ST_USAGE)
		return fail_syntax(s, text);
	if (st != ST_OK || v < s->min || v > s->max)
		return fail_range(s, text);
	*out = v;
	return ST_OK;
}

/* Words of settings are of any letter case. */
static bool
same_word(Slice word, const char *text, size_t len)
{
	return word.len == len && strncasecmp((const char *) word.data, text, len) == 0;
}

static Status
parse_bool(const Setting *s, const char *text, int64_t *out)
{
	static const char *const words[] = { "off", "on", "false", "true", "no", "yes", "0", "1" };

	for (int i = 0; i < (int) (sizeof words / sizeof words[0]); i++) {
		if (same_word(slice_str(words[i]), text, strlen(text))) {
			*out = i % 2;
			return ST_OK;
		}
	}
	return fail_syntax(s, text);
}

/* The i-th of "a,b,c" as a slice; data NULL past the end. */
static Slice
choice(const char *choices, int i)
{
	const char *end;

	for (; i > 0; i--) {
		choices = strchr(choices, ',');
		if (choices == NULL)
			return slice_of(NULL, 0);
		choices++;
	}
	end = strchr(choices, ',');
	return end != NULL ? slice_of(choices, (size_t) (end - choices)) : slice_str(choices);
}

static Status
parse_enum(const Setting *s, const char *text, int64_t *out)
{
	Slice word;

	for (int i = 0; (word = choice(s->choices, i)).data != NULL; i++) {
		if (same_word(word, text, strlen(text))) {
			*out = i;
			return ST_OK;
		}
	}
	return status_fail(ST_BAD_SETTING, "\"%s\" is not a valid value for \"%s\": expected one of %s", text, s->name,
		s->choices);
}

/* Words separated by commas, in any order. */
static Status
parse_set(const Setting *s, const char *text, int64_t *out)
{
	int64_t bits = 0;

	for (const char *p = text + strspn(text, " "); *p != '\0';) {
		size_t len = strcspn(p, ", ");
		const char *next = p + len + strspn(p + len, " ");
		Slice word;
		int i = 0;

		while ((word = choice(s->choices, i)).data != NULL && !same_word(word, p, len))
			i++;
		if (word.data == NULL || (*next != '\0' && *next != ','))
			return status_fail(ST_BAD_SETTING,
				"\"%s\" is not a valid value for \"%s\": expected any of %s, separated by commas", text, s->name,
				s->choices);
		bits |= INT64_C(1) << i;
		p = next + (*next == ',');
		p += strspn(p, " ");
	}
	*out = bits;
	return ST_OK;
}

static void
format_set(const Setting *s, int64_t bits, char out[CONFIG_TEXT_MAX])
{
	size_t n = 0;
	Slice word;

	out[0] = '\0';
	for (int i = 0; (word = choice(s->choices, i)).data != NULL; i++)
		if ((bits >> i & 1) != 0 && n < CONFIG_TEXT_MAX)
			n += (size_t) snprintf(out + n, CONFIG_TEXT_MAX - n, "%s%.*s", n > 0 ? "," : "", (int) word.len,
				(const char *) word.data);
}

static Status
parse_string(const Setting *s, const char *text, char *out)
{
	size_t len = strlen(text);

	if (len > (size_t) s->max)
		return status_fail(ST_BAD_SETTING, "the value of \"%s\" has %zu bytes: at most %lld are allowed", s->name, len,
			(long long) s->max);
	for (const char *p = text; *p != '\0'; p++)
		if ((unsigned char) *p < 0x20 || *p == 0x7f)
			return status_fail(ST_BAD_SETTING, "the value of \"%s\" has a control character in it", s->name);
	memcpy(out, text, len + 1);
	return ST_OK;
}

/* "64 MB" or "a, b" with a no-break space: a copy with plain ones. A text that does not fit is returned as it is. */
static const char *
with_plain_spaces(const char *text, char out[CONFIG_TEXT_MAX])
{
	size_t len = strlen(text), n = 0;

	if (len >= CONFIG_TEXT_MAX)
		return text;
	for (size_t i = 0; i < len; n++) {
		size_t blank = config_blank_length(slice_of(text + i, len - i), false);

		out[n] = blank > 1 ? ' ' : text[i];
		i += blank > 1 ? blank : 1;
	}
	out[n] = '\0';
	return out;
}

static Status
check_audit_keys(const char *text)
{
	AuditPrefixes prefixes = { 0 };
	Status st = audit_prefixes_parse(text, &prefixes);

	buf_free(&prefixes.bytes);
	return st == ST_OK ? ST_OK : status_prefix(ST_BAD_SETTING, "audit_keys");
}

/* Returns the unit that a bare number would have, or NULL if the text needs none or is wrong in another way. */
static const char *
missing_unit(const Setting *s, const char *text)
{
	uint64_t n;

	if (s->type == CONFIG_TIME_MS && duration_parse(slice_str(text), 0, &n) == ST_OK &&
		duration_parse(slice_str(text), DURATION_NEEDS_UNIT | DURATION_BARE_ZERO, &n) != ST_OK)
		return "ms";
	if (is_size(s) && size_parse(slice_str(text), &n) == ST_OK && size_parse_typed(slice_str(text), &n) != ST_OK)
		return "B";
	return NULL;
}

static Status
check_unit(const Setting *s, const char *text)
{
	const char *unit = missing_unit(s, text);

	if (unit == NULL)
		return ST_OK;
	return status_fail(ST_BAD_SETTING, "%s needs a unit for \"%s\": write %s%s or %s%s, for example", text, s->name,
		text, is_size(s) ? "MB" : "s", text, unit);
}

Status
config_check_unit(const char *name, const char *value)
{
	int i = config_find(name);

	return i >= 0 ? check_unit(&config_table[i], value) : ST_OK;
}

const char *
config_with_unit(const char *name, const char *value, char out[CONFIG_TEXT_MAX])
{
	int i = config_find(name);
	const char *unit = i >= 0 ? missing_unit(&config_table[i], value) : NULL;

	if (unit == NULL)
		return value;
	snprintf(out, CONFIG_TEXT_MAX, "%s%s", value, unit);
	return out;
}

Status
config_value_parse(const Setting *s, const char *text, Config *c)
{
	char plain[CONFIG_TEXT_MAX];

	if (!config_is_text(s))
		text = with_plain_spaces(text, plain);
	KV_TRY(check_unit(s, text));
	switch (s->type) {
	case CONFIG_BOOL:
		return parse_bool(s, text, number_of(s, c));
	case CONFIG_INT:
	case CONFIG_SIZE:
	case CONFIG_SIZE_POW2:
		return parse_number(s, text, number_of(s, c));
	case CONFIG_TIME_MS:
		if (s->choices[0] == '\0' || !same_word(slice_str(s->choices), text, strlen(text)))
			return parse_time(s, text, number_of(s, c));
		*number_of(s, c) = CONFIG_WORD;
		return ST_OK;
	case CONFIG_ENUM:
		return parse_enum(s, text, number_of(s, c));
	case CONFIG_SET:
		return parse_set(s, text, number_of(s, c));
	case CONFIG_STRING:
	case CONFIG_TEXT:
		if (s->offset == offsetof(Config, audit_keys))
			KV_TRY(check_audit_keys(text));
		return parse_string(s, text, text_of(s, c));
	}
	return status_fail(ST_INTERNAL, "setting \"%s\" has no type", s->name);
}

void
config_value_format(const Setting *s, const Config *c, char out[CONFIG_TEXT_MAX])
{
	Config *field_of = (Config *) (void *) c; /* only read */
	Slice word;

	switch (s->type) {
	case CONFIG_BOOL:
		snprintf(out, CONFIG_TEXT_MAX, "%s", *number_of(s, field_of) != 0 ? "on" : "off");
		return;
	case CONFIG_INT:
	case CONFIG_SIZE:
	case CONFIG_SIZE_POW2:
	case CONFIG_TIME_MS:
		config_number_format(s, *number_of(s, field_of), out);
		return;
	case CONFIG_ENUM:
		word = choice(s->choices, (int) *number_of(s, field_of));
		snprintf(out, CONFIG_TEXT_MAX, "%.*s", (int) word.len, (const char *) word.data);
		return;
	case CONFIG_SET:
		format_set(s, *number_of(s, field_of), out);
		return;
	case CONFIG_STRING:
	case CONFIG_TEXT:
		snprintf(out, CONFIG_TEXT_MAX, "%s", text_of(s, field_of));
		return;
	}
}

void
config_value_copy(const Setting *s, Config *to, const Config *from)
{
	size_t size = s->type == CONFIG_TEXT ? CONFIG_TEXT_MAX
		: s->type == CONFIG_STRING       ? sizeof to->node_name
		                                 : sizeof(int64_t);

	memcpy((char *) to + s->offset, (const char *) from + s->offset, size);
}

bool
config_value_equal(const Setting *s, const Config *a, const Config *b)
{
	const char *x = (const char *) a + s->offset, *y = (const char *) b + s->offset;

	return config_is_text(s) ? strcmp(x, y) == 0 : memcmp(x, y, sizeof(int64_t)) == 0;
}

void
config_value_default(const Setting *s, Config *c)
{
	if (s->def_text == NULL)
		*number_of(s, c) = s->def_number;
	else
		KV_ASSERT(config_value_parse(s, s->def_text, c) == ST_OK);
}
