/*
 * cluster_releases.c - which release each node of a cluster runs, and how far an upgrade is. Runs in kvctl.
 *
 * Nodes are upgraded one at a time. The cluster's *feature level* says which features it may use, and cannot rise
 * while a node is too old or *holds* it by a setting. This file finds those nodes, so that messages can name them
 * (cluster_releases.h).
 */
#include "cluster_releases.h"

#include <inttypes.h>
#include <stdlib.h>

#include "terminal/answer_table.h"

#define NAMES_MAX (RELEASE_NODES_MAX * (RELEASE_NAME_MAX + 2) + 1)

static uint64_t
number_in(const Table *t, const char *name)
{
	return strtoull(cell(t, name), NULL, 10);
}

/*
 * Opens the table of members in a cluster's status, which it modifies, and raises *level to the cluster's feature
 * level. Returns false if the text is no status.
 */
static bool
open_members(char *status, Table *members, uint64_t *level)
{
	char *rest = table_behind(status);
	Table cluster;

	if (rest == NULL)
		return false;
	table_open(&cluster, status);
	if (table_next(&cluster) && number_in(&cluster, "level") > *level)
		*level = number_in(&cluster, "level");
	table_open(members, rest);
	return true;
}

static void
take_row(Release *r, const Table *member, const char *version)
{
	snprintf(r->name, sizeof r->name, "%s", cell(member, "name"));
	snprintf(r->version, sizeof r->version, "%s", version);
	r->level = number_in(member, "level");
	r->holds = number_in(member, "holds") != 0;
}

/*
 * A NodeAsk that fills the last entry of a Releases with what that node says of itself. It compares the name, because
 * another node may have the address by now.
 */
static bool
ask_node(kv_client *node, kv_bytes address, void *arg)
{
	Releases *all = arg;
	Release *r = &all->node[all->n - 1];
	kv_value text = { 0 };
	kv_info info;
	Table m;

	(void) address;
	if (node != NULL && kv_cluster(node, KV_CLUSTER_STATUS, NULL, NULL, 0, 0, &text) == KV_OK &&
		open_members(text.data, &m, &all->level)) {
		kv_get_info(node, &info);
		while (table_next(&m))
			if (number_in(&m, "self") != 0 && strcmp(cell(&m, "name"), r->name) == 0)
				take_row(r, &m, info.server_version);
	}
	kv_value_free(&text);
	return true;
}

void
releases_read(Releases *out, kv_client *client, const char *status)
{
	bool is_older = strstr(status, "\tversion\t") == NULL;
	char *copy = strdup(status);
	kv_info info;
	Table m;

	*out = (Releases){ 0 };
	kv_get_info(client, &info);
	if (open_members(copy, &m, &out->level))
		while (out->n < RELEASE_NODES_MAX && table_next(&m)) {
			bool self = number_in(&m, "self") != 0;

			take_row(&out->node[out->n++], &m, self ? info.server_version : cell(&m, "version"));
			if (is_older && !self && strcmp(cell(&m, "state"), "down") != 0)
				(void) shard_ask_nodes(client, cell(&m, "client_address"), ask_node, out);
		}
	free(copy);
}

const Release *
releases_find(const Releases *all, const char *name)
{
	static const Release unknown;

	for (int i = 0; i < all->n; i++)
		if (strcmp(all->node[i].name, name) == 0)
			return &all->node[i];
	return &unknown;
}

static void
add_name(char names[NAMES_MAX], const char *name)
{
	size_t len = strlen(names);

	snprintf(names + len, NAMES_MAX - len, "%s%s", len > 0 ? ", " : "", name);
}

void
releases_show_level(FILE *f, const Releases *all)
{
	char older[NAMES_MAX] = "", holders[NAMES_MAX] = "";
	uint64_t newest = all->level;

	if (all->level == 0)
		return;
	for (int i = 0; i < all->n; i++) {
		const Release *r = &all->node[i];

		newest = r->level > newest ? r->level : newest;
		if (r->level <= all->level)
			add_name(older, r->name);
		if (r->holds)
			add_name(holders, r->name);
	}
	fprintf(f, "\nfeature level %" PRIu64, all->level);
	if (newest > all->level && older[0] != '\0')
		terminal_printf(
			f, "; it %s %" PRIu64 " when all nodes run the newest release and are connected. Not yet: %s",
			holders[0] != '\0' ? "can become" : "becomes", newest, older);
	fputc('\n', f);
	if (newest <= all->level || holders[0] == '\0')
		return;
	terminal_printf(
		f,
		"The level does not rise by itself, because of the setting feature_level or the file kvd.hold "
		"on %s.\n",
		holders);
	fprintf(f, "To raise it to %" PRIu64 ", run kvctl cluster upgrade. That cannot be undone.\n", newest);
}

/*
 * A NodeAsk that stores the cluster's feature level in *found. A user without the permission monitor learns only the
 * version. Then *found becomes 0 for release 0.1, which lacks level 3, and otherwise stays as it is.
 */
static bool
ask_for_level(kv_client *node, kv_bytes address, void *found)
{
	kv_value text = { 0 };
	uint64_t level = 0;
	kv_info info;
	Table m;

	(void) address;
	if (node == NULL)
		return false;
	kv_get_info(node, &info);
	if (kv_cluster(node, KV_CLUSTER_STATUS, NULL, NULL, 0, 0, &text) == KV_OK)
		(void) open_members(text.data, &m, &level);
	kv_value_free(&text);
	if (level != 0 || strncmp(info.server_version, "0.1.", 4) == 0)
		*(uint64_t *) found = level;
	return true;
}

bool
releases_shard_advice(kv_client *client, const char *only, uint64_t level, char *out, size_t size)
{
	char names[NAMES_MAX] = "";
	bool own = false;
	kv_shard_map map;
	int n = 0;

	if (kv_shards(client, 0, &map) == KV_OK && map.shard_count > 1)
		for (size_t i = 0; i < map.shard_count; i++) {
			uint64_t found = UINT64_MAX;

			if (only == NULL || strcmp(only, map.shards[i].name) == 0)
				(void) shard_ask_nodes(client, map.shards[i].addresses, ask_for_level, &found);
			if (found >= level)
				continue;
			add_name(names, map.shards[i].name);
			own = own || map.shards[i].id == map.self;
			n++;
		}
	kv_shards_free(&map);
	snprintf(out, size, own ? "upgrade shard%s %s" : "upgrade the other shard%s, %s", n > 1 ? "s" : "",
			 names);
	return n > 0;
}

bool
releases_lack_level(kv_client *client, uint64_t level)
{
	char advice[NAMES_MAX];
	uint64_t found = UINT64_MAX;

	(void) ask_for_level(client, kv_str(""), &found);
	return found < level || releases_shard_advice(client, NULL, level, advice, sizeof advice);
}
