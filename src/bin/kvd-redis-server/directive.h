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
	NOT_NEEDED,  /* kvd keeps its promise whatever the value is */
	NOT_APPLIED, /* version 0.4 started with it, so it only gets a warning. CONFIG SET refuses it */
	REFUSED
} Class;

/* What CONFIG does with a translated directive. */
typedef enum Reach {
	AT_START,  /* GET shows it */
	ANY_TIME,  /* SET changes it, too */
	OF_SERVER, /* the server knows it itself, and has the present value */
	UNSEEN     /* it has no one value */
} Reach;

typedef struct Directive Directive;
struct Directive {
	/*
	 * Separated by spaces. Each entry is a name, or several of one directive with | between them. Its default for
	 * CONFIG GET may follow after =. Without any default, CONFIG GET shows it only once it was given.
	 */
	const char *names;
	Class class;
	Reach reach;
	bool is_list;   /* it takes several values, which are joined by spaces */
	bool is_secret; /* CONFIG GET shows it as empty */
	bool is_of_tls; /* it is refused only together with a tls-port, since it does nothing without one */
	/* Checks v->text, and converts it. NULL: any text is right. */
	Status (*parse)(const Directive *d, Value *v);
	Value *value;       /* NULL: only CONFIG GET needs it */
	const Line **lines; /* instead: each line counts */
	const char *initial;
	const char *choices; /* separated by spaces */
	int64_t least, most; /* of a number; most 0: no bound */
	/* A setting that CONFIG SET can change, too. It gets the text; with a unit, the number up to `cap`. */
	const char *setting, *unit;
	int64_t cap;
	bool setting_is_shared; /* version 0.4 left it to the operator (directive_settings.c) */
	/* The values, with | between them, with which it is neither refused nor a warning. */
	const char *harmless;
	const char *help;
};

/* It ends with a row without names. */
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
KV_CHECK Status parse_facility(const Directive *d, Value *v);
KV_CHECK Status parse_policy(const Directive *d, Value *v);
KV_CHECK Status parse_databases(const Directive *d, Value *v);
KV_CHECK Status parse_script_time(const Directive *d, Value *v);
KV_CHECK Status parse_output_limits(const Directive *d, Value *v);
KV_CHECK Status parse_dir(const Directive *d, Value *v);
KV_CHECK Status parse_include(const Directive *d, Value *v);

#endif
