/*
 * resp_cmd_geosearch.c - the places in a circle or a box: GEOSEARCH, GEORADIUS and their like.
 *
 * Places are members of a sorted set, and those in one cell of a grid have consecutive scores (resp_geo.h). So a search
 * reads only the cells around its center, and keeps the places within the shape. The commands differ in their syntax,
 * so each is parsed into one Search. Results are collected in memory, where they can be sorted by distance.
 */
#include <math.h>
#include <stdlib.h>

#include "resp_geo_words.h"
#include "syntax/resp_word.h"

/* How a command names its shape and its destination. */
typedef struct Syntax {
	enum { CENTER_POINT, CENTER_MEMBER, CENTER_OPTION } center;
	bool stores;
} Syntax;

typedef struct Search {
	Syntax syntax;
	Collection *source;
	GeoShape shape;
	/* These say which options were given. BYBOX sets shape.is_box instead. */
	bool from_member, from_point, by_radius;
	bool with_distance, with_hash, with_point;
	/* The order by distance: 1 is ascending, -1 is descending, and 0 leaves the places as they were found. */
	int order;
	/* The most places to return, or 0 for all. */
	int64_t count;
	/* The search stops at the first `count` places, even if they are not the nearest. */
	bool any;
	const Slice *destination;
	bool store_distance;
	ARRAY_OF(struct Found) found;
} Search;

typedef struct Found {
	ZsetEntry entry;
	double meters;
	/* The position in which the place was found, which keeps the sort stable. */
	size_t serial;
} Found;

/* ---- arguments */

/* Set the center of the search to a member's position. If the key does not exist, any member is accepted. */
static Status
parse_member(Search *s, Slice member)
{
	double score = 0;
	Status st = s->source->exists ? zset_score(s->source, member, &score) : ST_OK;

	s->shape.center = geo_point(score);
	return st == ST_NOT_FOUND ? resp_mistake("could not decode requested zset member") : st;
}

static Status
parse_radius(const Slice *arg, GeoShape *shape)
{
	KV_TRY(resp_parse_score(arg[0], "need numeric radius", &shape->radius));
	return shape->radius < 0 ? resp_mistake("radius cannot be negative")
							 : resp_parse_unit(arg[1], &shape->unit);
}

static Status
parse_box(const Slice *arg, GeoShape *shape)
{
	KV_TRY(resp_parse_score(arg[0], "need numeric width", &shape->width));
	KV_TRY(resp_parse_score(arg[1], "need numeric height", &shape->height));
	if (shape->width < 0 || shape->height < 0)
		return resp_mistake("height or width cannot be negative");
	return resp_parse_unit(arg[2], &shape->unit);
}

/*
 * Parse an option of GEOSEARCH for the center or the size. n arguments follow arg[0], and *taken of them are consumed.
 */
static Status
parse_shape_option(Search *s, const Slice *arg, int n, int *taken)
{
	if (resp_is_word(arg[0], "frommember") && n >= 1 && !s->from_point) {
		s->from_member = true;
		*taken = 1;
		return parse_member(s, arg[1]);
	}
	if (resp_is_word(arg[0], "fromlonlat") && n >= 2 && !s->from_member) {
		s->from_point = true;
		*taken = 2;
		return resp_parse_point(arg + 1, &s->shape.center);
	}
	if (resp_is_word(arg[0], "byradius") && n >= 2 && !s->shape.is_box) {
		s->by_radius = true;
		*taken = 2;
		return parse_radius(arg + 1, &s->shape);
	}
	if (resp_is_word(arg[0], "bybox") && n >= 3 && !s->by_radius) {
		s->shape.is_box = true;
		*taken = 3;
		return parse_box(arg + 1, &s->shape);
	}
	return resp_syntax_error();
}

/* Parse an option that has no arguments. Returns false if the word is none. */
static bool
take_word(Search *s, Slice word)
{
	if (resp_is_word(word, "withdist"))
		s->with_distance = true;
	else if (resp_is_word(word, "withhash"))
		s->with_hash = true;
	else if (resp_is_word(word, "withcoord"))
		s->with_point = true;
	else if (resp_is_word(word, "any"))
		s->any = true;
	else if (resp_is_word(word, "asc"))
		s->order = 1;
	else if (resp_is_word(word, "desc"))
		s->order = -1;
	else if (resp_is_word(word, "storedist") && s->syntax.stores && s->syntax.center == CENTER_OPTION)
		s->store_distance = true;
	else
		return false;
	return true;
}

static bool
is_store_option(Slice word)
{
	return resp_is_word(word, "store") || resp_is_word(word, "storedist");
}

static Status
parse_option(Search *s, const Slice *arg, int n, int *taken)
{
	*taken = 0;
	if (take_word(s, arg[0]))
		return ST_OK;
	*taken = 1;
	if (resp_is_word(arg[0], "count") && n >= 1) {
		KV_TRY(resp_integer(arg[1], NULL, &s->count));
		return s->count > 0 ? ST_OK : resp_mistake("COUNT must be > 0");
	}
	if (s->syntax.center == CENTER_OPTION)
		return parse_shape_option(s, arg, n, taken);
	if (!s->syntax.stores || !is_store_option(arg[0]) || n < 1)
		return resp_syntax_error();
	s->destination = arg + 1;
	s->store_distance = resp_is_word(arg[0], "storedist");
	return ST_OK;
}

static Status
check_options(const Search *s, Slice command)
{
	bool by_options = s->syntax.center == CENTER_OPTION;

	if (s->destination != NULL && (s->with_distance || s->with_hash || s->with_point))
		return status_fail(ST_BAD_REQUEST,
						   "%s is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
						   by_options ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS");
	if (by_options && !s->from_member && !s->from_point)
		return status_fail(ST_BAD_REQUEST,
						   "exactly one of FROMMEMBER or FROMLONLAT can be specified for %.*s",
						   RESP_SHOWN(command));
	if (by_options && !s->by_radius && !s->shape.is_box)
		return status_fail(ST_BAD_REQUEST, "exactly one of BYRADIUS and BYBOX can be specified for %.*s",
						   RESP_SHOWN(command));
	return s->any && s->count == 0 ? resp_mistake("the ANY argument requires COUNT argument") : ST_OK;
}

/* The index of a command's first option. */
static int
first_option(Syntax syntax)
{
	if (syntax.center == CENTER_OPTION)
		return syntax.stores ? 3 : 2;
	return syntax.center == CENTER_POINT ? 6 : 5;
}

static Status
parse_search(Search *s, const RespRequest *r)
{
	if (s->syntax.center == CENTER_POINT) {
		KV_TRY(resp_parse_point(r->arg + 2, &s->shape.center));
		KV_TRY(parse_radius(r->arg + 4, &s->shape));
	} else if (s->syntax.center == CENTER_MEMBER && s->source->exists) {
		KV_TRY(parse_member(s, r->arg[2]));
		KV_TRY(parse_radius(r->arg + 3, &s->shape));
	}
	for (int i = first_option(s->syntax), taken; i < r->n; i += 1 + taken)
		KV_TRY(parse_option(s, r->arg + i, r->n - i - 1, &taken));
	if (s->count > 0 && s->order == 0 && !s->any)
		s->order = 1;
	return check_options(s, r->arg[0]);
}

/* ---- the search */

static Found *
found_points(const Search *s, size_t *n)
{
	*n = ARRAY_COUNT(s->found);
	return s->found.items;
}

/*
 * An ElementVisit that keeps a place if it is in the shape. It returns NOT_FOUND to end the walk once ANY has enough.
 */
static Status
keep_if_in_shape(void *search, const Element *e)
{
	Search *s = search;
	Found f = { .entry = { e->member, e->score }, .serial = s->found.buf.len / sizeof f };

	if (!geo_contains(&s->shape, geo_point(e->score), &f.meters))
		return ST_OK;
	KV_TRY(resp_result_add(&s->found.buf, &f, sizeof f));
	return s->any && f.serial + 1 == (uint64_t) s->count ? ST_NOT_FOUND : ST_OK;
}

static Status
search_range(Search *s, GeoRange range)
{
	uint64_t first, end;

	KV_TRY(zset_count_before(s->source, &(ZsetBound){ .by = ZSET_BY_SCORE, .at.score = range.min }, &first));
	KV_TRY(zset_count_before(s->source, &(ZsetBound){ .by = ZSET_BY_SCORE, .at.score = range.max }, &end));
	return zset_walk(s->source, first, end > first ? end - first : 0, false, keep_if_in_shape, s);
}

static int
in_order(const Found *a, const Found *b, int order)
{
	int by_distance = (a->meters > b->meters) - (a->meters < b->meters);

	return by_distance != 0 ? by_distance * order : (a->serial > b->serial) - (a->serial < b->serial);
}

static int
nearest_first(const void *a, const void *b)
{
	return in_order(a, b, 1);
}

static int
farthest_first(const void *a, const void *b)
{
	return in_order(a, b, -1);
}

static Status
find_points(Search *s)
{
	GeoRange ranges[GEO_RANGES_MAX];
	int cells = s->source->exists ? geo_ranges(&s->shape, ranges) : 0;
	Status st = ST_OK;
	Found *found;
	size_t n;

	for (int i = 0; st == ST_OK && i < cells; i++)
		st = search_range(s, ranges[i]);
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	found = found_points(s, &n);
	if (s->order != 0 && n > 1)
		qsort(found, n, sizeof *found, s->order > 0 ? nearest_first : farthest_first);
	if (s->count > 0 && (uint64_t) s->count < n)
		s->found.buf.len = (size_t) s->count * sizeof *found;
	return ST_OK;
}

/* ---- the result */

static Status
answer_point(RespClient *k, const Search *s, const Found *f)
{
	size_t details = (size_t) s->with_distance + s->with_hash + s->with_point;

	if (details > 0)
		KV_TRY(resp_array(k, 1 + details));
	KV_TRY(resp_element(k, f->entry.member));
	if (s->with_distance)
		KV_TRY(resp_distance(k, f->meters / s->shape.unit));
	if (s->with_hash)
		KV_TRY(resp_int(k, (int64_t) f->entry.score));
	return s->with_point ? resp_point(k, geo_point(f->entry.score)) : ST_OK;
}

static Status
answer_points(RespClient *k, const Search *s)
{
	size_t n;
	const Found *found = found_points(s, &n);

	KV_TRY(resp_array(k, n));
	for (size_t i = 0; i < n; i++)
		KV_TRY(answer_point(k, s, found + i));
	return ST_OK;
}

static Status
store_points(RespClient *k, const Search *s)
{
	size_t n;
	const Found *found = found_points(s, &n);
	ZsetEntryArray entries = { 0 };
	Status st = ST_OK;

	for (size_t i = 0; st == ST_OK && i < n; i++) {
		ZsetEntry e = found[i].entry;

		/* Rounding can make the distance between opposite points NaN, which is stored as 0. */
		if (s->store_distance)
			e.score = isnan(found[i].meters) ? 0 : found[i].meters / s->shape.unit;
		st = resp_result_add(&entries.buf, &e, sizeof e);
	}
	if (st == ST_OK) {
		ZsetEntry *all = resp_zset_entries(&entries, &n);

		zset_sort(all, n);
		st = resp_zset_store(k, *s->destination, &entries,
							 s->syntax.center == CENTER_OPTION ? CAUSE_GEOSEARCHSTORE : CAUSE_GEORADIUSSTORE);
	}
	buf_free(&entries.buf);
	return st;
}

/* ---- commands */

static Status
run_search(RespClient *k, const RespRequest *r, Syntax syntax)
{
	bool destination_first = syntax.center == CENTER_OPTION && syntax.stores;
	Search s = { .syntax = syntax, .destination = destination_first ? r->arg + 1 : NULL };
	Status st;

	KV_TRY(resp_open(k, r->arg[destination_first ? 2 : 1], TYPE_ZSET, &s.source));
	KV_TRY(parse_search(&s, r));
	st = find_points(&s);
	if (st == ST_OK)
		st = s.destination != NULL ? store_points(k, &s) : answer_points(k, &s);
	buf_free(&s.found.buf);
	return st;
}

static Status
cmd_georadius(RespClient *k, const RespRequest *r)
{
	return run_search(k, r, (Syntax){ CENTER_POINT, true });
}

static Status
cmd_georadius_ro(RespClient *k, const RespRequest *r)
{
	return run_search(k, r, (Syntax){ CENTER_POINT, false });
}

static Status
cmd_georadiusbymember(RespClient *k, const RespRequest *r)
{
	return run_search(k, r, (Syntax){ CENTER_MEMBER, true });
}

static Status
cmd_georadiusbymember_ro(RespClient *k, const RespRequest *r)
{
	return run_search(k, r, (Syntax){ CENTER_MEMBER, false });
}

static Status
cmd_geosearch(RespClient *k, const RespRequest *r)
{
	return run_search(k, r, (Syntax){ CENTER_OPTION, false });
}

static Status
cmd_geosearchstore(RespClient *k, const RespRequest *r)
{
	return run_search(k, r, (Syntax){ CENTER_OPTION, true });
}

/*
 * Returns the keys of a GEORADIUS: the source, and that of the last STORE or STOREDIST. The options begin at the index
 * that the command's arity gives.
 */
static RespKeys
find_keys(const RespRequest *r)
{
	RespKeys keys = { r->arg + 1, 1, 1 };

	for (int i = -r->command->arity; i + 1 < r->n; i++)
		if (is_store_option(r->arg[i])) {
			keys.step = (size_t) i++;
			keys.span = keys.step + 1;
		}
	return keys;
}

#define ORDER_OPTIONS "[COUNT count [ANY]] [ASC|DESC]"
#define WITH_OPTIONS "[WITHCOORD] [WITHDIST] [WITHHASH] " ORDER_OPTIONS
#define AROUND_POINT "key longitude latitude radius unit " WITH_OPTIONS
#define AROUND_MEMBER "key member radius unit " WITH_OPTIONS
#define STORE_OPTIONS " [STORE key] [STOREDIST key]"
#define SHAPE_OPTIONS                                                                                        \
	"[FROMMEMBER member|FROMLONLAT longitude latitude] [BYRADIUS radius unit|BYBOX width height unit] "

/* clang-format off */
const RespCommand resp_geosearch_commands[] = {
	{ "georadius", cmd_georadius, -6, RESP_ATOMIC, ACCESS_KEYS, { 1, 1, 1, find_keys }, PROTO_GET, "geo",
	  AROUND_POINT STORE_OPTIONS, "Returns or stores the places in a circle around a point." },
	{ "georadius_ro", cmd_georadius_ro, -6, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "geo",
	  AROUND_POINT, "Returns the places in a circle around a point." },
	{ "georadiusbymember", cmd_georadiusbymember, -5, RESP_ATOMIC, ACCESS_KEYS, { 1, 1, 1, find_keys }, PROTO_GET,
	  "geo", AROUND_MEMBER STORE_OPTIONS, "Returns or stores the places in a circle around a member." },
	{ "georadiusbymember_ro", cmd_georadiusbymember_ro, -5, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "geo",
	  AROUND_MEMBER, "Returns the places in a circle around a member." },
	{ "geosearch", cmd_geosearch, -7, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "geo",
	  "key " SHAPE_OPTIONS WITH_OPTIONS, "Returns the places in a circle or a box." },
	{ "geosearchstore", cmd_geosearchstore, -8, RESP_ATOMIC, ACCESS_KEYS, RESP_KEYS(1, 2, 1), PROTO_PUT, "geo",
	  "destination source " SHAPE_OPTIONS ORDER_OPTIONS " [STOREDIST]", "Stores the places in a circle or a box." },
	{ 0 },
};
/* clang-format on */
