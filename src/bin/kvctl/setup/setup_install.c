/*
 * setup_install.c - kvctl setup install: a bundle becomes a running node (setup.h). kvctl.
 *
 * A *bundle* is the file that kvctl setup has made for one node, with its key, certificates, secret and settings. This
 * command writes them into the data directory, starts the server, and has it found or join the cluster.
 *
 * The bundle and the directory are checked before the first change, so that a mistake overwrites no data. The command
 * can be repeated, after a failure or to renew certificates. It recognises its node by the private key in the
 * directory, keeps the data and the settings, replaces the certificates, and does the steps that are left.
 */
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "terminal/answer_table.h"
#include "port/clock.h"
#include "port/config_files.h"
#include "port/fs.h"
#include "port/net.h"
#include "setup_founding.h"

#define PREVIOUS_DIR CONFIG_SETUP_DIR "/previous"
/* The timeout for asking the other nodes whether they are a cluster. */
#define ASK_MS 3000
#define PAUSE_MS 300
#define JOIN_MS 60000

static const char *
part(const SetupNode *in, BundlePart which)
{
	return (const char *) in->bundle.part[which].data;
}

/* ---- checks */

static Status
refuse_data(const SetupNode *in, const char *what)
{
	return status_fail(ST_USAGE,
					   "%s has %s, which setup does not overwrite: stop its server and move the directory "
					   "away, or name another one with -D",
					   in->dir, what);
}

static Status
check_unused(SetupNode *in)
{
	PidFile p;

	if (pidfile_read(in->dir, &p) != ST_OK)
		return refuse_data(in, "the data of a server");
	KV_TRY(node_ask(in, WORDS("redis", "INFO", "keyspace")));
	if (strstr((const char *) in->text.data, "keys=") != NULL)
		return refuse_data(in, "a server with keys");
	KV_TRY(node_ask(in, WORDS("user", "list")));
	if (in->text.len > 1)
		return refuse_data(in, "a server with users");
	KV_TRY(node_ask(in, WORDS("config", "get", "peer_port")));
	if (strcmp((const char *) in->text.data, "0\n") != 0)
		return refuse_data(in, "a node of a cluster");
	in->has_unused = true;
	return ST_OK;
}

static bool
stays(const char *name)
{
	return strcmp(name, CONFIG_SETUP_DIR) == 0 || strcmp(name, "lost+found") == 0;
}

/* An FsListFn that fails at any file in the data directory, except for setup's own folder and lost+found. */
static Status
refuse_file(void *install, const char *name)
{
	return stays(name) ? ST_OK : refuse_data(install, name);
}

static Status
check_directory(SetupNode *in)
{
	SetupPath key = setup_path(in->keys.text, bundle_part_names[BUNDLE_KEY]);
	bool has_data = fs_is_file(setup_path(in->dir, "kvd.control").text);
	Status st;

	if (fs_is_file(key.text)) {
		KV_TRY(setup_read_file(key.text, &in->text));
		in->is_installed = has_data;
		return slice_eq(slice_buf(&in->text), slice_buf(&in->bundle.part[BUNDLE_KEY]))
				   ? ST_OK
				   : status_fail(ST_USAGE,
								 "%s has the key of another node than this %s: copy the right bundle. "
								 "Only to replace the node here, stop it and move the directory away",
								 in->dir, part(in, BUNDLE_NAME));
	}
	st = has_data ? check_unused(in) : fs_list(in->dir, refuse_file, in);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static bool
is_this_machine(const char *host)
{
	NetAddress address;
	bool named;
	int n;

	return net_resolve(host, 1, &address, 1, &n, &named) == ST_OK && net_is_here(host);
}

static Status
choose_point(SetupNode *in, const Args *a)
{
	for (int i = SETUP_TIME; i <= SETUP_BACKUP; i++) {
		if (a->option[i] == NULL)
			continue;
		if (in->point != NULL)
			return status_fail(ST_USAGE, "give only one of --time, --lsn and --backup");
		in->point_option = command_find("setup")->option[i].name;
		in->point = a->option[i]->data;
		if (in->backups == NULL)
			return status_fail(ST_USAGE, "%s needs --restore FOLDER", in->point_option);
	}
	return ST_OK;
}

static Status
check_all(SetupNode *in, const Args *a)
{
	KV_TRY(choose_point(in, a));
	KV_TRY(bundle_read(a->positional[1].data, &in->bundle));
	KV_TRY(setup_parse_address(part(in, BUNDLE_ADDRESS), &in->at));
	KV_TRY(certificate_check_time(slice_buf(&in->bundle.part[BUNDLE_CERTIFICATE]), &in->days));
	KV_TRY(founding_plan(in, a));
	KV_TRY(node_find_owner(in));
	KV_TRY(check_directory(in));
	if (in->is_installed && in->backups != NULL)
		return refuse_data(in, "the data of a node");
	if (in->is_installed || a->option[SETUP_ANY_HOST] != NULL || is_this_machine(in->at.host))
		return ST_OK;
	return status_fail(ST_USAGE,
					   "the bundle is for %s, which is not this machine: copy the right one, or add "
					   "--any-host if that address is translated",
					   in->at.host);
}

/* ---- files */

/* An FsListFn that moves a file of the unused server into PREVIOUS_DIR. */
static Status
move_aside(void *install, const char *name)
{
	const char *dir = ((const SetupNode *) install)->dir;

	return stays(name) ? ST_OK
					   : fs_rename(setup_path(dir, name).text,
								   setup_path(setup_path(dir, PREVIOUS_DIR).text, name).text);
}

/* Writes one part of the bundle as a file. Only the certificates ever replace an existing one. */
static Status
write_part(const SetupNode *in, BundlePart which)
{
	const char *dir = which == BUNDLE_SETTINGS ? in->dir : in->keys.text, *name = bundle_part_names[which];

	if (which != BUNDLE_CERTIFICATE && which != BUNDLE_CA &&
		(in->is_installed || fs_is_file(setup_path(dir, name).text)))
		return ST_OK;
	return setup_write_file(dir, name, slice_buf(&in->bundle.part[which]));
}

/*
 * Writes the bundle's files, and initializes a new data directory. The password's file is then deleted, because the
 * server reads it only when it initializes the directory.
 */
static Status
write_files(SetupNode *in)
{
	char kvd[CTL_PATH_MAX];

	KV_TRY(fs_mkdir(in->keys.text));
	if (in->has_unused) {
		KV_TRY(fs_mkdir(setup_path(in->dir, PREVIOUS_DIR).text));
		KV_TRY(fs_list(in->dir, move_aside, in));
		KV_TRY(fs_sync_dir(in->dir));
	}
	for (int i = in->backups != NULL ? BUNDLE_KEY : BUNDLE_PASSWORD; i < BUNDLE_PARTS; i++)
		KV_TRY(write_part(in, (BundlePart) i));
	KV_TRY(founding_write(in));
	if (in->is_installed || in->backups != NULL)
		return ST_OK;
	kvd_path(in->ctl, kvd, sizeof kvd);
	/* This variable would override kvd.conf. */
	(void) unsetenv("KVD_FIRST_AUTH");
	if (freopen("/dev/null", "w", stdout) == NULL)
		return status_fail_errno(ST_USAGE, "cannot open /dev/null");
	KV_TRY(node_run_program(
		WORDS(kvd, "-D", in->dir, "--init-only", bundle_is_for_standby(&in->bundle) ? "--join" : NULL)));
	return fs_unlink(setup_path(in->keys.text, bundle_part_names[BUNDLE_PASSWORD]).text);
}

static Status
make_directory(SetupNode *in)
{
	if (in->has_unused)
		KV_TRY(node_stop(in));
	KV_TRY(fs_mkdir(in->dir));
	KV_TRY(fs_sync_dir(setup_path(in->dir, "..").text));
	if (in->is_service && chown(in->dir, in->user, in->group) != 0)
		return status_fail_errno(ST_USAGE, "cannot give %s to the user kvd", in->dir);
	return node_run_as_owner(in, write_files, "the installation");
}

/* Runs kvd --restore as the calling user, who can read the backups. kvd gives the files to the directory's owner. */
static Status
restore_data(const SetupNode *in)
{
	char kvd[CTL_PATH_MAX];

	kvd_path(in->ctl, kvd, sizeof kvd);
	return node_run_program(WORDS(kvd, "-D", in->dir, "--restore", in->backups, in->point_option, in->point));
}

/* ---- the start */

static bool
waits_for_cluster(const SetupNode *in)
{
	PidFile p;

	return pidfile_read(in->dir, &p) == ST_OK && strcmp(p.state, "waiting") == 0;
}

/*
 * Runs a command of kvctl at the other nodes, as the administrator. The login is removed from the environment
 * afterwards, so that no server inherits it.
 */
static Status
ask_others(SetupNode *in, Ctl as, const char *const *words)
{
	Status st;

	if (setenv("KVD_SSLROOTCERT", setup_path(in->keys.text, bundle_part_names[BUNDLE_CA]).text, 1) != 0 ||
		setenv("KVD_USER", SETUP_ADMINISTRATOR, 1) != 0 ||
		setenv("KVD_PASSWORD", part(in, BUNDLE_PASSWORD), 1) != 0 || unsetenv("KVD_PASSWORD_FILE") != 0)
		return status_fail_errno(ST_USAGE, "cannot set the environment");
	st = node_run_kvctl(in, as, words);
	(void) unsetenv("KVD_SSLROOTCERT");
	(void) unsetenv("KVD_USER");
	(void) unsetenv("KVD_PASSWORD");
	return st;
}

/* What a running cluster says about this node's name. */
typedef struct Standing {
	bool is_member, has_lost_data;
	/*
	 * The leader's address, or an empty string. The leader is asked next, because only it knows that a member has lost
	 * its data.
	 */
	char leader[SETUP_HOST_MAX + 16];
} Standing;

static Status
ask_standing(SetupNode *in, Standing *s)
{
	enum { NAME, ROLE, ADDRESS = 9, TROUBLE = 11, FIELDS };
	const char *host = s->leader[0] != '\0' ? s->leader : part(in, BUNDLE_OTHERS);

	KV_TRY(ask_others(in, (Ctl){ .host = host, .timeout_ms = ASK_MS, .mute = true }, WORDS("cluster")));
	*s = (Standing){ 0 };
	for (Table t = { .names = FIELDS, .next = (char *) in->text.data }; table_next(&t);) {
		if (strcmp(t.cell[NAME], part(in, BUNDLE_NAME)) == 0) {
			s->is_member = true;
			s->has_lost_data = strstr(t.cell[TROUBLE], "has lost its data") != NULL;
		} else if (strcmp(t.cell[ROLE], "leader") == 0) {
			(void) snprintf(s->leader, sizeof s->leader, "%s", t.cell[ADDRESS]);
		}
	}
	return ST_OK;
}

static bool
knows_leader(SetupNode *in)
{
	PidFile p;

	return pidfile_read(in->dir, &p) == ST_OK &&
		   node_run_kvctl(in, (Ctl){ .dir = in->dir, .timeout_ms = ASK_MS, .mute = true },
						  WORDS("cluster")) == ST_OK &&
		   strstr((const char *) in->text.data, "\tleader\t") != NULL;
}

/*
 * Returns USAGE if the running cluster no longer has this node as a member. After a recovery, the directories of the
 * old cluster would run without being members, and enough of them would elect a second leader. If no node answers, the
 * others may just be down, so the node has to start.
 */
static Status
refuse_former_member(SetupNode *in)
{
	Standing s = { 0 };

	if (!fs_is_file(setup_path(in->dir, "kvd.members").text) || part(in, BUNDLE_OTHERS)[0] == '\0' ||
		knows_leader(in) || ask_standing(in, &s) != ST_OK || s.is_member || s.leader[0] == '\0')
		return ST_OK;
	return status_fail(
		ST_USAGE,
		"%s has the data of a former member: the cluster at %s has no node %s, as after a recovery "
		"or a removal. Stop this node, move the directory away, and repeat this command",
		in->dir, s.leader, part(in, BUNDLE_NAME));
}

/*
 * Returns true if this failure may mean that the cluster has not formed yet. Nodes that wait for their cluster do not
 * listen, and those that are forming it do not serve.
 */
static bool
may_be_unformed(Status st)
{
	return st == ST_CANNOT_CONNECT || st == ST_CLOSED || st == ST_TIMEOUT || st == ST_STARTING ||
		   st == ST_NOT_LEADER;
}

static Status
explain_refusal(const SetupNode *in, Status st)
{
	return status_fail(ST_USAGE, "%s runs, but cannot join, because it cannot ask the other nodes: %s. %s",
					   part(in, BUNDLE_NAME), status_detail(),
					   st == ST_LOGIN_FAILED ? "Put the administrator's password into the folder's "
											   "client/admin.password, run kvctl setup renew, "
											   "and install the new bundle"
											 : "Mend that, and repeat this command");
}

/*
 * Asks the running cluster how this node has to join, and sets *way to "add" or "replace". *way begins as the bundle's
 * value, which may be from before a lost disk or a restore. Unless the bundle says so, a member is replaced only when
 * the leader has found an empty node at its address. *is_answered says whether the cluster has answered.
 */
static Status
correct_way(SetupNode *in, const char **way, bool *is_answered)
{
	uint64_t end_ns = clock_mono_ns() + JOIN_MS * UINT64_C(1000000);
	Standing s = { 0 };

	while (waits_for_cluster(in) && part(in, BUNDLE_OTHERS)[0] != '\0') {
		Status st = ask_standing(in, &s);

		*is_answered = st == ST_OK;
		if (st != ST_OK)
			return may_be_unformed(st) || !waits_for_cluster(in) ? ST_OK : explain_refusal(in, st);
		if (!s.is_member || s.has_lost_data || strcmp(*way, "replace") == 0) {
			*way = s.is_member ? "replace" : "add";
			break;
		}
		if (clock_mono_ns() > end_ns || ctl_interrupted)
			return status_fail(
				ST_USAGE,
				"the cluster has a node %s, but does not reach this one at %s:%u: see kvctl cluster",
				part(in, BUNDLE_NAME), in->at.shown, in->at.peer_port);
		(void) poll(NULL, 0, PAUSE_MS);
	}
	return ST_OK;
}

static Status
join_cluster(SetupNode *in, const char *way)
{
	const char *name = part(in, BUNDLE_NAME);
	bool adds = strcmp(way, "add") == 0;
	bool as_standby = adds && bundle_is_for_standby(&in->bundle);
	char member[256];

	(void) snprintf(member, sizeof member, "%s%c%s:%u", name, adds ? '@' : ' ', in->at.shown,
					in->at.peer_port);
	if (ask_others(in, (Ctl){ .host = part(in, BUNDLE_OTHERS), .timeout_ms = JOIN_MS },
				   adds ? WORDS("cluster", "add", member, as_standby ? "--standby" : NULL)
						: WORDS("cluster", "replace", name, strchr(member, ' ') + 1)) == ST_OK)
		return ST_OK;
	return status_fail(
		ST_USAGE,
		"%s runs, but is no member yet: repeat this command, or run as an administrator: "
		"kvctl cluster %s %s%s. If most voters are lost, first promote a standby or recover a voter "
		"(doc/recovery.md)",
		name, way, member, as_standby ? BUNDLE_STANDBY : "");
}

/* Starts the node, and has it join the cluster if necessary. *state gets a phrase that tells the user the result. */
static Status
start_node(SetupNode *in, const char **state)
{
	bool is_standby = bundle_is_for_standby(&in->bundle), is_answered = false;
	const char *way = part(in, BUNDLE_JOINS);

	if (is_standby)
		way = slice_has_prefix(slice_str(way), slice_str("add")) ? "add" : "replace";
	KV_TRY(node_start(in));
	KV_TRY(correct_way(in, &way, &is_answered));
	*state = is_standby && !in->is_installed ? "runs as a standby" : "runs";
	if (!waits_for_cluster(in))
		return ST_OK;
	*state = "runs, and the cluster forms as soon as all its nodes do";
	in->waits = strcmp(way, "found") == 0;
	if (in->waits)
		return ST_OK;
	*state = "runs, and joins as a standby as soon as all nodes of the folder do";
	if (is_standby && !is_answered && (founding_awaits_standby(in) || !waits_for_cluster(in)))
		return ST_OK;
	/* The cluster may have been founded just now, with this node. */
	if (is_standby && !is_answered) {
		KV_TRY(correct_way(in, &way, &is_answered));
		if (!waits_for_cluster(in))
			return ST_OK;
	}
	*state = is_standby ? "has joined the cluster as a standby, and copies the data"
						: "has joined the cluster, and votes when it has copied the data";
	return join_cluster(in, way);
}

static Status
install(SetupNode *in, const Args *a)
{
	const char *state = "is installed";
	FILE *out = in->ctl->out.file;

	KV_TRY(check_all(in, a));
	if (a->listed > 0 && (!in->is_installed || waits_for_cluster(in)))
		KV_TRY(founding_check_no_cluster(in));
	if (in->is_installed && a->option[SETUP_NO_START] == NULL)
		KV_TRY(refuse_former_member(in));
	KV_TRY(make_directory(in));
	if (in->backups != NULL)
		KV_TRY(restore_data(in));
	if (a->option[SETUP_NO_START] == NULL)
		KV_TRY(start_node(in, &state));
	if (in->ctl->quiet)
		return ST_OK;
	if (in->has_unused)
		terminal_printf(
			out, "The empty server that ran here was moved to %s/" PREVIOUS_DIR ", with its settings.\n",
			in->dir);
	terminal_printf(out, "%s %s. Its certificate is valid for %d days.\n", part(in, BUNDLE_NAME), state,
					in->days);
	if (in->waits)
		founding_explain(in, out);
	if (in->backups != NULL)
		terminal_printf(out,
						"It has the bundle's settings. Next, install the other bundles without --restore.\n");
	terminal_printf(out, "The bundle has secrets, so delete the copy that you made for this machine.\n");
	return ST_OK;
}

int
setup_install(Ctl *ctl, const Args *a)
{
	SetupNode in = node_of(ctl);
	Status st;

	in.backups = a->option[SETUP_RESTORE] != NULL ? a->option[SETUP_RESTORE]->data : NULL;
	in.keys = setup_path(in.dir, CONFIG_SETUP_DIR);
	st = install(&in, a);
	bundle_free(&in.bundle);
	buf_free(&in.founding);
	buf_free(&in.text);
	return st == ST_OK ? EXIT_DONE : ctl_fail_hint(ctl, ST_USAGE, "");
}
