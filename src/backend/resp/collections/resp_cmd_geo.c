/*
 * resp_cmd_geo.c - places as members of a sorted set: GEOADD, GEOPOS, GEOHASH, GEODIST.
 *
 * As in Redis, there is no type for places. Longitude and latitude are encoded into the member's score (resp_geo.h), so
 * GEOADD is a ZADD, and the other commands decode scores. The searches share this file's parsing of points and units.
 */
#include <stdio.h>

#include "syntax/resp_float.h"
#include "resp_geo_words.h"
#include "syntax/resp_word.h"

Status
resp_parse_point(const Slice *arg, GeoPoint *p)
{
	KV_TRY(resp_parse_score(arg[0], NULL, &p->longitude));
	KV_TRY(resp_parse_score(arg[1], NULL, &p->latitude));
	if (!geo_is_valid(*p))
		return status_fail(ST_BAD_REQUEST, "invalid longitude,latitude pair %f,%f", p->longitude,
						   p->latitude);
	return ST_OK;
}

Status
resp_parse_unit(Slice arg, double *meters)
{
	static const struct {
		const char *name;
		double meters;
	} units[] = { { "m", 1 }, { "km", 1000 }, { "ft", 0.3048 }, { "mi", 1609.34 } };

	for (size_t i = 0; i < sizeof units / sizeof *units; i++)
		if (resp_is_word(arg, units[i].name)) {
			*meters = units[i].meters;
			return ST_OK;
		}
	return resp_mistake("unsupported unit provided. please use M, KM, FT, MI");
}

static Status
put_degrees(RespClient *k, double degrees)
{
	char text[RESP_FLOAT_TEXT];
	size_t len = resp_float_text(degrees, text);

	if (k->version == 2)
		return resp_bulk(k, slice_of(text, len));
	return buf_printf(&k->client.out, ",%.*s\r\n", (int) len, text);
}

Status
resp_point(RespClient *k, GeoPoint p)
{
	KV_TRY(resp_array(k, 2));
	KV_TRY(put_degrees(k, p.longitude));
	return put_degrees(k, p.latitude);
}

Status
resp_distance(RespClient *k, double distance)
{
	char text[32];

	snprintf(text, sizeof text, "%.4f", distance);
	return resp_text(k, text);
}

static Status
parse_points(const RespRequest *r, ZaddOptions *o, Buf *entries)
{
	int at = 2;

	for (; at < r->n; at++) {
		if (resp_is_word(r->arg[at], "nx"))
			o->nx = true;
		else if (resp_is_word(r->arg[at], "xx"))
			o->xx = true;
		else if (resp_is_word(r->arg[at], "ch"))
			o->ch = true;
		else
			break;
	}
	if (at == r->n || (r->n - at) % 3 != 0 || (o->nx && o->xx))
		return resp_syntax_error();
	for (; at < r->n; at += 3) {
		GeoPoint p;

		KV_TRY(resp_parse_point(r->arg + at, &p));
		KV_TRY(resp_zset_collect(entries, &(Element){ .member = r->arg[at + 2], .score = geo_score(p) }));
	}
	return ST_OK;
}

static Status
cmd_geoadd(RespClient *k, const RespRequest *r)
{
	ZaddOptions o = { 0 };
	ZsetEntryArray entries = { 0 };
	Status st = parse_points(r, &o, &entries.buf);

	if (st == ST_OK)
		st = resp_zadd(k, r->arg[1], &entries, &o);
	buf_free(&entries.buf);
	return st;
}

/* Answer with an array that has, for each member in the request, the result of present() or absent(). */
static Status
answer_members(RespClient *k, const RespRequest *r, Status (*present)(RespClient *, GeoPoint),
			   Status (*absent)(RespClient *))
{
	Collection *c;

	KV_TRY(resp_open(k, r->arg[1], TYPE_ZSET, &c));
	KV_TRY(resp_array(k, (size_t) r->n - 2));
	for (int i = 2; i < r->n; i++) {
		double score;
		Status st = zset_score(c, r->arg[i], &score);

		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
		KV_TRY(st == ST_OK ? present(k, geo_point(score)) : absent(k));
	}
	return ST_OK;
}

static Status
cmd_geopos(RespClient *k, const RespRequest *r)
{
	return answer_members(k, r, resp_point, resp_null_array);
}

static Status
put_hash(RespClient *k, GeoPoint p)
{
	char text[GEO_HASH_LENGTH];

	geo_hash_text(p, text);
	return resp_bulk(k, slice_of(text, sizeof text));
}

static Status
cmd_geohash(RespClient *k, const RespRequest *r)
{
	return answer_members(k, r, put_hash, resp_null);
}

static Status
cmd_geodist(RespClient *k, const RespRequest *r)
{
	double unit = 1, from, to;
	Collection *c;
	Status st;

	if (r->n > 5)
		return resp_error(k, "ERR syntax error");
	if (r->n == 5)
		KV_TRY(resp_parse_unit(r->arg[4], &unit));
	KV_TRY(resp_open(k, r->arg[1], TYPE_ZSET, &c));
	st = zset_score(c, r->arg[2], &from);
	if (st == ST_OK)
		st = zset_score(c, r->arg[3], &to);
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? resp_null(k) : st;
	return resp_distance(k, geo_distance(geo_point(from), geo_point(to)) / unit);
}

const RespCommand resp_geo_commands[] = {
	{ "geoadd", cmd_geoadd, -5, RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "geo",
	  "key [NX|XX] [CH] longitude latitude member [longitude latitude member ...]",
	  "Adds places to a sorted set." },
	{ "geodist", cmd_geodist, -4, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "geo",
	  "key member1 member2 [M|KM|FT|MI]", "Returns the distance between two places." },
	{ "geohash", cmd_geohash, -2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "geo", "key [member ...]",
	  "Returns the geohashes of places." },
	{ "geopos", cmd_geopos, -2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "geo", "key [member ...]",
	  "Returns the longitudes and latitudes of places." },
	{ 0 },
};
