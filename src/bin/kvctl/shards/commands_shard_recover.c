/*
 * commands_shard_recover.c - kvctl: the steps of recovery after a shard has lost its data (doc/recovery.md).
 *
 * kvctl shard rejoin makes a server take the lost shard's place, so that its key ranges are served again, if need be
 * empty. That can lose keys, so a dry run first says what would happen. A person is asked, and a script needs --yes.
 *
 * So that missing keys do not go unnoticed, the health check kvctl doctor reports each emptied range until the report
 * is *dismissed*. kvctl restore does that here, for the prefix that it has brought back from a backup.
 */
#include "commands_shard_recover.h"

#include "commands_shard_spread.h"
#include "common/cut.h"

static int
ask_to_rejoin(Ctl *ctl, kv_client *client, const Args *a, bool dry_run, kv_value *text)
{
	int code = kv_shard_change(client, KV_SHARD_REJOIN, a->positional[1].data, a->positional[2].data, NULL,
							   dry_run, (int) ctl->timeout_ms, text);

	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}

int
run_shard_rejoin(Ctl *ctl, const Args *a)
{
	bool dry_run = a->option[SHARD_DRY_RUN] != NULL;
	kv_value text = { 0 };
	int code = EXIT_DONE;
	kv_client *client = ctl_client(ctl, &code);

	if (client == NULL)
		return code;
	code = ask_to_rejoin(ctl, client, a, true, &text);
	if (code == EXIT_DONE && !dry_run) {
		Status agreed = confirm_loss(ctl, text.data);

		code = agreed == ST_OK ? EXIT_DONE : ctl_fail_hint(ctl, agreed, "");
	}
	if (code == EXIT_DONE && !dry_run)
		code = ask_to_rejoin(ctl, client, a, false, &text);
	if (code == EXIT_DONE)
		output_fact(&ctl->out, dry_run ? "would" : "done", CELL_OF_STR(address_aimed(ctl, text.data)), NULL);
	kv_value_free(&text);
	return code;
}

static Cut
end_of_prefix(int database, Slice prefix)
{
	Cut end = cut_in(database, prefix);

	while (cut_key(&end).len > 0 && end.bytes[end.len - 1] == UINT8_MAX)
		end.len--;
	if (cut_key(&end).len == 0)
		return cut_after_database(database);
	end.bytes[end.len - 1]++;
	return end;
}

/* The keys are already restored, so a failure here does not fail the command: kvctl doctor merely keeps its finding. */
void
shard_dismiss_restored(Ctl *ctl, kv_client *client, int database, kv_bytes prefix)
{
	char bound[2][CUT_BYTES_MAX + 1] = { "", "" };
	kv_value text = { 0 };

	if (prefix.len > CUT_MAX || (prefix.len > 0 && memchr(prefix.data, '\0', prefix.len) != NULL))
		return;
	if (database >= 0 || prefix.len > 0) {
		Cut start = cut_in(database < 0 ? 0 : database, slice_kv(prefix));
		Cut end = end_of_prefix(cut_database(&start), slice_kv(prefix));

		memcpy(bound[0], start.bytes, start.len);
		memcpy(bound[1], end.bytes, end.len);
	}
	(void) kv_shard_change(client, KV_SHARD_DISMISS, NULL, bound[0], bound[1], false, (int) ctl->timeout_ms,
						   &text);
	kv_value_free(&text);
}
