/*
 * commands_shard_give_up.c - shard remove --force: shows what is lost with some shards, asks, and gives them up.
 *
 * An ordinary removal moves a shard's keys away, which is impossible if the shard is lost for good. Here the
 * *coordinator*, the shard that keeps the map of shards, serves those ranges empty instead. That loses their keys, so
 * a dry run names the ranges first (doc/recovery.md).
 */
#include "commands_shard_give_up.h"

#include "commands_shard_spread.h"
#include "kv_raw.h"

/*
 * A NodeAsk that returns true if the node serves the shard whose id `arg` points to. A server that has lost that
 * shard's data reports no size.
 */
static bool
serves_shard(kv_client *node, kv_bytes address, void *arg)
{
	const int *id = arg;
	kv_shard_map map = { 0 };
	kv_size size;
	bool serves = node != NULL && kv_raw_shards(node, &map) == KV_OK && map.self == *id &&
				  kv_shard_size(node, *id, 0, &size) == KV_OK;

	(void) address;
	kv_shards_free(&map);
	return serves;
}

/* Refuses to give up a lost coordinator shard. Only that shard changes the map, so the request would get no answer. */
static int
check_coordinator(kv_client *client, const Args *a)
{
	kv_shard_map map = { 0 };
	int code = kv_raw_shards(client, &map);

	for (int i = 1; code == KV_OK && map.self != 0 && i < a->n; i++)
		if (strcmp(a->positional[i].data, map.shards[0].name) == 0 &&
			!shard_ask_nodes(client, map.shards[0].addresses, serves_shard, &(int){ map.shards[0].id }))
			code = status_fail(
				ST_BAD_REQUEST,
				"%s is the coordinator shard, which cannot be given up. Promote its standby, or restore a "
				"backup. "
				"To continue without its keys, start a server with an empty directory, and run kvctl shard "
				"rejoin there (doc/recovery.md)",
				map.shards[0].name);
	kv_shards_free(&map);
	return code;
}

/*
 * Asks the coordinator shard to give up the shards in `names`, and returns an exit code. The names go into the
 * request's second text, which tells this from an ordinary removal.
 */
static int
ask_coordinator(Ctl *ctl, kv_client *client, const char *names, bool dry_run, kv_value *text)
{
	int code =
		kv_shard_change(client, KV_SHARD_REMOVE, NULL, names, NULL, dry_run, (int) ctl->timeout_ms, text);

	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}

static Status
join_names(const Args *a, Buf *names)
{
	for (int i = 1; i < a->n; i++) {
		if (a->positional[i].len == 0)
			return status_fail(ST_USAGE, "the name of a shard is empty");
		KV_TRY(buf_printf(names, "%s%s", i > 1 ? "," : "", (const char *) a->positional[i].data));
	}
	return buf_append(names, "", 1);
}

int
run_shard_give_up(Ctl *ctl, const Args *a)
{
	bool dry_run = a->option[SHARD_DRY_RUN] != NULL;
	kv_value text = { 0 };
	Buf names = { 0 };
	int code = EXIT_DONE;
	kv_client *client = ctl_client(ctl, &code);

	if (client == NULL)
		return code;
	code = join_names(a, &names);
	if (code == KV_OK)
		code = check_coordinator(client, a);
	code =
		code == KV_OK ? ask_coordinator(ctl, client, (char *) names.data, true, &text) : ctl_fail(ctl, code);
	if (code == EXIT_DONE && !dry_run) {
		Status agreed = confirm_loss(ctl, text.data);

		code = agreed == ST_OK ? EXIT_DONE : ctl_fail_hint(ctl, agreed, "");
	}
	if (code == EXIT_DONE && !dry_run)
		code = ask_coordinator(ctl, client, (char *) names.data, false, &text);
	if (code == EXIT_DONE && text.data != NULL)
		output_fact(&ctl->out, dry_run ? "would" : "done", CELL_OF_STR(address_aimed(ctl, text.data)), NULL);
	kv_value_free(&text);
	buf_free(&names);
	return code;
}
