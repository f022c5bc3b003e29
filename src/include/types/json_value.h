/*
 * json_value.h - JSON values in their normal form, which are read without a tree. Pure.
 *
 * The *normal form* is the compact text that JSON.GET prints. It has no blanks, one spelling for each string and
 * number, and no name twice in an object. A value inside a document is a Slice of the document's text, so finding it
 * allocates nothing. Stored text may be damaged: no function reads outside of its Slice, or fails to end.
 */
#ifndef TYPES_JSON_VALUE_H
#define TYPES_JSON_VALUE_H

#include "common/json.h"

/* A document has at most this many arrays and objects inside each other. */
#define JSON_DEPTH_MAX 128

/* ---- json_budget.c: the limits of one command */

/*
 * Paths multiply work: `$..*..*..*` visits a value once for each triple of its ancestors. So all loops count *steps*,
 * each of which costs about as much as reading a byte. A budget of all zeros has no limits.
 */
typedef struct JsonBudget {
	/* The steps so far, and the most that are allowed, or 0. */
	uint64_t steps, steps_max;
	/* The bytes that the command has allocated for matches and for new text. */
	size_t memory;
	/* Is called now and then with the steps since its last call. It may stop the command. It may be NULL. */
	Status (*check)(const struct JsonBudget *b, uint64_t steps);
	void *arg;
	uint64_t checked_steps;
} JsonBudget;

#define JSON_STEPS_PER_CHECK ((uint64_t) 1 << 18)
/* Visiting a value costs this many steps besides its bytes. */
#define JSON_STEPS_PER_VALUE 8

/* Returns the steps that are allowed for documents and arguments with this many bytes. */
uint64_t json_steps_for(size_t bytes);
/* Returns BATCH_TOO_LARGE if the steps are used up, or else the result of b->check(). */
KV_CHECK Status json_budget_check(JsonBudget *b);
/* Does what buf_reserve() does, and counts the growth before it allocates. */
KV_CHECK Status json_reserve(JsonBudget *b, Buf *buf, size_t more);
/* Appends `s`, and counts its steps and its memory. */
KV_CHECK Status json_append(JsonBudget *b, Buf *buf, Slice s);
/* Frees a buffer that has grown only through the two functions above. */
void json_release(JsonBudget *b, Buf *buf);

static inline KV_CHECK Status
json_spend(JsonBudget *b, uint64_t steps)
{
	b->steps += steps;
	return b->steps - b->checked_steps < JSON_STEPS_PER_CHECK ? ST_OK : json_budget_check(b);
}

/* ---- json_normal.c */

/*
 * Checks that `text` is one JSON value, and appends its normal form. A repeated name keeps its first place and its last
 * value. Returns BAD_REQUEST, with the reason and the place, for invalid JSON or UTF-8, for a number that is too large
 * for a double, and beyond JSON_DEPTH_MAX. `budget` may be NULL. The normal form can be longer: 1e9 is 1000000000.0.
 */
KV_CHECK Status json_normalize(Slice text, JsonBudget *budget, Buf *out);
/* Appends the normal form of the string with these contents. REQUIRES UTF-8. */
KV_CHECK Status json_put_string(Buf *out, Slice contents);

/* ---- json_value.c */

typedef enum JsonKind {
	JSON_NULL,
	JSON_BOOLEAN,
	JSON_INTEGER,
	JSON_DOUBLE,
	JSON_STRING,
	JSON_ARRAY,
	JSON_OBJECT
} JsonKind;

JsonKind json_kind(Slice value);
/* Returns the word of JSON.TYPE, such as "integer". A double is a "number". */
const char *json_kind_name(JsonKind kind);
/* Returns the value with which `text` begins. It has at least one byte, unless `text` is empty. */
Slice json_first_value(Slice text);
/* Returns how many arrays and objects lie inside each other. */
size_t json_depth(Slice value);

/* Goes through the elements of an array, or the members of an object. Any other value has no children. */
typedef struct JsonChildren {
	/* The child that was found last. `name` has its quotes. In an array it is empty, and begins at `value`. */
	Slice name, value;
	Slice rest;
	bool has_names;
} JsonChildren;

JsonChildren json_children(Slice value);
bool json_next_child(JsonChildren *c);
size_t json_count(Slice value);
/* Sets *out to the contents of a string, which point into `value` or into `memory`. Returns CORRUPT for damage. */
KV_CHECK Status json_contents(Slice value, Buf *memory, Slice *out);
/* Returns the length of a string's contents in bytes. */
size_t json_string_length(Slice value);
/* Compares two values. The order of members does not matter, but the kind of a number does: 1 is not 1.0. */
KV_CHECK Status json_equal(Slice a, Slice b, JsonBudget *budget, bool *equal);
/* Returns CORRUPT with a text that says that a document is damaged. */
KV_CHECK Status json_damaged(void);

/* ---- json_layout.c */

/* The options of JSON.GET. Each is any text, and may be empty. */
typedef struct JsonLayout {
	Slice indent, newline, space;
} JsonLayout;

/* Appends a value with `newline` before each child, `indent` for each of its levels, and `space` after each colon. */
KV_CHECK Status json_lay_out(Slice value, const JsonLayout *layout, JsonBudget *budget, Buf *out);

/* ---- json_number.c. A number is an integer from -2^63 to 2^64 - 1, or else a finite double. */

static inline bool
json_is_number(JsonKind kind)
{
	return kind == JSON_INTEGER || kind == JSON_DOUBLE;
}

/* Appends the normal form of a number that json_take_number() has read. Returns BAD_REQUEST if it is too large. */
KV_CHECK Status json_put_number(Buf *out, Slice written);
/* Returns the nearest double to a number in normal form. */
double json_double(Slice number);
/* Compares two numbers in normal form. Two integers are compared exactly. */
int json_number_cmp(Slice a, Slice b);
/*
 * Appends the sum or the product of two numbers in normal form. It is an integer if both are. Returns BAD_REQUEST if
 * that does not fit into 64 bits with a sign, or if a double is infinite.
 */
KV_CHECK Status json_calculate(Slice a, bool multiplies, Slice b, Buf *out);

#endif
