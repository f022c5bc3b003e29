/*
 * commands_shard_pin.c - kvctl shard pin, unpin and pins.
 *
 * No transaction or script spans shards, so keys that are used together have to stay in one. A *pin* tells the server
 * not to separate the keys of some prefixes when it balances the shards (doc/shards.md). A request names only two
 * prefixes, so this file pins each further prefix to the first one, by a request of its own.
 */
#include "commands_shard_pin.h"

#include "terminal/answer_table.h"

static void
show_pins(Ctl *ctl, char *text)
{
	static const char *const columns[] = { "prefix", "with", "reason" };
	Table t;

	table_open(&t, text);
	output_begin(&ctl->out, 3, columns);
	while (table_next(&t))
		output_row(&ctl->out, (Cell[]){ CELL_OF_STR(cell(&t, "prefix")), CELL_OF_STR(cell(&t, "with")),
										CELL_OF_STR(cell(&t, "reason")) });
	output_end(&ctl->out, false);
}

int
run_shard_pin(Ctl *ctl, int action, const Args *a)
{
	const char *first = a->n > 1 ? a->positional[1].data : NULL;
	int code = EXIT_DONE, next = 2;
	kv_client *client = ctl_client(ctl, &code);
	kv_value text = { 0 };

	if (client == NULL)
		return code;
	do {
		kv_value_free(&text);
		code = kv_shard_change(client, action, first, next < a->n ? a->positional[next].data : first, NULL,
							   action == KV_SHARD_PINS, (int) ctl->timeout_ms, &text);
	} while (code == KV_OK && ++next < a->n);
	if (code == KV_OK && action == KV_SHARD_PINS)
		show_pins(ctl, text.data);
	else if (code == KV_OK)
		output_fact(&ctl->out, "done", CELL_OF_STR(address_aimed(ctl, text.data)), NULL);
	kv_value_free(&text);
	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}
