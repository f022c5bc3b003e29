/*
 * doctor.c - asks each node of each shard for its metrics and settings, and applies the checklist to them.
 *
 * kvctl doctor tells an operator what is broken or unfit for production. The *checklist* has the rules
 * (common/checklist.h), and a *finding* is a violated rule with the command that fixes it.
 *
 * The members of a shard come from its leader, or from any node if the leader cannot be asked. Whatever cannot be
 * asked becomes a finding, so an incomplete run never looks like a clean one.
 */
#include "doctor.h"

#include <stdlib.h>
#include <time.h>

#include "kv_raw.h"
#include "cluster/member_view.h"
#include "port/clock.h"
#include "port/net_unix.h"

#define LOOK_NS 500000000L

typedef struct Visit {
	Doctor *doctor;
	/* The name of the shard that is being checked. It is empty without shards. */
	const char *shard;
	/* A client of the first node of this shard that has answered. */
	kv_client *entry;
	MemberView of_entry, of_leader;
	/* The list of members to use: the leader's if it could be asked, and otherwise the entry node's. */
	const MemberView *view;
	/* The name of the node that is being checked. */
	char where[DOCTOR_NAME];
	/* True if the node that is being checked does not run as a service of systemd. */
	bool lacks_service;
} Visit;

static void
add_unchecked(const Visit *v, Status st, const char *address)
{
	DoctorFinding f = { .severity = SEVERITY_UNCHECKED, .check = "nodes" };

	snprintf(f.text, sizeof f.text, "%s",
			 st == ST_LOGIN_NEEDED ? "a login is needed, and -D logs in only at its own node"
								   : status_detail());
	if (st == ST_DENIED)
		snprintf(f.fix, sizeof f.fix, "kvctl user grant NAME --monitor  # as an administrator");
	else if (st == ST_STARTING)
		snprintf(f.fix, sizeof f.fix, "kvctl cluster  # shows when it is in step");
	else if (st == ST_LOGIN_NEEDED || st == ST_LOGIN_FAILED || st == ST_TLS_NEEDED)
		snprintf(f.fix, sizeof f.fix,
				 "KVD_USER=NAME KVD_PASSWORD_FILE=FILE KVD_SSLROOTCERT=ca.pem kvctl -h HOST doctor");
	else
		snprintf(f.fix, sizeof f.fix, "kvctl -h %s doctor  # when it is up, from a machine that reaches it",
				 address[0] != '\0' ? address : "HOST");
	doctor_add(v->doctor, v->where, &f);
}

static const char *
name_of_cluster(const Visit *v)
{
	return v->shard[0] != '\0' ? v->shard : "cluster";
}

/*
 * Writes `fix` to out->fix with the real data directory in place of "-D DIR", because the checklist does not know it.
 */
static void
fill_in_directory(const char *fix, const char *dir, DoctorFinding *out)
{
	const char *option = strstr(fix, "-D DIR ");

	if (option == NULL || dir == NULL || strchr(dir, '\'') != NULL || strlen(dir) > CONFIG_TEXT_MAX)
		return;
	snprintf(out->fix, sizeof out->fix, "%.*s-D '%s'%s", (int) (option - fix), fix, dir,
			 option + strlen("-D DIR"));
}

static void
add_finding(const Visit *v, const ChecklistFinding *f, bool is_told)
{
	DoctorFinding copy = { .severity = f->severity, .check = f->check, .is_told = is_told };

	memcpy(copy.text, f->text, sizeof f->text);
	memcpy(copy.fix, f->fix, sizeof f->fix);
	if (!is_told)
		fill_in_directory(f->fix, v->doctor->ctl->dir, &copy);
	else if (v->lacks_service)
		checklist_avoid_systemctl(copy.fix, sizeof copy.fix);
	if (strstr(f->text, CHECKLIST_SILENT) != NULL)
		v->doctor->silence = copy;
	else
		doctor_add(v->doctor, f->of_cluster ? name_of_cluster(v) : v->where, &copy);
}

/* A ChecklistReport for the findings of the checklist that kvctl runs itself. */
static void
take_own_finding(void *arg, const ChecklistFinding *f)
{
	add_finding(arg, f, false);
}

/* A ChecklistReport for the findings that a server reports. */
static void
take_finding(void *arg, const ChecklistFinding *f)
{
	add_finding(arg, f, true);
}

/*
 * A ChecklistReport that keeps only a server's findings about itself. Those about its whole shard come from one node.
 */
static void
take_node_finding(void *arg, const ChecklistFinding *f)
{
	if (!f->of_cluster)
		take_finding(arg, f);
}

static Status
read_metrics(kv_client *client, const char *prefix, Checklist *c)
{
	kv_value text = { 0 };
	Status st = (Status) kv_stats(client, prefix, &text);
	char *rest = NULL, *line = st == ST_OK ? strtok_r(text.data, "\n", &rest) : NULL;

	for (; line != NULL; line = strtok_r(NULL, "\n", &rest)) {
		char *value = strchr(line, ' ');

		if (value != NULL) {
			*value++ = '\0';
			checklist_take_metric(c, line, strtoull(value, NULL, 10));
		}
	}
	kv_value_free(&text);
	return st;
}

static DoctorNode *
append_node(const Visit *v, kv_client *client)
{
	DoctorNode **end = &v->doctor->nodes, *node = calloc(1, sizeof *node);
	kv_info info;

	if (node == NULL)
		return NULL;
	kv_get_info(client, &info);
	snprintf(node->name, sizeof node->name, "%s", v->where);
	snprintf(node->version, sizeof node->version, "%s", info.server_version);
	if (net_unix_is_path(info.host))
		snprintf(node->address, sizeof node->address, "%s", info.host);
	else
		snprintf(node->address, sizeof node->address, strchr(info.host, ':') != NULL ? "[%s]:%u" : "%s:%u",
				 info.host, info.port);
	while (*end != NULL)
		end = &(*end)->next;
	*end = node;
	return node;
}

static Status
check_node(Visit *v, kv_client *client, bool with_cluster)
{
	Config settings = { 0 };
	Checklist c = { .settings = &settings, .now_ms = clock_wall_ms(), .report = take_own_finding, .arg = v };
	DoctorNode *node = append_node(v, client);

	if (node == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory");
	KV_TRY(read_metrics(client, NULL, &c));
	KV_TRY(read_metrics(client, CHECKLIST_LEADER_PORT, &c));
	KV_TRY((Status) kv_config_list(client, NULL, &node->text));
	KV_TRY(doctor_read_settings(node, &settings));
	/* The path of a socket may have spaces. */
	c.address = settings.redis_only ? "HOST" : node->address;
	v->lacks_service = node->lacks_service = checklist_lacks_service(&c);
	c.alarm = v->view->alarm;
	c.members = with_cluster ? v->view->members : 0;
	memcpy(c.member, v->view->member, sizeof c.member);
	KV_TRY(doctor_await_recovery(v->doctor, client));
	KV_TRY(doctor_ask_findings(client, with_cluster ? take_finding : take_node_finding, v));
	checklist_run(&c);
	v->doctor->node_count++;
	return ST_OK;
}

/*
 * Checks member i of the shard. The entry node is asked on its open connection, because its advertised address may be
 * unreachable from here.
 */
static void
check_member(Visit *v, int i)
{
	const char *name = v->view->member[i].name;
	kv_client *node = NULL;
	MemberView own = { 0 };
	Status st = strcmp(name, v->of_entry.node) == 0
					? ST_OK
					: member_view_open(v->doctor->ctl, v->view, i, &node, &own);

	snprintf(v->where, sizeof v->where, "%s%s%s", v->shard, v->shard[0] != '\0' ? "/" : "", name);
	if (st == ST_OK)
		st = check_node(v, node != NULL ? node : v->entry, strcmp(name, v->view->node) == 0);
	if (st != ST_OK)
		add_unchecked(v, st, v->view->address[i]);
	kv_value_free(&own.text);
	kv_close(node);
}

/*
 * Points v->view at the leader's list of members, or else at the entry node's. check_member() reports an unreachable
 * leader.
 */
static void
choose_view(Visit *v)
{
	const MemberView *first = v->view = &v->of_entry;
	kv_client *leader = NULL;

	for (int i = 0; i < first->members && leader == NULL && strcmp(first->node, first->leader) != 0; i++)
		if (strcmp(first->member[i].name, first->leader) == 0 &&
			member_view_open(v->doctor->ctl, v->view, i, &leader, &v->of_leader) == ST_OK)
			v->view = &v->of_leader;
	kv_close(leader);
}

static bool
lacks_learner(const MemberView *v)
{
	for (int i = 0; i < v->members; i++)
		if (v->member[i].down && !v->member[i].voter && !v->member[i].standby)
			return true;
	return false;
}

/*
 * Reads the shard's members, and waits for a learner that is down. A new node restarts to join and to install its copy,
 * so it counts as down only if it stays away.
 */
static Status
read_settled_view(Visit *v)
{
	uint64_t wait_ms = v->doctor->ctl->timeout_ms > 0 ? v->doctor->ctl->timeout_ms : CTL_TIMEOUT_MS;
	uint64_t deadline_ns = clock_mono_ns() + wait_ms * 1000000;

	for (;;) {
		KV_TRY(member_view_read(v->entry, &v->of_entry));
		choose_view(v);
		if (!lacks_learner(v->view) || ctl_interrupted || clock_mono_ns() >= deadline_ns)
			return ST_OK;
		nanosleep(&(struct timespec){ 0, LOOK_NS }, NULL);
	}
}

/* Checks all nodes of one shard. `addresses` is empty for the shard that kvctl is connected to. */
static void
check_shard(Doctor *d, const char *shard, const char *addresses)
{
	Visit v = { .doctor = d, .shard = shard, .entry = d->ctl->client };
	Status st = addresses[0] != '\0' ? (Status) kv_raw_open(&v.entry, d->ctl->client, addresses) : ST_OK;

	snprintf(v.where, sizeof v.where, "%s", name_of_cluster(&v));
	if (st == ST_OK)
		st = read_settled_view(&v);
	if (st == ST_OK) {
		for (int i = 0; i < v.view->members && !ctl_interrupted; i++)
			check_member(&v, i);
	} else {
		add_unchecked(&v, st, addresses);
		d->misses_shard = true;
	}
	if (addresses[0] != '\0')
		kv_close(v.entry);
	kv_value_free(&v.of_entry.text);
	kv_value_free(&v.of_leader.text);
}

static void
check_shards(Doctor *d)
{
	kv_shard_map map;
	int code = kv_shards(d->ctl->client, 0, &map);

	if (code != KV_OK)
		add_unchecked(&(Visit){ .doctor = d, .where = "shards" }, (Status) code, "");
	if (code != KV_OK || map.self == 0)
		check_shard(d, "", "");
	else
		for (size_t i = 0; i < map.shard_count && !ctl_interrupted; i++) {
			const kv_shard *s = &map.shards[i];

			if (s->id == map.self)
				check_shard(d, s->name, "");
			else if (!doctor_check_replaced(d, s, i == 0))
				check_shard(d, s->name, s->addresses);
		}
	/*
	 * A silent shard is reported only if both miss it. The doctor may be behind a firewall, and the coordinator shard
	 * may not know yet that a shard is back.
	 */
	if (d->misses_shard && d->silence.text[0] != '\0')
		doctor_add(d, "shards", &d->silence);
	if (code == KV_OK && map.self != 0 && !ctl_interrupted)
		doctor_check_spread(d);
	kv_shards_free(&map);
}

static bool
is_check(const char *name)
{
	char word[32];

	return snprintf(word, sizeof word, " %s ", name) < (int) sizeof word && strchr(name, ' ') == NULL &&
		   strstr(" " CHECKLIST_NAMES " ", word) != NULL;
}

int
run_doctor(Ctl *ctl, const Args *a)
{
	Doctor d = { .ctl = ctl, .args = a };
	int code = EXIT_DONE;

	for (int i = 0; i < a->listed; i++)
		if (!is_check(a->list[i]))
			return ctl_usage(ctl, "--skip %s: expected one of " CHECKLIST_NAMES, a->list[i]);
	if (doctor_check_unformed(&d)) {
		(void) doctor_report(&d);
		buf_free(&d.findings.buf);
		return EXIT_CONNECT;
	}
	ctl->connect_hint =
		"is kvd running? A node that waits for its cluster accepts no clients: on its machine, "
		"run kvctl doctor -D DIR";
	(void) ctl_client(ctl, &code);
	ctl->connect_hint = NULL;
	if (ctl->client == NULL)
		return code;
	check_shards(&d);
	doctor_compare_nodes(&d);
	doctor_check_users(&d);
	if (d.out_of_memory)
		code = ctl_fail(ctl, status_fail(ST_OUT_OF_MEMORY, "out of memory"));
	else
		code = ctl_interrupted ? ctl_fail(ctl, status_fail(ST_CLOSED, "cancelled")) : doctor_report(&d);
	for (DoctorNode *node = d.nodes, *next; node != NULL; node = next) {
		next = node->next;
		kv_value_free(&node->text);
		free(node);
	}
	buf_free(&d.findings.buf);
	return code;
}
