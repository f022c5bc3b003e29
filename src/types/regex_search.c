/*
 * regex_search.c - runs a compiled regular expression over a text (regex_program.h). Pure.
 *
 * All nodes have to give the same answer, so nothing here asks the locale. Upper and lower case are known for the
 * Latin, Greek, Cyrillic and Armenian letters of living languages.
 */
#include "common/escape.h"
#include "regex_program.h"

#define STEPS_PER_INSTRUCTION 4

/* The capitals from `first` to `last`. With a distance of 1, capitals and small letters alternate. */
static const struct {
	int32_t first, last, distance;
} capitals[] = {
	{ 'A', 'Z', 32 },      { 0xc0, 0xd6, 32 },   { 0xd8, 0xde, 32 },   { 0x100, 0x12e, 1 },
	{ 0x132, 0x136, 1 },   { 0x139, 0x147, 1 },  { 0x14a, 0x176, 1 },  { 0x178, 0x178, -121 },
	{ 0x179, 0x17d, 1 },   { 0x1a0, 0x1a4, 1 },  { 0x1af, 0x1af, 1 },  { 0x1cd, 0x1db, 1 },
	{ 0x1de, 0x1ee, 1 },   { 0x1f8, 0x21e, 1 },  { 0x386, 0x386, 38 }, { 0x388, 0x38a, 37 },
	{ 0x38c, 0x38c, 64 },  { 0x38e, 0x38f, 63 }, { 0x391, 0x3a1, 32 }, { 0x3a3, 0x3ab, 32 },
	{ 0x400, 0x40f, 80 },  { 0x410, 0x42f, 32 }, { 0x460, 0x480, 1 },  { 0x48a, 0x4be, 1 },
	{ 0x4c1, 0x4cd, 1 },   { 0x4d0, 0x52e, 1 },  { 0x531, 0x556, 48 }, { 0x1e00, 0x1e94, 1 },
	{ 0x1ea0, 0x1efe, 1 },
};
#define CAPITAL_SIGMA 0x3a3
#define FINAL_SIGMA 0x3c2
#define SMALL_SIGMA 0x3c3

/* A character and its other cases. */
typedef struct Cases {
	int32_t of[3];
} Cases;

static Cases
cases_of(int32_t c)
{
	if (c == CAPITAL_SIGMA || c == FINAL_SIGMA || c == SMALL_SIGMA)
		return (Cases){ { CAPITAL_SIGMA, FINAL_SIGMA, SMALL_SIGMA } };
	for (size_t i = 0; i < (c < 0x80 ? 1 : sizeof capitals / sizeof *capitals); i++) {
		int32_t first = capitals[i].first, last = capitals[i].last, distance = capitals[i].distance;

		if (c >= first && c <= last && (distance != 1 || (c - first) % 2 == 0))
			return (Cases){ { c, c, c + distance } };
		if (c - distance >= first && c - distance <= last)
			return (Cases){ { c, c, c - distance } };
	}
	return (Cases){ { c, c, c } };
}

static bool
is_space(int32_t c)
{
	return c == ' ' || (c >= '\t' && c <= '\r') || c == 0x85 || c == 0xa0 || c == 0x1680 ||
		   (c >= 0x2000 && c <= 0x200a) || c == 0x2028 || c == 0x2029 || c == 0x202f || c == 0x205f ||
		   c == 0x3000;
}

static bool
is_digit(int32_t c)
{
	return c >= '0' && c <= '9';
}

/* Beyond ASCII, all characters count as letters but those in the blocks of punctuation and symbols. */
static bool
is_word(int32_t c)
{
	static const int32_t symbols[][2] = { { 0x80, 0xbf },     { 0xd7, 0xd7 },     { 0xf7, 0xf7 },
										  { 0x2000, 0x2bff }, { 0x3000, 0x3004 }, { 0x3008, 0x3020 },
										  { 0xff00, 0xff0f }, { 0xff1a, 0xff20 }, { 0x1f000, 0x1faff } };

	if (c < 0x80)
		return is_digit(c) || c == '_' || ((c | ' ') >= 'a' && (c | ' ') <= 'z');
	for (size_t i = 0; i < sizeof symbols / sizeof *symbols; i++)
		if (c >= symbols[i][0] && c <= symbols[i][1])
			return false;
	return true;
}

int32_t
regex_take_character(Slice *text)
{
	size_t n;
	int32_t c;

	if (text->len == 0)
		return REGEX_NO_CHARACTER;
	c = text->data[0];
	n = c < 0x80 ? 1 : utf8_length(text->data, text->len);
	if (n > 1)
		c &= 0x7f >> n;
	for (size_t i = 1; i < n; i++)
		c = c << 6 | (text->data[i] & 0x3f);
	*text = slice_after(*text, n > 0 ? n : 1);
	return c;
}

static bool
item_contains(const RegexInstruction *item, int32_t c)
{
	if (item->op == REGEX_RANGE)
		return c >= item->a && c <= item->b;
	return (item->a == 'd' ? is_digit(c) : item->a == 's' ? is_space(c) : is_word(c)) != item->is_negated;
}

static bool
set_contains(const RegexInstruction *set, int32_t c, const Cases *cases)
{
	bool found = false;

	for (const RegexInstruction *item = set + 1; item <= set + set->a && !found; item++)
		found = set->ignores_case ? item_contains(item, cases->of[0]) || item_contains(item, cases->of[1]) ||
										item_contains(item, cases->of[2])
								  : item_contains(item, c);
	return found != set->is_negated;
}

static bool
holds_between(const RegexInstruction *in, int32_t before, int32_t after)
{
	int32_t beyond = in->op == REGEX_START ? before : after;

	if (in->op == REGEX_BOUNDARY)
		return (is_word(before) != is_word(after)) != in->is_negated;
	return beyond == REGEX_NO_CHARACTER || (in->a != 0 && beyond == '\n');
}

/* The state of a search between two characters. */
typedef struct Threads {
	Regex *regex;
	/* The numbers of instructions in Regex.pending, which still have to run, and of sets in Regex.waiting. */
	int32_t pending, waiting;
	uint64_t instructions;
} Threads;

static void
reach(Threads *t, int32_t at)
{
	if (t->regex->reached_in[at] == t->regex->round)
		return;
	t->regex->reached_in[at] = t->regex->round;
	t->regex->pending[t->pending++] = at;
}

/* Runs the pending instructions until each thread waits for a character. Returns true if one reaches the end. */
static bool
run_pending(Threads *t, int32_t before, int32_t after)
{
	Regex *r = t->regex;

	for (t->waiting = 0; t->pending > 0; t->instructions++) {
		int32_t at = r->pending[--t->pending];
		const RegexInstruction *in = r->program + at;

		if (at == r->n)
			return true;
		if (in->op == REGEX_SET)
			r->waiting[t->waiting++] = at;
		else if (in->op == REGEX_FORK || (in->op != REGEX_JUMP && holds_between(in, before, after)))
			reach(t, at + 1);
		if (in->op == REGEX_FORK || in->op == REGEX_JUMP)
			reach(t, at + in->a);
	}
	return false;
}

static void
consume(Threads *t, int32_t c)
{
	Cases cases = cases_of(c);

	for (int32_t i = 0; i < t->waiting; i++) {
		const RegexInstruction *set = t->regex->program + t->regex->waiting[i];

		t->instructions += (uint64_t) set->a;
		if (set_contains(set, c, &cases))
			reach(t, t->regex->waiting[i] + 1 + set->a);
	}
}

Status
regex_search(Regex *regex, Slice text, JsonBudget *budget, bool *found)
{
	Threads t = { .regex = regex };

	regex->round++;
	for (int32_t before = REGEX_NO_CHARACTER;;) {
		int32_t c = regex_take_character(&text);

		/* A match may begin at any character. */
		reach(&t, 0);
		*found = run_pending(&t, before, c);
		KV_TRY(json_spend(budget, t.instructions * STEPS_PER_INSTRUCTION));
		if (*found || c == REGEX_NO_CHARACTER)
			return ST_OK;
		t.instructions = 0;
		regex->round++;
		consume(&t, c);
		before = c;
	}
}
