/*
 * import_sentinel.c - finds the master of Redis if the address of a trial, an import or an export is a sentinel's.
 *
 * Teams with Sentinel know its address, and not always the master's. kvctl does what their programs do: it asks a
 * sentinel, connects to the server that it names, and checks that this is a master. SourceAddress then has the master's
 * host and port. A failover often takes a sentinel with it, so kvctl also remembers the other sentinels.
 *
 * The login in the URL is the master's. A sentinel gets a login only if it asks for one.
 */
#include <stdlib.h>
#include <unistd.h>

#include "import.h"
#include "port/clock.h"

#define PASSWORD_VARIABLE "REDIS_SENTINEL_PASSWORD"
#define USER_VARIABLE "REDIS_SENTINEL_USERNAME"
#define CHECK_EVERY_MS 1000
/* The pause after a check is at least this many times its duration, so silent sentinels cannot starve the copy. */
#define CHECK_PAUSE_FACTOR 10

static bool
says_sentinel(const RedisValue *info)
{
	return slice_eq(info_text(info->text, "redis_mode:"), slice_str("sentinel")) ||
		   slice_eq(info_text(info->text, "server_mode:"), slice_str("sentinel"));
}

static bool
wants_login(const RedisValue *v)
{
	return v->kind == REDIS_ERROR && slice_has_prefix(v->text, slice_str("NOAUTH"));
}

static Status
ask(Source *s, const char *request, RedisValue *v)
{
	KV_TRY(source_say(s, "%s", request));
	return source_answer(s, v, nullptr);
}

/* ---- one sentinel */

static Status
log_in(Source *s, const SourceAddress *redis)
{
	const char *user = getenv(USER_VARIABLE), *password = getenv(PASSWORD_VARIABLE);
	Status st = ST_BAD_REQUEST;

	if (password != nullptr)
		st = source_log_in(s, slice_str(user != nullptr ? user : ""), slice_str(password));
	else if (redis->password.len > 0)
		st = source_log_in(s, slice_buf(&redis->user), slice_buf(&redis->password));
	if (st != ST_BAD_REQUEST)
		return st;
	return status_fail(ST_LOGIN_FAILED,
					   "the sentinel at %s %s " PASSWORD_VARIABLE ", and any user into " USER_VARIABLE,
					   s->address->shown,
					   password != nullptr ? "refuses the login: put its password into"
										   : "has a password of its own: put that into");
}

/* Connects to a sentinel, and logs in if it wants that. Returns FOREIGN if the server is no sentinel. */
static Status
open_sentinel(Source *s, const SourceAddress *redis)
{
	RedisValue v;

	KV_TRY(source_connect(s));
	/* Any other Redis answers that it does not know this command, also before a login. */
	KV_TRY(ask(s, "SENTINEL MASTERS", &v));
	if (wants_login(&v))
		KV_TRY(log_in(s, redis));
	KV_TRY(ask(s, "INFO server", &v));
	return says_sentinel(&v) ? ST_OK : status_fail(ST_FOREIGN, "%s is no sentinel", s->address->shown);
}

static Status
take_place(const Source *s, Slice host, Slice port, SourcePlace *out)
{
	uint64_t number;

	if (host.len == 0 || host.len >= sizeof out->host || !integer_parse_u64(port, &number) || number == 0 ||
		number > UINT16_MAX)
		return status_fail(ST_PROTOCOL, "the sentinel at %s names a malformed address", s->address->shown);
	*out = (SourcePlace){ .port = (uint16_t) number };
	memcpy(out->host, host.data, host.len);
	return ST_OK;
}

/* Checks the master's name in the URL against the sentinel's list. Without one, the list must have just one master. */
static Status
choose_master(Source *s, Sentinels *all)
{
	char names[256] = "";
	Slice masters, master, name = { 0 };
	RedisValue list;

	KV_TRY(source_say(s, "SENTINEL MASTERS"));
	KV_TRY(source_expect(s, &list, &masters));
	while (redis_take_whole(&masters, &master) == ST_OK) {
		size_t at = strlen(names);

		name = source_field(master, "name");
		if (slice_eq(name, slice_str(all->master)))
			return ST_OK;
		(void) snprintf(names + at, sizeof names - at, "%s%.*s", at > 0 ? ", " : "", (int) name.len,
						(const char *) name.data);
	}
	if (list.count == 0)
		return status_fail(ST_USAGE, "the sentinel at %s watches no master", s->address->shown);
	if (list.count > 1 || all->master[0] != '\0' || name.len >= sizeof all->master)
		return status_fail(ST_USAGE,
						   "the sentinel at %s watches %s: end the URL with ?master=NAME for one of them",
						   s->address->shown, names);
	memcpy(all->master, name.data, name.len);
	return ST_OK;
}

static Status
ask_about_master(Source *s, const char *subcommand, const Sentinels *all, RedisValue *v, Slice *elements)
{
	const Slice word[] = { slice_str("SENTINEL"), slice_str(subcommand), slice_str(all->master) };

	KV_TRY(redis_put_command(&s->out, word, 3));
	return source_expect(s, v, elements);
}

/* A sentinel whose user may not list the others remains the only one. */
static Status
learn_others(Source *s, Sentinels *all)
{
	Slice others, other;
	RedisValue list;
	Status st = ask_about_master(s, "SENTINELS", all, &list, &others);

	if (st != ST_OK)
		return st == ST_BAD_REQUEST ? ST_OK : st;
	for (; all->n < SENTINELS_MAX && redis_take_whole(&others, &other) == ST_OK; all->n++)
		KV_TRY(take_place(s, source_field(other, "ip"), source_field(other, "port"), &all->place[all->n]));
	return ST_OK;
}

static Status
read_master(Source *s, const Sentinels *all, SourcePlace *master)
{
	RedisValue v, host, port;
	Slice address;

	KV_TRY(ask_about_master(s, "GET-MASTER-ADDR-BY-NAME", all, &v, &address));
	if (v.count != 2 || redis_take(&address, &host) != ST_OK || redis_take(&address, &port) != ST_OK)
		return status_fail(ST_BAD_REQUEST, "the sentinel at %s no longer watches %s", s->address->shown,
						   all->master);
	return take_place(s, host.text, port.text, master);
}

/* Asks the sentinel at `place` for the master. The first one that is ever asked also tells of the others. */
static Status
ask_sentinel(SourceAddress *redis, SourcePlace place, SourcePlace *master)
{
	SourceAddress address = {
		.tls = redis->tls, .ca = redis->ca, .cert = redis->cert, .key = redis->key, .side = redis->side
	};
	Source s = { .address = &address, .conn = CONN_NONE, .silence_ms = SENTINEL_SILENCE_MS };
	Sentinels *all = &redis->sentinels;
	Status st;

	source_address_move(&address, &place);
	st = open_sentinel(&s, redis);
	if (st == ST_OK && all->n == 0)
		st = choose_master(&s, all);
	if (st == ST_OK && all->n == 0) {
		all->place[all->n++] = place;
		st = learn_others(&s, all);
	}
	if (st == ST_OK)
		st = read_master(&s, all, master);
	source_close(&s);
	return st;
}

/* ---- all sentinels */

/* Asks one sentinel after the other. One that fails goes to the end of the list, so it delays only this question. */
static Status
find_master(SourceAddress *redis, SourcePlace *master)
{
	Sentinels *all = &redis->sentinels;

	for (int i = 0; i < all->n && !ctl_interrupted; i++) {
		const SourcePlace first = all->place[0];

		if (ask_sentinel(redis, first, master) == ST_OK)
			return ST_OK;
		memmove(all->place, all->place + 1, (size_t) (all->n - 1) * sizeof first);
		all->place[all->n - 1] = first;
	}
	return status_prefix(ST_CANNOT_CONNECT, "no sentinel names the master of %s", all->master);
}

static bool
is_at(const SourceAddress *a, const SourcePlace *place)
{
	return a->port == place->port && strcmp(a->host, place->host) == 0;
}

static void
warn(Ctl *ctl, const char *text)
{
	if (isatty(STDERR_FILENO) && !ctl->quiet)
		(void) fputs("\r\033[K", stderr);
	ctl_warn(ctl, text);
}

static Status
describe_failover(const SourceAddress *a, const SourcePlace *master)
{
	return status_fail(ST_CLOSED, "a failover has moved the master of %s from %s to %s:%u",
					   a->sentinels.master, a->shown, master->host, master->port);
}

static Status
connect_and_ask(Source *s, RedisValue *info)
{
	KV_TRY(source_connect(s));
	return ask(s, "INFO", info);
}

/* Connects to the master that a sentinel has named. That sentinel may not have heard of the latest failover yet. */
static Status
greet_master(Source *s, const SourcePlace *master, RedisValue *info)
{
	const int silence_ms = s->silence_ms;
	SourceAddress *a = s->address;
	Status st;

	source_address_move(a, master);
	s->silence_ms = SENTINEL_SILENCE_MS;
	st = connect_and_ask(s, info);
	s->silence_ms = silence_ms;
	if (st != ST_OK)
		return status_prefix(st, "the master of %s", a->sentinels.master);
	if (slice_eq(info_text(info->text, "role:"), slice_str("slave")))
		return status_fail(
			ST_BUSY,
			"the sentinels name %s as the master of %s, but it is a replica: try again after the failover",
			a->shown, a->sentinels.master);
	return ST_OK;
}

/* Greets the server of the URL, which may turn out to be a sentinel. */
static Status
greet_unknown(Source *s, RedisValue *info)
{
	SourceAddress *a = s->address;
	SourcePlace place = { .port = a->port }, master = {};
	char why[STATUS_DETAIL_MAX];
	Status st = connect_and_ask(s, info), asked;
	/* A sentinel seldom takes the master's login, and then does not even say what it is. */
	bool is_locked_out = st == ST_BAD_REQUEST || (st == ST_OK && wants_login(info));
	bool has_to_be_sentinel =
		st == ST_OK && !is_locked_out && (says_sentinel(info) || a->sentinels.master[0] != '\0');

	if (!is_locked_out && !has_to_be_sentinel)
		return st;
	(void) snprintf(why, sizeof why, "%s", status_detail());
	memcpy(place.host, a->host, sizeof place.host);
	asked = ask_sentinel(a, place, &master);
	if (asked == ST_OK)
		return greet_master(s, &master, info);
	if (asked == ST_FOREIGN && has_to_be_sentinel)
		return status_fail(ST_USAGE, "%s is no sentinel: leave ?master= out of the URL", a->shown);
	if (has_to_be_sentinel || asked == ST_LOGIN_FAILED || asked == ST_USAGE)
		return asked;
	return status_fail(st, "%s", why);
}

Status
sentinel_greet(Ctl *ctl, Source *s, RedisValue *info)
{
	SourceAddress *a = s->address;
	SourcePlace master = {};

	if (a->sentinels.n == 0)
		return greet_unknown(s, info);
	KV_TRY(find_master(a, &master));
	if (!is_at(a, &master)) {
		(void) !describe_failover(a, &master);
		warn(ctl, status_detail());
		a->sentinels.has_failed_over = true;
	}
	return greet_master(s, &master, info);
}

Status
sentinel_check_master(Ctl *ctl, SourceAddress *a, bool is_last)
{
	const uint64_t began_ms = clock_mono_ms();
	Sentinels *all = &a->sentinels;
	SourcePlace master = {};
	Status st;

	if (all->n == 0 || (!is_last && began_ms < all->check_ms))
		return ST_OK;
	st = find_master(a, &master);
	all->check_ms =
		clock_mono_ms() + max_u64(CHECK_EVERY_MS, CHECK_PAUSE_FACTOR * (clock_mono_ms() - began_ms));
	if (st != ST_OK && !all->are_silent) {
		(void) !status_prefix(st, "kvctl stays with %s, and would miss a failover", a->shown);
		warn(ctl, status_detail());
	}
	all->are_silent = st != ST_OK;
	return all->are_silent || is_at(a, &master) ? ST_OK : describe_failover(a, &master);
}
