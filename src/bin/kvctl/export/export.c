/*
 * export.c - kvctl export: the command. It reads the keys of the chosen databases, and gives them to a target.
 *
 * An export is the way back from kvd to Redis. A *target* is a table of functions that writes either an RDB file or a
 * running Redis (export.h), so both share this reader. A collection is passed on one element, or *item*, at a time,
 * because it may be large.
 *
 * Without shards, all databases are read at one snapshot. Shards have no common one. Keys on leases are not exported.
 */
#include "export.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "activity/commands_clients.h"
#include "common/address_secret.h"
#include "common/kv_assert.h"
#include "follow.h"
#include "kv_raw.h"

#define PAGE_BYTES (1u << 20)

enum {
	PREFIX,
	DATABASE,
	FOR,
	TARGET_CA,
	TARGET_CERT,
	TARGET_KEY,
	SNAPSHOT,
	KEEP_FREE,
	FOLLOW,
	REPLACE,
	COMPRESS,
	NOTE
};

static Status
export_item(Export *e, const Item *item)
{
	if (ctl_interrupted)
		return status_fail(ST_CLOSED, "interrupted");
	progress_update(&e->progress, e->keys, e->bytes);
	if (e->meanwhile != NULL)
		KV_TRY(e->meanwhile(e));
	return e->target->item(e, item);
}

static Status
export_elements(Export *e, kv_elements *elements)
{
	Item item;
	Status st;

	while ((st = (Status) kv_raw_next_item(elements, &item)) == ST_OK)
		KV_TRY(export_item(e, &item));
	return st == ST_NOT_FOUND ? ST_OK : name_key(e->key.name, st);
}

static Status
confirm_size(Export *e)
{
	char text[STATUS_DETAIL_MAX];
	Status st = ST_OK;

	(void) snprintf(text, sizeof text,
					"this stream has a string of %zu bytes, which newer servers encode differently. "
					"Redis 8.8 and Valkey 9.1 may crash on it, unless --for names them",
					e->writer.ambiguous_size);
	if (!e->knows_reader)
		st = confirm_script(e->ctl, text);
	if (st != ST_OK)
		return name_key(e->key.name, st);
	(void) !name_key(e->key.name, status_fail(ST_BAD_VERSION, "%s", text));
	ctl_warn(e->ctl, status_detail());
	/* With --follow, warn only once, or each round would repeat the warning. */
	e->told_of_stream = e->follow != NULL;
	return ST_OK;
}

Status
export_value(Export *e, Slice value, kv_elements *elements)
{
	const Item string = { .kind = ITEM_MEMBER, .member = value };

	KV_TRY(e->target->begin_key(e));
	if (e->target->item == NULL) {
		progress_update(&e->progress, ++e->keys, e->bytes);
		return ctl_interrupted ? status_fail(ST_CLOSED, "interrupted") : ST_OK;
	}
	KV_TRY(elements != NULL ? export_elements(e, elements) : export_item(e, &string));
	e->keys++;
	if (e->key.type == TYPE_STREAM && e->writer.ambiguous_size != 0 && !e->told_of_stream)
		KV_TRY(confirm_size(e));
	return e->target->end_key(e);
}

static Status
export_elements_again(Export *e, kv_iter *it, const kv_item *item)
{
	kv_elements *elements = NULL;
	Status st = (Status) kv_iter_elements(it, item, &elements);

	st = st == ST_OK ? export_elements(e, elements) : name_key(e->key.name, st);
	kv_elements_free(elements);
	return st == ST_OK ? e->target->end_key(e) : st;
}

static Status
export_key(Export *e, kv_iter *it, const kv_item *item)
{
	const kv_collection *about = kv_iter_collection(it);
	kv_elements *elements = NULL;
	Status st = about->type != KV_TYPE_STRING ? (Status) kv_raw_iter_elements(it, item, &elements) : ST_OK;

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : name_key(slice_kv(item->key), st);
	if (elements != NULL)
		/* The scan also counts fields that have expired. */
		about = kv_elements_about(elements);
	e->key = (ExportKey){ slice_kv(item->key), (CollectionType) about->type, about->count,
						  min_u64(kv_raw_deadline(it, item), DEADLINE_MAX),
						  elements != NULL && kv_raw_has_deadlines(elements) };
	st = export_value(e, slice_kv(item->value), elements);
	kv_elements_free(elements);
	return st == ST_OK && e->writer.needs_items_again ? export_elements_again(e, it, item) : st;
}

bool
export_skips_marker(Export *e, Slice key, int database)
{
	if (e->follow == NULL || database != follow_first_database(e) || !slice_eq(key, slice_str(EXPORT_MARKER)))
		return false;
	if (!e->told_of_marker)
		ctl_warn(e->ctl, "the key " EXPORT_MARKER " is left out, because --follow needs that name in Redis");
	e->told_of_marker = true;
	return true;
}

static Status
export_database(Export *e, const kv_scan_options *o, int database)
{
	kv_item item;
	kv_iter *it;
	Status read = ST_OK, st = ST_OK;

	kv_raw_set_database(e->ctl->client, database);
	KV_TRY((Status) kv_raw_scan_attributes_at(e->ctl->client, e->at, o, &it));
	kv_iter_set_typed(it);
	if (e->at.revision == 0)
		kv_raw_set_snapshot(it, e->snapshot);
	for (bool first = true; st == ST_OK && (read = (Status) kv_iter_next(it, &item)) != ST_NOT_FOUND;
		 first = false) {
		st = read == ST_OK && first ? e->target->database(e, database) : read;
		if (st == ST_OK && kv_iter_attributes(it)->lease != 0) {
			e->leased++;
			/* export_confirm_whole() has looked before a server was changed. */
			if (e->target == &export_to_file)
				st = confirm_leased_key(e->ctl, item.key);
		} else if (st == ST_OK && !export_skips_marker(e, slice_kv(item.key), database)) {
			st = export_key(e, it, &item);
		}
	}
	e->snapshot = kv_raw_common_snapshot(it);
	kv_iter_free(it);
	kv_raw_set_database(e->ctl->client, 0);
	return st;
}

static bool
is_in_name(char c)
{
	return isalnum((unsigned char) c) || c == '_';
}

/* Returns true if the Lua code has "server.NAME", "server[" or "= server". Comments are searched like code. */
static bool
uses_valkey_name(Slice code)
{
	const Slice name = slice_str("server");
	const char *text = (const char *) code.data;

	for (size_t i = 2; i + name.len + 2 <= code.len; i++) {
		const char *after = text + i + name.len;

		if (memcmp(text + i, name.data, name.len) != 0 || is_in_name(text[i - 1]) || text[i - 1] == '.' ||
			is_in_name(*after))
			continue;
		if ((*after == '.' && is_in_name(after[1])) || *after == '[' ||
			text[i - 1 - (text[i - 1] == ' ')] == '=')
			return true;
	}
	return false;
}

Status
export_library(Export *e, const kv_answer *library)
{
	Slice name = member_text(library, "library_name"), code = member_text(library, "library_code");
	char text[STATUS_DETAIL_MAX];

	if (code.len == 0)
		return status_fail(ST_PROTOCOL, "FUNCTION LIST gives a library without its code");
	if (!e->for_valkey && uses_valkey_name(code)) {
		(void) snprintf(
			text, sizeof text,
			"the library %.*s uses \"server\", which only Valkey and kvd know. Redis cannot run that, "
			"and may not start with a file that has it: write \"redis\" there, or name Valkey with --for",
			(int) min_u64(name.len, UINT8_MAX), (const char *) name.data);
		if (e->target == &export_to_file)
			KV_TRY(confirm_script(e->ctl, text));
		ctl_warn(e->ctl, text);
	}
	return e->target->library(e, code);
}

/* A server without Lua refuses the command, and so does one whose user may run no scripts. */
Status
export_list_libraries(Export *e, kv_answer **list)
{
	const kv_bytes words[] = { kv_str("FUNCTION"), kv_str("LIST"), kv_str("WITHCODE") };
	Status st = (Status) kv_call(e->ctl->client, words, 3, NULL, list);

	if (st == ST_DENIED && !e->told_of_functions)
		KV_TRY(confirm_partial(e->ctl, "functions are left out, because this user may not list them"));
	e->told_of_functions |= st == ST_DENIED;
	return st == ST_DENIED || st == ST_BAD_REQUEST ? ST_OK : st;
}

static Status
export_libraries(Export *e)
{
	kv_answer *list;
	Status st = export_list_libraries(e, &list);

	if (list == NULL)
		return st;
	e->needs_next_server = list->count > 0 && e->writer.format == RDB_FOR_REDIS_5 && e->next_servers != NULL;
	if (e->needs_next_server)
		st = ST_BAD_VERSION;
	else if (list->count > 0 && e->writer.format == RDB_FOR_REDIS_5)
		st = confirm_partial(e->ctl, "functions are left out, because Redis 5 and 6 have none");
	for (size_t i = 0; i < list->count && st == ST_OK && e->writer.format != RDB_FOR_REDIS_5; i++)
		st = export_library(e, &list->elements[i]);
	kv_answer_free(list);
	return st;
}

Status
export_keys(Export *e)
{
	const kv_scan_options o = { .range = range_from(e->prefix, NULL, NULL), .page_bytes = PAGE_BYTES };
	int last = e->only >= 0 ? e->only : !has_databases(e->ctl->client) ? 0 : DATABASES - 1;

	KV_DEBUG_ASSERT(e->target != NULL);
	for (int database = e->only >= 0 ? e->only : 0; database <= last; database++)
		KV_TRY(export_database(e, &o, database));
	return ST_OK;
}

Status
export_confirm_whole(Export *e, const Args *a)
{
	Ctl *ctl = e->ctl;

	if (e->only == 0 && a->option[DATABASE] == NULL && has_keys_in_other_databases(ctl->client, e->prefix))
		return status_fail(ST_USAGE,
						   "other databases than 0 have keys: name one with --database, or export all "
						   "to a URL without a database at its end; nothing was done");
	return e->only > 0 ? ST_OK : confirm_leased_keys(ctl, ctl->client, e->prefix);
}

static Status
export_all(Export *e, const Args *a)
{
	KV_TRY(check_database(e->ctl->client, e->only));
	if (e->target == &export_to_server)
		KV_TRY(export_confirm_whole(e, a));
	KV_TRY(e->target->open(e, a->positional[0].data));
	if (e->prefix == NULL)
		KV_TRY(export_libraries(e));
	return export_keys(e);
}

static bool
is_host_and_port(const char *name)
{
	const char *colon = strrchr(name, ':');
	uint64_t port;

	return colon != NULL && strchr(name, '/') == NULL && integer_parse_u64(slice_str(colon + 1), &port) &&
		   port >= 1024 && port <= UINT16_MAX;
}

/*
 * Chooses the newest RDB format that a server such as "redis-8" or "valkey-8.1.3" reads. Further servers may follow
 * after a comma, and go to Export.next_servers. Returns false for an unknown server.
 */
static bool
parse_server(const char *name, Export *e)
{
	static const struct {
		const char *product;
		/* The first version of the product that reads this format. */
		unsigned long major, minor;
		RdbFormat format;
		bool is_valkey;
	} servers[] = {
		{ "redis-", 7, 4, RDB_FOR_REDIS_7_4, false }, { "redis-", 7, 0, RDB_FOR_REDIS_7, false },
		{ "redis-", 5, 0, RDB_FOR_REDIS_5, false },   { "valkey-", 9, 0, RDB_FOR_VALKEY_9, true },
		{ "valkey-", 7, 0, RDB_FOR_REDIS_7, true },
	};
	size_t len = strcspn(name, "0123456789");
	char *end;
	unsigned long major = strtoul(name + len, &end, 10), minor = *end == '.' ? strtoul(end + 1, NULL, 10) : 0;

	end += strspn(end, "0123456789.");
	if (*end != '\0' && *end != ',')
		return false;
	e->next_servers = *end == ',' ? end + 1 : NULL;
	for (size_t i = 0; i < sizeof servers / sizeof *servers; i++) {
		if (len != strlen(servers[i].product) || strncasecmp(name, servers[i].product, len) != 0 ||
			major < servers[i].major || (major == servers[i].major && minor < servers[i].minor))
			continue;
		e->writer.format = servers[i].format;
		e->for_valkey = servers[i].is_valkey;
		e->may_write_documents = !e->for_valkey && major >= 8;
		e->writer.has_set_listpacks = e->for_valkey || major > 7 || (major == 7 && minor >= 2);
		e->writer.has_short_sizes = rdb_server_has_short_sizes(e->for_valkey, major, minor);
		return true;
	}
	return false;
}

static bool
parse_servers(const char *list, Export *e)
{
	const char *name = list;

	do {
		if (!parse_server(name, e))
			return false;
		name = e->next_servers;
	} while (name != NULL);
	return parse_server(list, e);
}

static int
parse_arguments(Export *e, const Args *a)
{
	const char *name = a->positional[0].data;
	bool url = source_is_url(name);
	int code = EXIT_DONE;

	if (name[0] == '\0')
		return ctl_usage(e->ctl, "the name of the file is empty");
	if (!url && (strstr(name, "://") != NULL || address_has_secret(name)))
		return ctl_usage(e->ctl, "write a server as redis://HOST, also if it is a Valkey");
	if (is_host_and_port(name))
		return ctl_usage(e->ctl, "write a server as redis://HOST:PORT, and a file of this name as ./NAME");
	if (url && source_address_parse(name, &e->address) != ST_OK)
		return ctl_usage(e->ctl, "%s", status_detail());
	if (source_address_set_tls(&e->address, "target", &a->option[TARGET_CA]) != ST_OK)
		return ctl_usage(e->ctl, "%s", status_detail());
	e->target = url ? &export_to_server : &export_to_file;
	if (a->option[FOR] != NULL && !parse_servers(a->option[FOR]->data, e))
		return ctl_usage(e->ctl,
						 "--for takes a server from redis-5 or valkey-7 on, such as redis-7.4 or valkey-9");
	if (url && a->option[FOR] != NULL)
		return ctl_usage(e->ctl,
						 "an export to a server would ignore --for, so leave that out; it asks the server");
	if ((url || strcmp(name, "-") == 0) && (a->option[KEEP_FREE] != NULL || e->next_servers != NULL))
		return ctl_usage(e->ctl, "--keep-free and a list in --for need the name of a file");
	if (a->option[SNAPSHOT] != NULL && !integer_parse_u64(slice_kv(*a->option[SNAPSHOT]), &e->snapshot))
		return ctl_usage(e->ctl, "--snapshot takes a version, which is a whole number");
	if (a->option[FOLLOW] != NULL && (!url || a->option[SNAPSHOT] != NULL))
		return ctl_usage(e->ctl,
						 "--follow needs a running server, such as redis://HOST, and takes no --snapshot");
	if (a->option[REPLACE] != NULL && a->option[FOLLOW] == NULL)
		return ctl_usage(e->ctl, "--replace needs --follow");
	e->prefix = a->option[PREFIX] != NULL && a->option[PREFIX]->len > 0 ? a->option[PREFIX] : NULL;
	e->knows_reader = url || a->option[FOR] != NULL;
	e->compresses = a->option[COMPRESS] != NULL;
	e->note = a->option[NOTE];
	if (url && (e->compresses || e->note != NULL))
		return ctl_usage(e->ctl, "--compress and --note are only for a file");
	e->keep_free = a->number[KEEP_FREE];
	if (!url && address_may_have_secret(name))
		code = confirm_doubt(e->ctl, "this writes a file: for a server, write redis://USER:PASSWORD@HOST");
	else if (!url)
		code = confirm_ending(e->ctl, name, true);
	if (code != EXIT_DONE)
		return code;
	e->only = url && e->address.database >= 0 ? 0 : -1;
	if (!database_option(e->ctl, a->option[DATABASE], &e->only))
		return EXIT_USAGE;
	return e->only < DATABASES ? EXIT_DONE
							   : ctl_usage(e->ctl, "kvd has the databases 0 to %d", DATABASES - 1);
}

/*
 * Exports in the format of the first server in --for that can hold the data. Only the keys tell which format they need,
 * so a file may have to begin again. A pipe cannot.
 */
static Status
export_for_first_that_fits(Export *e, const Args *a)
{
	Status st = e->target->close(e, export_all(e, a));

	while (e->needs_next_server && e->next_servers != NULL && e->out.replaces) {
		rdb_writer_free(&e->writer);
		e->writer = (RdbWriter){ 0 };
		e->out = (OutFile){ 0 };
		e->keys = e->bytes = e->leased = 0;
		e->needs_next_server = false;
		if (!parse_server(e->next_servers, e))
			return status_fail(ST_INTERNAL, "the list of --for has changed");
		st = e->target->close(e, export_all(e, a));
	}
	return st;
}

static int
export(Export *e, const Args *a)
{
	Ctl *ctl = e->ctl;
	Status st;

	be_patient(ctl);
	progress_start(&e->progress, isatty(STDERR_FILENO) && !ctl->quiet, 0, "exported");
	e->progress.unit = "key";
	st = export_for_first_that_fits(e, a);
	if (st != ST_OK && e->progress.shown)
		(void) fputs("\r\033[K", stderr);
	if (st != ST_OK)
		return ctl_fail_hint(ctl, st,
							 e->has_sent ? "Redis may have some keys; a new export replaces them" : "");
	progress_end(&e->progress, e->keys, e->bytes);
	warn_of_leased_keys(ctl, e->leased);
	if (!e->out.is_stdout && !e->progress.shown && !ctl->quiet)
		output_fact(&ctl->out, "keys", CELL_OF_U64(e->keys), NULL);
	return EXIT_DONE;
}

int
run_export(Ctl *ctl, const Args *a)
{
	Export e = { .ctl = ctl };
	int code = parse_arguments(&e, a);

	/* A dump must succeed even on a server whose ordinary connections are all in use. */
	ctl->administers |= ctl->dir != NULL;
	e.server = (Source){ .address = &e.address, .conn = CONN_NONE };
	if (code == EXIT_DONE && a->option[FOLLOW] != NULL)
		code = export_follow(&e, a, a->option[REPLACE] != NULL);
	else if (code == EXIT_DONE && ctl_client(ctl, &code) != NULL)
		code = export(&e, a);
	rdb_writer_free(&e.writer);
	buf_free(&e.address.user);
	buf_free(&e.address.password);
	return code;
}
