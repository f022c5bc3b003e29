/*
 * commands_shard_spread.c - shard spread.
 */
#include "commands_shard_spread.h"

int
run_shard_spread(Ctl *ctl, int action, const Args *a)
{
	int code = EXIT_DONE, database = 0;
	kv_client *client = ctl_client(ctl, &code);
	kv_value text = { 0 };
	char options[64];

	if (client == NULL)
		return code;
	if (!database_option(ctl, a->option[SHARD_DATABASE], &database))
		return EXIT_USAGE;
	snprintf(options, sizeof options, "%d%s%s", database,
			 a->option[SHARD_INDEPENDENT] != NULL ? " independent" : "",
			 a->option[SHARD_FORCE] != NULL ? " force" : "");
	code = kv_shard_change(client, action, a->positional[1].data, options, NULL,
						   a->option[SHARD_DRY_RUN] != NULL, (int) ctl->timeout_ms, &text);
	if (code == KV_OK)
		output_fact(&ctl->out, "done", CELL_OF_STR((char *) text.data), NULL);
	kv_value_free(&text);
	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}
