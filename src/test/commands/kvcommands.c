/*
 * kvcommands.c - prints the server's table of Redis commands, or with --settings that of its settings, for
 * src/tools/reference.
 *
 * Each line has a command's name, group, syntax, summary, permission and properties, with tabs between them.
 */
#include <stdio.h>
#include <stdlib.h>

#include "common/config.h"
#include "resp_commands.h"

static const char *const permissions[] = {
	[ACCESS_UNKNOWN] = "admin", [ACCESS_FREE] = "free",       [ACCESS_KEYS] = "keys",
	[ACCESS_WRITER] = "writer", [ACCESS_MONITOR] = "monitor", [ACCESS_BACKUP] = "backup",
	[ACCESS_SCRIPT] = "script", [ACCESS_ADMIN] = "admin",     [ACCESS_OWN] = "own",
};

static const struct {
	int64_t flags;
	const char *name;
} properties[] = {
	{ RESP_READ, "read" },
	{ RESP_WRITE, "write" },
	{ RESP_ATOMIC, "atomic" },
	{ RESP_ALONE, "alone" },
	{ RESP_PURE, "pure" },
	{ RESP_AT_ONCE, "at_once" },
	{ RESP_NO_MULTI, "no_multi" },
	{ RESP_PARENT, "parent" },
	{ RESP_BEFORE_LOGIN, "before_login" },
	{ RESP_PUBSUB, "pubsub" },
	{ RESP_BLOCKS, "blocks" },
	{ RESP_ALL_KEYS, "all_keys" },
	{ RESP_ALL_SHARDS, "all_shards" },
	{ RESP_SPANS, "spans" },
	{ RESP_POPS_FIRST, "pops_first" },
	{ RESP_SIMPLE, "simple" },
};

static void
print_settings(void)
{
	config_init();
	for (int i = 0; i < config_count(); i++) {
		ConfigItem item;

		config_item(i, &item);
		printf("%s\t%s\t", item.name, item.def);
		config_write_allowed(stdout, i);
		printf("\t%s\t%d\t%d\n", item.context == CONFIG_RESTART ? "restart" : "reload",
			   config_may_differ(item.name), config_is_guard(item.name));
	}
}

static void
print_commands(void)
{
	for (const RespCommand *c = resp_next(NULL); c != NULL; c = resp_next(c)) {
		printf("%s\t%s\t%s\t%s\t%s\t", c->name, c->group, c->syntax, c->summary, permissions[c->access]);
		for (size_t i = 0; i < sizeof properties / sizeof *properties; i++)
			if ((c->flags & properties[i].flags) != 0)
				printf(" %s", properties[i].name);
		if (c->keys.find != NULL || c->keys.first != c->keys.last)
			fputs(" several_keys", stdout);
		puts(resp_is_for_scripts(c) ? " in_scripts" : "");
	}
}

int
main(int argc, char **argv)
{
	if (argc > 1 && strcmp(argv[1], "--settings") == 0)
		print_settings();
	else
		print_commands();
	return fflush(stdout) == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
