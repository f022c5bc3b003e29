/*
 * directive.h - a row of the table of directives, for values.c and the files directive*.c.
 *
 * A *directive* is a line of redis.conf, which kvd-redis-server takes in place of Redis. Silently ignoring one could
 * break what it promises. So each has a row that says whether it is translated for kvd, not needed, ignored with a
 * warning, or refused. The start, CONFIG GET and CONFIG SET all use that table.
 */
#ifndef DIRECTIVE_H
#define DIRECTIVE_H

#include "launcher.h"

typedef enum Class {
	TRANSLATED,
	/* kvd does what the directive promises, whatever its value is. */
	NOT_NEEDED,
	/* The directive is ignored with a warning, because it changes no answer and no data. CONFIG SET refuses it. */
	NOT_APPLIED,
	REFUSED
} Class;

/* What CONFIG GET and CONFIG SET can do with a directive that is translated for kvd. */
typedef enum Reach {
	/* CONFIG GET shows the value, but only a restart changes it. */
	AT_START,
	/* CONFIG GET shows the value, and CONFIG SET changes it. */
	ANY_TIME,
	/* The server itself answers CONFIG for this directive, because it has the current value. */
	OF_SERVER,
	/* CONFIG does not know the directive, because it has no single value (include or user, for example). */
	UNSEEN
} Reach;

typedef struct Directive Directive;
struct Directive {
	/*
	 * The directives of this row, separated by spaces. Each entry is a name, or several names of one directive with |
	 * between them. The default for CONFIG GET may follow after =. CONFIG GET shows a directive without any default
	 * only once it has been set.
	 */
	const char *names;
	Class class;
	Reach reach;
	/* The directive takes several values, which are joined by spaces. */
	bool is_list;
	/* CONFIG GET shows an empty value for the directive. */
	bool is_secret;
	/* The default depends on other directives, so CONFIG SET of the present value is a choice, too. */
	bool default_varies;
	/* The directive is refused only if tls-port is set, because it does nothing otherwise. */
	bool is_of_tls;
	/* Checks v->text, and converts it into the fields of *v. If this is NULL, any text is valid. */
	Status (*parse)(const Directive *d, Value *v);
	/* The field of `options` that receives the value, or NULL if only CONFIG GET needs the value. */
	Value *value;
	/*
	 * For a directive of which every occurrence counts, such as user: the list that collects them, in place of `value`.
	 */
	const Line **lines;
	const char *initial;
	/* The words that the directive accepts as its value, separated by spaces. */
	const char *choices;
	/* The inclusive bounds of a numeric value. If `most` is 0, there is no upper bound. */
	int64_t least, most;
	/*
	 * `setting` names the setting of kvd that receives the value, at the start and after CONFIG SET. If `unit` is NULL,
	 * the setting gets the value's text. Otherwise it gets the number, lowered to at most `cap`, followed by `unit`.
	 */
	const char *setting, *unit;
	int64_t cap;
	/* A value that the operator has given to the setting, in kvd.conf or with kvctl, overrides the directive. */
	bool setting_is_shared;
	/* The values, with | between them, for which the directive causes neither a refusal nor a warning. */
	const char *harmless;
	const char *help;
};

/* The table of all directives. It ends with a row whose `names` is NULL. */
extern const Directive directives[];

/* ---- values.c */
KV_CHECK Status parse_choice(const Directive *d, Value *v);
KV_CHECK Status parse_number(const Directive *d, Value *v);
KV_CHECK Status parse_size(const Directive *d, Value *v);
KV_CHECK Status parse_amount(const Directive *d, Value *v);
KV_CHECK Status parse_mode(const Directive *d, Value *v);
KV_CHECK Status parse_file_name(const Directive *d, Value *v);
KV_CHECK Status parse_save(const Directive *d, Value *v);
KV_CHECK Status parse_events(const Directive *d, Value *v);
KV_CHECK Status parse_tls_versions(const Directive *d, Value *v);
KV_CHECK Status parse_log_level(const Directive *d, Value *v);
KV_CHECK Status parse_log_format(const Directive *d, Value *v);
KV_CHECK Status parse_policy(const Directive *d, Value *v);
KV_CHECK Status parse_databases(const Directive *d, Value *v);
KV_CHECK Status parse_script_time(const Directive *d, Value *v);
KV_CHECK Status parse_output_limits(const Directive *d, Value *v);
KV_CHECK Status parse_module(const Directive *d, Value *v);
KV_CHECK Status parse_dir(const Directive *d, Value *v);
KV_CHECK Status parse_include(const Directive *d, Value *v);

#endif
