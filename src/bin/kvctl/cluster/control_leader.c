/*
 * control_leader.c - kvctl start waits until the started node's cluster has a leader, or says why it has none.
 *
 * A node reports that it is ready before a leader is elected, so a script's next command could fail. Therefore kvctl
 * polls the node for up to ten seconds. But when nodes are started one after the other, the first has no majority, and
 * no election can succeed. Then kvctl waits only briefly, and says how many nodes are needed.
 */
#include <stdlib.h>
#include <time.h>

#include "terminal/answer_table.h"
#include "kvctl.h"
#include "port/clock.h"

/* How long kvctl waits for a leader while a majority of the voters runs. */
#define ELECTION_MS 10000
/* How long kvctl waits for a leader while no majority of the voters can be reached. */
#define ALONE_MS 1500
#define LOOK_MS 50
#define LINE_SIZE 512

/* The voters as the node sees them. */
typedef struct Members {
	int n, up;
	bool leader;
} Members;

/* Asks the node for its voters and its leader. Returns false if it does not tell them. */
static bool
look(kv_client *client, Members *m)
{
	kv_value text = { 0 };
	char *second = NULL;
	Table t;

	*m = (Members){ 0 };
	if (kv_cluster(client, KV_CLUSTER_STATUS, NULL, NULL, 0, 0, &text) == KV_OK)
		second = table_behind(text.data);
	if (second != NULL) {
		table_open(&t, text.data);
		m->leader = table_next(&t) && cell(&t, "leader")[0] != '\0';
		table_open(&t, second);
		while (table_next(&t)) {
			if (strcmp(cell(&t, "role"), "standby") == 0 || strcmp(cell(&t, "role"), "learner") == 0)
				continue;
			m->n++;
			m->up += strcmp(cell(&t, "state"), "down") != 0;
		}
	}
	kv_value_free(&text);
	return second != NULL;
}

static kv_client *
connect_to(const Ctl *ctl, const PidFile *p)
{
	char server[CTL_PATH_MAX], uri[CTL_PATH_MAX + 32];
	kv_client *c;

	if (address_of_directory(ctl, p, server, sizeof server) != ST_OK)
		return NULL;
	snprintf(uri, sizeof uri, "%s&timeout=2s&admin=yes", server);
	if (kv_open(&c, uri, "kvctl") != KV_OK)
		return NULL;
	if (ctl_key_login(ctl->dir, c) == KV_OK && kv_reconnect(c) == KV_OK)
		return c;
	kv_close(c);
	return NULL;
}

void
leader_await(const Ctl *ctl, const PidFile *p, char *out, size_t size)
{
	struct timespec pause = { 0, LOOK_MS * 1000000L };
	uint64_t began = clock_mono_ns();
	kv_client *c = connect_to(ctl, p);
	Members m = { 0 };
	kv_info info;

	out[0] = '\0';
	if (c == NULL)
		return;
	kv_get_info(c, &info);
	while (info.role != KV_ROLE_LEADER && !ctl_interrupted && look(c, &m) && !m.leader) {
		uint64_t most_ms = m.up > m.n / 2 ? ELECTION_MS : ALONE_MS;

		if (clock_mono_ns() - began >= most_ms * 1000000)
			break;
		nanosleep(&pause, NULL);
	}
	kv_close(c);
	if (m.n > 0 && !m.leader)
		snprintf(out, size, "; it has no leader yet, which takes %d of its %d nodes: %d can be reached",
				 m.n / 2 + 1, m.n, m.up);
}

void
waits_for(const char *log, char *out, size_t size)
{
	char line[LINE_SIZE], last[LINE_SIZE] = "";
	FILE *f = fopen(log, "r");

	while (f != NULL && fgets(line, sizeof line, f) != NULL)
		if (strncmp(line, "waiting ", 8) == 0 || strncmp(line, "still waiting ", 14) == 0)
			snprintf(last, sizeof last, "%s", line);
	if (f != NULL)
		fclose(f);
	last[strcspn(last, "\n")] = '\0';
	snprintf(out, size, "%s", last[0] != '\0' ? last : "its log says what is missing");
}
