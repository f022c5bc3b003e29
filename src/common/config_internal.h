/*
 * config_internal.h - the table of settings and the conversion of values, shared by the config_*.c files.
 */
#ifndef COMMON_CONFIG_INTERNAL_H
#define COMMON_CONFIG_INTERNAL_H

#include "common/config.h"

typedef struct Setting {
	const char *name;
	const char *help;
	const char *choices;  /* ENUM: "a,b,c" */
	const char *def_text; /* STRING and ENUM */
	int64_t def_number;   /* the others */
	int64_t min, max;
	size_t offset;        /* of the field in Config */
	ConfigType type;
	ConfigContext context;
	ConfigScope scope;
} Setting;

static inline bool
config_is_text(const Setting *s)
{
	return s->type == CONFIG_STRING || s->type == CONFIG_TEXT;
}

extern const Setting config_table[];
extern const int config_table_count;

/*
 * Read `text` as a value of the setting into its field of *c. BAD_SETTING says what is allowed; the field
 * then keeps its value.
 */
KV_CHECK Status config_value_parse(const Setting *s, const char *text, Config *c);
/* The value in *c as text that config_value_parse() reads back. */
void config_value_format(const Setting *s, const Config *c, char out[CONFIG_TEXT_MAX]);
/* A number of the setting's base unit, in its largest unit that leaves no remainder ("64MB"). */
void config_number_format(const Setting *s, int64_t v, char out[CONFIG_TEXT_MAX]);
void config_value_copy(const Setting *s, Config *to, const Config *from);
bool config_value_equal(const Setting *s, const Config *a, const Config *b);
void config_value_default(const Setting *s, Config *c);

/* One `name = value` of a file. */
typedef struct ConfigLine {
	int number; /* from 1 */
	char name[64];
	char value[CONFIG_TEXT_MAX];
	bool glued; /* a # stood directly behind the value, and was taken for a comment */
} ConfigLine;

/*
 * Take the next assignment from *rest; *found = false at the end. line->number starts at 0 and goes on
 * counting. BAD_SETTING: a line that is none, its number in line->number.
 */
KV_CHECK Status config_line_next(Slice *rest, ConfigLine *line, bool *found);
/* Bytes of the blank that s begins or ends with; 0 if there is none. */
size_t config_blank_length(Slice s, bool at_end);

/* Appends the assignments of `text`, with name = value, or without name if value is NULL. Errors name `file`. */
KV_CHECK Status config_change_text(Slice text, const char *file, const char *name, const char *value, Buf *out);

/* What to append to the refusal of a name, or of a line that begins with it; "" if there is no advice. */
const char *config_advice(Slice name);

#endif
