/*
 * setup_founding.c - kvctl setup install: lists the nodes that must be empty before a new cluster is founded.
 *
 * The first voting node bootstraps (*founds*) a cluster once the other nodes have answered that they have no data.
 * Asking only the voters is unsafe: after their loss, a *standby*, a replica without a vote, may have been promoted.
 * Reinstalled voters would then start a second, empty cluster beside it.
 *
 * So this file reads the standbys from the node's *bundle*, the configuration file that kvctl setup has made for it,
 * and tells the server to wait for them, too. --without exempts a node that is gone for good.
 */
#include "setup_founding.h"

#include <stdlib.h>

#include "port/config_files.h"
#include "port/fs.h"
#include "port/net.h"

#define LIST_MAX 4096
#define NODE_MAX (SETUP_HOST_MAX + 64)
#define PROBE_MS 2000

/*
 * Copies the list NAME@HOST:PEER_PORT,... that follows `after` in the bundle's settings. Returns false if that is
 * missing.
 */
static bool
read_list(const SetupNode *in, const char *after, char list[LIST_MAX])
{
	const char *at = strstr((const char *) in->bundle.part[BUNDLE_SETTINGS].data, after);

	list[0] = '\0';
	if (at == NULL)
		return false;
	at += strlen(after);
	(void) snprintf(list, LIST_MAX, "%.*s", (int) strcspn(at, "'\n"), at);
	return true;
}

static bool
next_node(const char **list, char node[NODE_MAX])
{
	size_t len = strcspn(*list, ",");

	(void) snprintf(node, NODE_MAX, "%.*s", (int) len, *list);
	*list += len + ((*list)[len] == ',');
	return len > 0;
}

static bool
has_name(const char *node, const char *name)
{
	return strncmp(node, name, strlen(name)) == 0 && node[strlen(name)] == '@';
}

static int
count_nodes(const char *list)
{
	char node[NODE_MAX];
	int n = 0;

	while (next_node(&list, node))
		n++;
	return n;
}

/* Returns the number of a node such as n3@HOST:PEER_PORT, or 0 for the empty text at the end of a list. */
static long
number_of(const char *node)
{
	return node[0] != '\0' ? strtol(node + 1, NULL, 10) : 0;
}

/*
 * Infers the list of standbys for a bundle of an earlier release, which has only the standbys' ports for clients, mixed
 * with those of the other voters. Both lists are in the order of the nodes' numbers, so a standby lies where the
 * voters' numbers have a gap. After a wrong guess of its peer port the founder waits, and says for which address.
 */
static Status
guess_standbys(const SetupNode *in, const char *voters, char list[LIST_MAX])
{
	const char *others = (const char *) in->bundle.part[BUNDLE_OTHERS].data;
	int missing = count_nodes(others) + 1 - count_nodes(voters);
	char node[NODE_MAX], voter[NODE_MAX], address[NODE_MAX];
	long number = 1;
	SetupAddress at;

	(void) next_node(&voters, voter);
	while (missing > 0) {
		const char *rest = others, *voter_address = voter + strcspn(voter, "@");
		bool is_self = has_name(voter, (const char *) in->bundle.part[BUNDLE_NAME].data) &&
					   (number == 1 || number_of(voter) == number);
		size_t len = strlen(list);

		if (!next_node(&rest, node))
			break;
		KV_TRY(setup_parse_address(node, &at));
		(void) snprintf(address, sizeof address, "@%s:%u", at.shown, at.peer_port);
		if (is_self || number_of(voter) == number || strcmp(voter_address, address) == 0) {
			number = number_of(voter) + 1;
			(void) next_node(&voters, voter);
		} else {
			(void) snprintf(list + len, LIST_MAX - len, "%sn%ld%s", len > 0 ? "," : "", number++, address);
			missing--;
		}
		others = is_self ? others : rest;
	}
	return ST_OK;
}

static Status
read_nodes(const SetupNode *in, char voters[LIST_MAX], char standbys[LIST_MAX])
{
	(void) read_list(in, "\ncluster_members = '", voters);
	if (read_list(in, "\n" BUNDLE_STANDBYS_LINE, standbys) || voters[0] == '\0')
		return ST_OK;
	return guess_standbys(in, voters, standbys);
}

static bool
is_left_out(const Args *a, const char *node)
{
	for (int i = 0; i < a->listed; i++)
		if (has_name(node, a->list[i]))
			return true;
	return false;
}

static bool
is_listed(const char *list, const char *name)
{
	char node[NODE_MAX];

	while (next_node(&list, node))
		if (has_name(node, name))
			return true;
	return false;
}

static Status
check_left_out(const SetupNode *in, const char *name, const char *voters, const char *standbys)
{
	if (!has_name(voters, (const char *) in->bundle.part[BUNDLE_NAME].data))
		return status_fail(ST_USAGE, "only the first voter founds the cluster: use --without on its machine");
	if (has_name(voters, name))
		return status_fail(ST_USAGE, "--without %s names this node itself", name);
	if (!is_listed(voters, name) && !is_listed(standbys, name))
		return status_fail(ST_USAGE, "--without %s: the nodes of this bundle are %s%s%s", name, voters,
						   standbys[0] != '\0' ? "," : "", standbys);
	return ST_OK;
}

Status
founding_plan(SetupNode *in, const Args *a)
{
	char voters[LIST_MAX], standbys[LIST_MAX], node[NODE_MAX];

	KV_TRY(read_nodes(in, voters, standbys));
	for (int i = 0; i < a->listed; i++)
		KV_TRY(check_left_out(in, a->list[i], voters, standbys));
	for (const char *list = voters; next_node(&list, node);)
		if (is_left_out(a, node))
			KV_TRY(buf_printf(&in->founding, CONFIG_FOUNDING_WITHOUT "%s\n", node));
	for (const char *list = standbys; next_node(&list, node);)
		if (!is_left_out(a, node))
			KV_TRY(buf_printf(&in->founding, CONFIG_FOUNDING_STANDBY "%s\n", node));
	return ST_OK;
}

Status
founding_write(SetupNode *in)
{
	if (in->founding.len == 0 && !fs_is_file(setup_path(in->dir, CONFIG_FOUNDING_FILE).text))
		return ST_OK;
	return setup_write_file(in->dir, CONFIG_FOUNDING_FILE, slice_buf(&in->founding));
}

static bool
listens(const char *address, bool at_peer_port)
{
	SetupAddress at;
	int fd;

	if (setup_parse_address(address, &at) != ST_OK ||
		net_connect(at.host, (uint16_t) (at_peer_port ? at.peer_port : at.port), PROBE_MS, &fd) != ST_OK)
		return false;
	net_close(fd);
	return true;
}

/* A node that has no cluster listens for other nodes, but not for clients. */
bool
founding_awaits_standby(const SetupNode *in)
{
	const char *others = (const char *) in->bundle.part[BUNDLE_OTHERS].data, *at;
	char founder[LIST_MAX], first[NODE_MAX];

	if (!next_node(&others, first) || listens(first, false))
		return false;
	at = read_list(in, "\n" BUNDLE_FOUNDER_LINE, founder) ? strchr(founder, '@') : NULL;
	return at != NULL ? listens(at + 1, false) : listens(first, true);
}

Status
founding_check_no_cluster(const SetupNode *in)
{
	char node[NODE_MAX];

	for (const char *list = (const char *) in->bundle.part[BUNDLE_OTHERS].data; next_node(&list, node);)
		if (listens(node, false))
			return status_fail(
				ST_USAGE,
				"the node at %s runs and may have data, so --without could found a second cluster. "
				"To join that node, leave the option out. To begin without its data, stop it first",
				node);
	return ST_OK;
}

void
founding_explain(const SetupNode *in, FILE *out)
{
	char voters[LIST_MAX], standbys[LIST_MAX];

	if (read_nodes(in, voters, standbys) == ST_OK && standbys[0] != '\0')
		terminal_printf(
			out,
			"That includes the standbys, which may have data: %s. If one has been promoted, repeat this "
			"command when it can be reached. If one is missing for good, add --without NAME on the "
			"first voter's machine.\n",
			standbys);
}
