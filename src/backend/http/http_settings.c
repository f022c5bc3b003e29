/*
 * http_settings.c - /v1/settings: GET lists this node's settings as JSON, and PUT changes one while the server runs.
 *
 * Two kinds of settings cannot be changed over HTTP. Those that need a restart are refused, because some of them could
 * make the server listen on a public address or write files, and whoever can restart it can use kvctl instead. The
 * setting `protocols` is refused, because it could turn HTTP off and lock the client out.
 */
#include "common/config.h"
#include "common/escape.h"
#include "common/json.h"
#include "common/kv_assert.h"
#include "common/proto.h"
#include "http_client.h"
#include "storage/shard.h"
#include "storage/wal.h"

/* The most bytes that the body of a PUT may have. */
#define CHANGE_MAX 4096

/* Can this setting be changed over HTTP? */
static bool
is_writable(const ConfigItem *s)
{
	return s->context == CONFIG_RELOAD && strcmp(s->name, "protocols") != 0;
}

/* May this client change the setting over HTTP? REQUIRES permissions_refresh(). */
static bool
may_write(const ConfigItem *s)
{
	KV_DEBUG_ASSERT(permissions_were_refreshed());
	return is_writable(s) && !config_is_guard(s->name) && (my_client->permissions.cluster & PERM_ADMIN) != 0;
}

/* Do other nodes share this setting, so that KVD SETTING changes it for all of them? */
static bool
is_shared(const ConfigItem *s)
{
	return (!wal_alone() || shard_number() != 0) && op_cluster_has_settings() &&
		   !config_may_differ(s->name) && !config_is_guard(s->name);
}

static Status
put_text(Buf *b, const char *name, const char *text)
{
	KV_TRY(buf_printf(b, "\"%s\":", name));
	KV_TRY(escape_json(b, slice_str(text)));
	return buf_append(b, ",", 1);
}

/* Append the values that the setting would get by a restart, and by the removal of its stored value. */
static Status
put_other_values(Buf *b, int i, const ConfigItem *s)
{
	char value[CONFIG_TEXT_MAX];

	if (s->restart_needed) {
		config_value_after_restart(i, value);
		KV_TRY(put_text(b, "pending_value", value));
	}
	if (s->source != SOURCE_AUTO_FILE && s->source != SOURCE_CLUSTER)
		return ST_OK;
	KV_TRY(put_text(b, "reset_source", config_source_name(config_value_after_reset(i, value))));
	return put_text(b, "reset_value", value);
}

static Status
put_setting(Buf *b, int i)
{
	ConfigItem s;

	config_item(i, &s);
	KV_TRY(buf_append(b, "{", 1));
	KV_TRY(put_text(b, "name", s.name));
	KV_TRY(put_text(b, "value", s.value));
	KV_TRY(put_text(b, "default", s.def));
	KV_TRY(put_text(b, "source", config_source_name(s.source)));
	KV_TRY(put_text(b, "help", s.help));
	KV_TRY(put_other_values(b, i, &s));
	KV_TRY(buf_printf(b, "\"shared\":%s,", is_shared(&s) ? "true" : "false"));
	return buf_printf(b, "\"restart\":%s,\"pending\":%s,\"guard\":%s,\"writable\":%s}",
					  s.context == CONFIG_RESTART ? "true" : "false", s.restart_needed ? "true" : "false",
					  config_is_guard(s.name) ? "true" : "false", may_write(&s) ? "true" : "false");
}

/* Answer with the setting whose index is `only`, or with all settings if `only` is negative. */
static Status
answer_settings(HttpClient *k, const HttpHead *h, int only)
{
	HttpAnswer a = { .code = 200, .type = "application/json", .fields = "" };
	Buf *b = &k->body;

	permissions_refresh();
	buf_clear(b);
	KV_TRY(buf_append(b, "[", 1));
	for (int i = 0; i < config_count(); i++) {
		if (only >= 0 && i != only)
			continue;
		KV_TRY(put_setting(b, i));
		KV_TRY(buf_append(b, ",\n", 2));
	}
	/* Remove the comma after the last setting. There is at least one setting. */
	b->len -= 2;
	KV_TRY(buf_append(b, "]\n", 2));
	a.body = slice_buf(b);
	return http_answer(&k->client.out, h, k->client.closing, &a);
}

/* ---- changes */

static Status
take_value(Json *j, Buf *memory, Buf *value, bool *reset)
{
	Slice text;

	*reset = json_take_word(j, "null");
	if (*reset)
		return ST_OK;
	if (json_peek(j) != '"')
		/* A value that is not a string, such as a number, true or false, is copied as it is. */
		return json_copy(j, memory, value);
	KV_TRY(json_string(j, memory, &text));
	if (text.len > 0 && memchr(text.data, '\0', text.len) != NULL)
		return status_fail(ST_USAGE, "a setting cannot contain a NUL byte");
	return buf_append_slice(value, text);
}

/* Parse the body {"NAME":VALUE}. *index is the setting, and `value` gets its text with a NUL. JSON null sets *reset. */
static Status
take_change(Slice body, Buf *memory, Buf *value, int *index, bool *reset)
{
	Json j = json_of(body);
	bool begun = false, found, more;
	char name[64];
	Slice word;

	KV_TRY(json_member(&j, &begun, memory, &word, &found));
	if (!found || word.len >= sizeof name)
		return status_fail(ST_USAGE, "there is no such setting");
	memcpy(name, word.data, word.len);
	name[word.len] = '\0';
	*index = config_find(name);
	if (*index < 0)
		return status_fail(ST_USAGE, "unknown setting \"%s\"", name);
	KV_TRY(take_value(&j, memory, value, reset));
	KV_TRY(buf_append(value, "", 1));
	KV_TRY(json_member(&j, &begun, memory, &word, &more));
	return more ? status_fail(ST_USAGE, "change one setting at a time") : json_end(&j);
}

static Status
change_setting(HttpClient *k, const HttpHead *h, int *index)
{
	Buf memory = { 0 }, value = { 0 };
	ConfigItem s;
	bool reset = false;
	Status st;

	/* Check Host for clients from any address, not only for local ones, against DNS rebinding (http_guard.c). */
	KV_TRY(http_guard(h, true));
	if (!k->has_value)
		return status_fail(ST_BAD_REQUEST, "the body must be {\"NAME\":\"VALUE\"}, of at most %d bytes",
						   CHANGE_MAX);
	st = take_change(k->value, &memory, &value, index, &reset);
	if (st == ST_OK)
		config_item(*index, &s);
	if (st == ST_OK && !is_writable(&s))
		st = status_fail(ST_BAD_REQUEST, "%s is not changed over HTTP: use kvctl config set", s.name);
	if (st == ST_OK)
		st = op_config_set(s.name, reset ? NULL : (const char *) value.data);
	buf_free(&memory);
	buf_free(&value);
	return st;
}

bool
http_settings_wants_body(HttpClient *k, const HttpHead *h, size_t *max)
{
	(void) k;
	*max = CHANGE_MAX;
	return h->method == HTTP_PUT && h->body <= CHANGE_MAX;
}

Status
http_settings(HttpClient *k, const HttpHead *h)
{
	bool wrong;
	int index = -1;
	Status st;

	http_count(k, PROTO_CONFIG);
	if (h->method != HTTP_PUT)
		return answer_settings(k, h, -1);
	st = change_setting(k, h, &index);
	if (st == ST_OK)
		return answer_settings(k, h, index);
	audit_error(st);
	wrong = st == ST_USAGE || st == ST_BAD_REQUEST || st == ST_BAD_SETTING;
	return http_error(&k->client.out, h, k->client.closing, wrong ? 400 : 500, "",
					  st == ST_USAGE ? ST_BAD_REQUEST : st, status_detail());
}
