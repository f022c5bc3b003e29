/*
 * config_write.c - the sample file and the text of kvd.auto.conf, both from the table of settings.
 *
 * Pure.
 */
#include <string.h>

#include "common/escape.h"
#include "config_internal.h"

void
config_write_allowed(FILE *out, int i)
{
	const Setting *s = &config_table[i];
	char min[CONFIG_TEXT_MAX], max[CONFIG_TEXT_MAX];

	switch (s->type) {
	case CONFIG_BOOL:
		fprintf(out, "on or off.");
		return;
	case CONFIG_ENUM:
		fprintf(out, "One of %s.", s->choices);
		return;
	case CONFIG_SET:
		fprintf(out, "Any of %s.", s->choices);
		return;
	case CONFIG_STRING:
	case CONFIG_TEXT:
		fprintf(out, "At most %lld bytes.", (long long) s->max);
		return;
	case CONFIG_INT:
	case CONFIG_SIZE:
	case CONFIG_SIZE_POW2:
	case CONFIG_TIME_MS:
		config_number_format(s, s->min, min);
		config_number_format(s, s->max, max);
		if (s->choices[0] != '\0')
			fprintf(out, "%s, or ", s->choices);
		fprintf(out, s->type == CONFIG_SIZE_POW2 ? "%s to %s, a power of two." : "%s to %s.", min, max);
	}
}

void
config_write_sample(FILE *out)
{
	fprintf(out, "# kvd.conf - settings of this server. Write one a line: name = value  # comment\n"
		"#\n"
		"# The lines below show the defaults; remove the # before a name to change its value.\n"
		"# A setting can also be given elsewhere; the last of these places wins: this file,\n"
		"# kvd.auto.conf (written by the server), environment KVD_<NAME>, what kvctl config set --all\n"
		"# has stored for the cluster, command line -c name=value.\n"
		"# Units: B kB MB GB TB for sizes; us ms s min h d for times. \"kvd -D DIR --config\" shows all values.\n"
		"# After a change run: kvctl reload -D DIR. Settings marked (restart) take effect at the next start.\n");
	for (int i = 0; i < config_table_count; i++) {
		const Setting *s = &config_table[i];
		const char *quote = config_is_text(s) || s->type == CONFIG_SET ? "'" : "";
		Config defaults;
		char text[CONFIG_TEXT_MAX];

		config_value_default(s, &defaults);
		config_value_format(s, &defaults, text);
		fprintf(out, "\n# %s\n# ", s->help);
		config_write_allowed(out, i);
		fprintf(out, "%s\n", s->context == CONFIG_RESTART ? " (restart)" : "");
		fprintf(out, "#%s = %s%s%s\n", s->name, quote, text, quote);
	}
}

static Status
append_assignment(Buf *out, const char *name, const char *value)
{
	KV_TRY(buf_printf(out, "%s = '", name));
	for (const char *p = value; *p != '\0'; p++)
		KV_TRY(buf_append(out, *p == '\'' ? "''" : p, *p == '\'' ? 2 : 1));
	return buf_printf(out, "'\n");
}

Status
config_conf_text(Slice conf, const char *name, const char *value, Buf *out)
{
	KV_TRY(config_check(name, value));
	if (!utf8_valid(slice_str(value)))
		return status_fail(ST_BAD_SETTING, "the value of \"%s\" is not UTF-8, so kvd.conf cannot hold it", name);
	KV_TRY(buf_append_slice(out, conf));
	if (conf.len > 0 && conf.data[conf.len - 1] != '\n')
		KV_TRY(buf_append(out, "\n", 1));
	return append_assignment(out, name, value);
}

Status
config_text_find(Slice text, const char *name, char value[CONFIG_TEXT_MAX], bool *has)
{
	ConfigLine line = { .number = 0 };
	bool found;

	*has = false;
	for (;;) {
		KV_TRY(config_line_next(&text, &line, &found));
		if (!found)
			return ST_OK;
		if (strcmp(line.name, name) == 0) {
			memcpy(value, line.value, CONFIG_TEXT_MAX);
			*has = true;
		}
	}
}

Status
config_auto_text(Slice auto_conf, const char *name, const char *value, Buf *out)
{
	KV_TRY(buf_printf(out, "# Written by the server: edit kvd.conf instead. The settings in this file win over it.\n"));
	return config_change_text(auto_conf, "kvd.auto.conf", name, value, out);
}

Status
config_change_text(Slice text, const char *file, const char *name, const char *value, Buf *out)
{
	ConfigLine line = { .number = 0 };
	char size[CONFIG_TEXT_MAX];
	int i = config_find(name);
	Config parsed;
	bool found;

	if (i < 0 && (value != NULL || !config_is_retired(name)))
		return status_fail(ST_BAD_SETTING, "unknown setting \"%s\"%s", name, config_advice(slice_str(name)));
	if (value != NULL)
		KV_TRY(config_assign(name, value, &parsed));
	/* A size is stored in one form, whatever unit it was given in. */
	if (value != NULL && (config_table[i].type == CONFIG_SIZE || config_table[i].type == CONFIG_SIZE_POW2)) {
		config_value_format(&config_table[i], &parsed, size);
		value = size;
	}
	for (;;) {
		Status s = config_line_next(&text, &line, &found);

		if (s != ST_OK)
			return status_prefix(s, "%s:%d", file, line.number);
		if (!found)
			break;
		if (strcmp(line.name, name) != 0)
			KV_TRY(append_assignment(out, line.name, line.value));
	}
	return value != NULL ? append_assignment(out, name, value) : ST_OK;
}
