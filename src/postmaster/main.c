/*
 * main.c - kvd: arguments, the data directory, then postmaster_run() or one of the offline modes.
 *
 * Exit codes: 0 done, 1 failed (the reason is on standard error), 2 wrong usage, 3 stopped because
 * durability is in doubt; --check has its own (check_dir.c).
 */
#include <signal.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backend/audit_file.h"
#include "backend/first_auth.h"
#include "backend/resp.h"
#include "backend/shards.h"
#include "backup/timepoint.h"
#include "common/address_secret.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/elog_journal.h"
#include "common/integer.h"
#include "gateway_internal.h"
#include "port/child.h"
#include "port/config_files.h"
#include "port/data_owner.h"
#include "port/fs.h"
#include "port/launcher_shared.h"
#include "port/log_file.h"
#include "port/proc.h"
#include "port/secret.h"
#include "postmaster_internal.h"
#include "storage/kvstore.h"
#include "replication/address.h"
#include "storage/wal_defer.h"

#define PATH_MAX_SHOWN 4096 /* as long as Linux allows a path to be */

typedef struct Arguments {
	const char *dir;
	bool init_only, check, show_config, recover_alone; /* modes that end */
	bool cluster_init, join;                           /* ways to start the first time */
	bool check_config;
	bool yes, fence;
	const char *restore; /* folder; NULL: nothing is restored */
	Wish wish;
	bool snapshot;       /* `restore` names the file of etcdctl snapshot save */
	bool hash;           /* of what is restored */
	const char *gateway; /* URI of --gateway; NULL: this is no gateway */
	const char *import;  /* file of --import-etcd; NULL: nothing is imported */
} Arguments;

static const char help_text[] =
	"kvd " KVD_VERSION " - distributed key-value server\n"
	"\n"
	"usage: kvd -D DIR [-p PORT] [-c NAME=VALUE]... [--cluster-init | --join] [--init-only]\n"
	"       kvd -D DIR --check | --config | --check-config | --recover-alone [--yes]\n"
	"       kvd -D DIR --restore FOLDER [--time TIME | --lsn N | --backup ID]\n"
	"       kvd -D DIR --import-etcd FILE\n"
	"       kvd --gateway URI [-p PORT] [-c NAME=VALUE]...\n"
	"       kvd --make-secret FILE\n"
	"\n"
	"  -D DIR          data directory; kvd creates it if it does not exist\n"
	"  -p PORT         TCP port for clients, short for -c port=PORT; with 0 the system chooses one\n"
	"  -c NAME=VALUE   use this setting for this run, whatever DIR/kvd.conf says\n"
	"  --cluster-init  start the first node of a new cluster; kvd prints how to add the others\n"
	"  --join          start another node for the first time; it waits until kvctl cluster add adds it\n"
	"  --init-only     create the data directory, then end. It saves -c and -p only for a node of a cluster\n"
	"  --check         read all files of a stopped server and report damage. Exit codes: 0 no damage,\n"
	"                  1 something cannot be read, 3 damage, 4 a server runs in DIR\n"
	"  --config        print all settings: name, value, unit, source, default, help\n"
	"  --check-config  check the settings, and the certificates, secret and logs that they name, then end\n"
	"  --recover-alone turn a stopped node into a cluster of one, after the majority of its cluster is lost\n"
	"                  for good. kvd prints what may be lost; it changes something only with --yes\n"
	"  --fence         with --recover-alone: former members that reach this node stop (kvctl setup promote)\n"
	"  --restore FOLDER  make the data directory DIR from a backup (kvctl backup FOLDER), then end\n"
	"  --restore FILE  the same from the file that etcdctl snapshot save has got from a kvd\n"
	"  --time TIME     with --restore: the data as it was then, such as '2026-12-18 14:59:07'; local time, or\n"
	"                  UTC with a Z after it. Without it: the newest data that FOLDER has\n"
	"  --lsn N         with --restore: all writes whose version is below N\n"
	"  --backup ID     with --restore: the data as of the end of this backup; the first digits are enough\n"
	"  --apart         with --restore: restore one shard alone, to inspect it while the others are running\n"
	"  --anyway        like --apart, and allow a time during a handover between shards\n"
	"  --link-for P    with --restore, for kvctl restore: link the backup's files into a temporary directory,\n"
	"                  and check only the keys with the prefix P\n"
	"  --hash          with --restore: print the hash of the contents, as kvctl cluster check does\n"
	"  --import-etcd FILE  make the data directory DIR from a snapshot of etcd (or etcd-export), then end\n"
	"  --gateway URI   serve Redis clients on this machine for the cluster at URI, such as kv://db1,db2,db3, so that\n"
	"                  they notice no failure of a node. A gateway has no data directory, no secret and no login\n"
	"  --make-secret FILE  make a secret for the nodes of a cluster, for the setting peer_secret_file\n"
	"  --help          print this text\n"
	"  --version       print the version, and which optional features this build has\n"
	"\n"
	"Signals:\n"
	"  INT             disconnect the clients and stop\n"
	"  TERM            wait until the clients have disconnected, then stop; as process 1 of a container: like INT\n"
	"  QUIT            stop at once; the next start takes longer, because it replays the log\n"
	"  HUP             read the settings files again\n";

static _Noreturn void
usage(const char *message, const char *what)
{
	char shown[PATH_MAX_SHOWN];

	fprintf(stderr, "kvd: %s%s\nTry \"kvd --help\".\n", message, address_shown(what, shown, sizeof shown));
	exit(EXIT_USAGE);
}

static _Noreturn void
fail(Status st)
{
	(void) address_hide_in_status(ST_USAGE);
	fprintf(stderr, "%skvd: %s\n", elog_journal_prefix(LOG_LEVEL_FATAL), status_detail());
	exit(announce_exit_code(st));
}

static void
must(Status st)
{
	if (st != ST_OK)
		fail(st);
}

static void
set(const char *assignment)
{
	must(config_set_command_line(assignment));
}

/* The value of option argv[*i], which may be stuck to it: "-p7400". */
static const char *
value_of(int argc, char **argv, int *i)
{
	if (argv[*i][2] != '\0')
		return argv[*i] + 2;
	if (*i + 1 >= argc)
		usage("a value is missing after ", argv[*i]);
	return argv[++*i];
}

static bool *
flag_of(Arguments *a, const char *s)
{
	const struct {
		const char *name;
		bool *flag;
	} flags[] = { { "--init-only", &a->init_only }, { "--check", &a->check }, { "--config", &a->show_config },
		{ "--cluster-init", &a->cluster_init }, { "--join", &a->join }, { "--recover-alone", &a->recover_alone },
		{ "--yes", &a->yes }, { "--hash", &a->hash }, { "--anyway", &a->wish.anyway },
		{ "--apart", &a->wish.apart }, { "--check-config", &a->check_config }, { "--fence", &a->fence } };

	for (size_t i = 0; i < sizeof flags / sizeof *flags; i++)
		if (strcmp(flags[i].name, s) == 0)
			return flags[i].flag;
	return NULL;
}

static _Noreturn void
make_secret(const char *path)
{
	char folder[PATH_MAX_SHOWN];

	if (path == NULL)
		usage("name the file to make: ", "--make-secret FILE");
	must(secret_make_file(path));
	snprintf(folder, sizeof folder, "%s", path);
	fs_allow_unsynced_dirs();
	if (fs_sync_dir(dirname(folder)) != ST_OK) /* a user may be allowed to write to a folder, but not to open it */
		fprintf(stderr, "kvd: a power cut may lose %s until you run sync: %s\n", path, status_detail());
	printf("made %s. Copy it to each node of the cluster, readable by kvd's user alone, and name it there:\n"
	       "peer_secret_file = '/path/to/file'\n", path);
	exit(proc_output_end("kvd", 0, EXIT_FATAL));
}

/* The argument behind option argv[*i]. */
static const char *
word_after(int argc, char **argv, int *i)
{
	if (*i + 1 >= argc)
		usage("a value is missing after ", argv[*i]);
	return argv[++*i];
}

static void
parse_restore(int argc, char **argv, int *i, Arguments *a)
{
	const char *option = argv[*i], *value = word_after(argc, argv, i);

	if (value[0] == '\0')
		usage("an empty value follows ", option);
	if (strcmp(option, "--restore") == 0)
		a->restore = value;
	else if (strcmp(option, "--backup") == 0)
		a->wish.backup = value;
	else if (strcmp(option, "--time") == 0 && timepoint_is_backup_id(value))
		a->wish.backup = value;
	else if (strcmp(option, "--time") == 0)
		must(timepoint_ask(value, &a->wish.time_ms));
	else if (!integer_parse_u64(slice_str(value), &a->wish.lsn) || a->wish.lsn == 0)
		usage("--lsn needs a log position, the version of a write: ", value);
}

/* What does not go together. */
static void
check_modes(const Arguments *a)
{
	int modes = a->init_only + a->check + a->show_config + a->recover_alone + (a->restore != NULL);

	if (a->gateway != NULL && (a->dir != NULL || modes + a->cluster_init + a->join + a->check_config > 0 || a->import))
		usage("--gateway works only with -p and -c: a gateway has no data directory", "");
	if (modes > 1)
		usage("use only one of --init-only, --check, --config, --recover-alone and --restore", "");
	if (a->cluster_init + a->join + a->check + a->show_config + a->recover_alone + (a->restore != NULL) > 1)
		usage("--cluster-init and --join are for the first start of a node: use only one of them, and no --check, "
		      "--config, --recover-alone or --restore", "");
	if (a->check_config && modes + a->cluster_init + a->join + (a->import != NULL) > 0)
		usage("--check-config works only with -D and -c", "");
	if (a->import != NULL && modes + a->cluster_init + a->join > 0)
		usage("--import-etcd works only with -D and -c", "");
	if ((a->hash || a->wish.anyway || a->wish.apart) && a->restore == NULL)
		usage("--hash, --apart and --anyway work with --restore only", "");
	if (a->wish.link_for != NULL && a->restore == NULL)
		usage("--link-for works with --restore only", "");
	if (a->fence && !a->recover_alone)
		usage("--fence works with --recover-alone only", "");
	if (a->yes && !a->recover_alone)
		usage("--yes works with --recover-alone only", "");
	if ((a->wish.backup != NULL) + (a->wish.time_ms != 0) + (a->wish.lsn != 0) > 1)
		usage("use only one of --time, --lsn and --backup", "");
	if ((a->wish.backup != NULL || a->wish.time_ms != 0 || a->wish.lsn != 0) && a->restore == NULL)
		usage("--time, --lsn and --backup work with --restore only", "");
}

static void
parse(int argc, char **argv, Arguments *a)
{
	char port[64];

	for (int i = 1; i < argc; i++) {
		const char *s = argv[i];

		if (strncmp(s, "-D", 2) == 0) {
			a->dir = value_of(argc, argv, &i);
		} else if (strncmp(s, "-c", 2) == 0) {
			set(value_of(argc, argv, &i));
		} else if (strncmp(s, "-p", 2) == 0) {
			snprintf(port, sizeof port, "port=%s", value_of(argc, argv, &i));
			set(port);
		} else if (flag_of(a, s) != NULL) {
			*flag_of(a, s) = true;
		} else if (strcmp(s, "--restore") == 0 || strcmp(s, "--backup") == 0 || strcmp(s, "--time") == 0 ||
		           strcmp(s, "--lsn") == 0) {
			parse_restore(argc, argv, &i, a);
		} else if (strcmp(s, "--gateway") == 0) {
			a->gateway = word_after(argc, argv, &i);
		} else if (strcmp(s, "--link-for") == 0) {
			a->wish.link_for = word_after(argc, argv, &i);
		} else if (strcmp(s, "--import-etcd") == 0) {
			if (++i == argc)
				usage("a value is missing after ", s);
			a->import = argv[i];
		} else if (strcmp(s, "--make-secret") == 0) {
			make_secret(i + 1 < argc ? argv[i + 1] : NULL);
		} else if (strcmp(s, "--help") == 0) {
			fputs(help_text, stdout);
			exit(proc_output_end("kvd", 0, EXIT_FATAL));
		} else if (strcmp(s, "--version") == 0) {
			puts("kvd " KVD_VERSION "\nfeatures: " KVD_FEATURES);
			exit(proc_output_end("kvd", 0, EXIT_FATAL));
		} else {
			usage("unknown argument ", s);
		}
	}
	check_modes(a);
	if (a->dir == NULL && !a->show_config && a->gateway == NULL)
		usage("name the data directory: -D DIR", "");
}

static int
print_config(void)
{
	if (config_warning()[0] != '\0')
		elog(LOG_LEVEL_WARNING, "%s", config_warning());
	must(variables_check());
	printf("name\tvalue\tunit\tsource\tdefault\thelp\n");
	for (int i = 0; i < config_count(); i++) {
		ConfigItem item;

		config_item(i, &item);
		printf("%s\t%s\t%s\t%s\t%s\t%s\n", item.name, item.value, item.unit, config_source_name(item.source), item.def,
		       item.help);
	}
	return proc_output_end("kvd", 0, EXIT_FATAL);
}

/* Enter the directory, making it if it is missing; not for wrong settings, though. */
static void
enter(const char *dir, char *abs, size_t size)
{
	Status st = child_enter_dir(dir, abs, size);

	if (st == ST_NOT_FOUND) {
		must(config_apply(slice_of(NULL, 0), slice_of(NULL, 0), false, NULL));
		must(fs_mkdir(dir));
		must(child_enter_dir(dir, abs, size));
		if (fs_sync_dir("..") != ST_OK) /* POSIX promises a new name only after this; who may not read there can't */
			elog(LOG_LEVEL_WARNING, "a power failure may lose the new data directory: %s", status_detail());
	} else
		must(st);
	must(volume_measure());
}

/* Enter a directory that something is to be read from. */
static void
enter_existing(const char *dir, const char *mode, char *abs, size_t size)
{
	Status st = child_enter_dir(dir, abs, size);

	if (st == ST_NOT_FOUND)
		st = status_fail(st, "data directory \"%s\" does not exist; %s needs one that does", dir, mode);
	must(st);
	must(volume_measure());
}

/* A worker would find these only later, and its failure looks like one that another start may mend. */
static void
check_addresses(void)
{
	char peer[MEMBERSHIP_ADDRESS_MAX + 1], client[MEMBERSHIP_ADDRESS_MAX + 1];

	must(unix_socket_check_alone());
	must(exposure_check());
	if (config.port != 0 && config.peer_port != 0)
		must(address_of_self(peer, client));
}

/* What a reload would refuse. A server may run in the directory. */
static int
check_config(const char *dir)
{
	char abs[PATH_MAX_SHOWN];

	enter_existing(dir, "--check-config", abs, sizeof abs);
	must(config_load(".", false, NULL));
	worker_apply_settings();
	must(variables_check());
	must(kvstore_check_compression(config.compression));
	must(secret_load());
	must(certificate_begin());
	must(log_file_check(config.log_file));
	must(audit_file_check());
	check_addresses();
	return 0;
}

/* A size of log files that somebody asked for and does not get should not go unnoticed. */
static void
warn_segment_size(const Control *control)
{
	ConfigItem item;

	config_item(config_find("wal_segment_size"), &item);
	if (item.source == SOURCE_DEFAULT || config_source_is_derived(item.source) ||
	    config.wal_segment_size == (int64_t) control->wal_segment_size)
		return;
	elog(LOG_LEVEL_WARNING, "wal_segment_size = %s (%s) is ignored: this data directory was made with %luMB, which "
	     "can't be changed", item.value, config_source_name(item.source),
	     (unsigned long) (control->wal_segment_size / MB));
}

/* The same of other settings that count only when the directory is made. */
static void
say_what_is_past(void)
{
	if (!first_auth_counts())
		elog(LOG_LEVEL_LOG, "first_auth and first_user have no effect: this node's data directory was made without "
		     "them. kvctl auth shows and changes who has to log in; kvctl user manages permissions");
	if (!shards_settings_count())
		elog(LOG_LEVEL_LOG, "shards, shard and placement have no effect: this node's data directory was made without "
		     "them, or with other ones. kvctl shard shows and changes the shards");
}

/* Other machines would be told to come to themselves. */
static void
warn_address(const char *listen, const char *listen_value, const char *advertise, const char *advertise_value)
{
	if (config.peer_port != 0 && advertise_value[0] == '\0' && strncmp(listen_value, "*", 1) == 0)
		elog(LOG_LEVEL_WARNING, "%s is * and %s is not set: this node tells others to connect to 127.0.0.1, which "
		     "does not work from other machines", listen, advertise);
}

static void
warn_addresses(void)
{
	warn_address("listen_addresses", config.listen_addresses, "advertise_address", config.advertise_address);
	warn_address("peer_listen_addresses", config.peer_listen_addresses, "peer_advertise_address",
	             config.peer_advertise_address);
}

/* Logging of the server goes to a file if one is set; what comes before this line went to standard error. */
static void
open_log(void)
{
	int fd;

	if (log_file_check(config.log_file) != ST_OK)
		fail(status_prefix(ST_BAD_SETTING, "log_file"));
	must(log_file_open(config.log_file, &fd));
	worker_log_fd(fd);
	worker_apply_settings();
	if (config_warning()[0] != '\0')
		elog(LOG_LEVEL_WARNING, "%s", config_warning());
	must(variables_check());
	/* Until the postmaster has handlers of its own: its start may take long, and so may waiting for a cluster. */
	proc_signal(SIGHUP, log_file_on_signal);
	proc_signal(SIGUSR1, log_file_on_signal);
}

/* ---- the data directory: as it is, or made */

static void
make_directory(const Arguments *a)
{
	bool blank = a->join || (config.cluster_members[0] != '\0' && !a->cluster_init);

	must(shards_check_settings());
	if (blank || a->cluster_init)
		must(bootstrap_settings(a->join));
	/* After --init-only, kvd.conf may still get a secret before the first start. */
	if (!a->init_only)
		must(exposure_check());
	must(first_auth_check(!a->init_only));
	must(unix_socket_check_alone());
	must(volume_check_new());
	if (a->init_only && (blank || a->cluster_init))
		must(initdir_make(blank, KEEP_ALL));
	else
		must(initdir_make(blank, blank || a->cluster_init ? KEEP_OF_CLUSTER : KEEP_NONE));
}

static void
print_next_steps(void)
{
	printf("created the first node of a cluster: %s, port %lld for clients, %lld for other nodes\n", config.node_name,
	       (long long) config.port, (long long) config.peer_port);
	printf("start another node:      kvd -D DIR2 --join -c node_name=NAME -p PORT\n");
	printf("add it to the cluster:   kvctl -p %lld cluster add NAME@HOST:PEER_PORT    (PEER_PORT is PORT + %d)\n",
	       (long long) config.port, BOOTSTRAP_PORT_STEP);
	printf("on several machines:     set listen_addresses, peer_listen_addresses and peer_secret_file first "
	       "(doc/cluster.md)\n");
	fflush(stdout);
}

/* What a directory that is there already does not agree with. */
static void
check_arguments(const Arguments *a, const Control *control)
{
	bool blank = control_blank(control);

	if (a->cluster_init)
		must(status_fail(ST_USAGE, blank ? "this node waits to be added to a cluster (--join): use another directory "
		                 "for --cluster-init" : "this data directory exists already: start it without "
		                 "--cluster-init"));
	if (a->join && !blank)
		must(status_fail(ST_USAGE, "this node belongs to a cluster already: start it without --join. To replace it, "
		                 "start a new node with --join in an empty directory, then run kvctl cluster replace"));
	if (blank && a->recover_alone)
		must(status_fail(ST_USAGE, "this node does not belong to a cluster yet: it holds no data"));
	if (!blank && !a->recover_alone)
		must(recover_alone_pending());
}

static int
recover(const Control *control, const Arguments *a)
{
	Status st = recover_alone(control, a->yes, a->fence);

	if (st != ST_OK)
		fprintf(stderr, "kvd: %s\n", status_detail());
	return st == ST_OK ? 0 : st == ST_USAGE ? EXIT_USAGE : EXIT_FATAL;
}

static int
serve(Control *control, const char *dir)
{
	open_log();
	elog(LOG_LEVEL_LOG, "starting kvd %s, data in %s", KVD_VERSION, dir);
	pidfile_log_last_run();
	must(launcher_shared_attach());
	if (launcher != NULL && config.redis_only) /* with that setting, a node with peers does not start */
		wal_defer_follow(&launcher->defers_syncs);
	if (launcher_has_left_dump())
		elog(LOG_LEVEL_WARNING, LAUNCHER_DUMPS_ENDED);
	must(resp_renames_load());
	check_addresses();
	warn_addresses();
	exposure_warn();
	must(certificate_begin());
	must(first_auth_settle());
	await_network();
	if (control_blank(control)) {
		Status st = blank_wait(dir, control);

		if (st == ST_TIMEOUT) {
			elog(LOG_LEVEL_LOG, "%s", status_detail());
			return 0;
		}
		must(st);
	} else if (config.cluster_members[0] != '\0') {
		elog(LOG_LEVEL_LOG, "this node belongs to a cluster already: it uses cluster_members only to find the others");
	}
	warn_segment_size(control);
	volume_explain();
	must(first_auth_load());
	must(shards_apart_load());
	if (shards_apart())
		elog(LOG_LEVEL_LOG, "this is one shard that was restored by itself (" SHARDS_APART_FILE "): it serves what it "
		     "has, and has no part in what other shards do");
	say_what_is_past();
	admin_key_make();
	return postmaster_run(control, dir);
}

static void
refuse_used(const char *dir)
{
	bool empty;

	must(initdir_look(dir, &empty));
	if (!empty)
		must(status_fail(ST_USAGE, "\"%s\" is a data directory already: name a new or empty one", dir));
}

/* Enter the directory, which must be unused, or the one that it will be made in. */
static void
enter_place(const char *dir)
{
	char abs[PATH_MAX_SHOWN], parent[PATH_MAX_SHOWN];
	Status st = child_enter_dir(dir, abs, sizeof abs);
	size_t len = strlen(dir);

	if (st == ST_OK) {
		refuse_used(abs);
		must(fs_may_use(abs, true));
		return;
	}
	if (st != ST_NOT_FOUND)
		must(st);
	while (len > 1 && dir[len - 1] == '/')
		len--;
	while (len > 0 && dir[len - 1] != '/')
		len--;
	snprintf(parent, sizeof parent, "%.*s", len > 0 ? (int) len : 1, len > 0 ? dir : ".");
	must(child_enter_dir(parent, abs, sizeof abs));
	must(fs_may_use(abs, true));
}

/*
 * Before the directory is entered: a relative name is one from here. Reading a large backup takes long, so first comes
 * what would refuse it afterwards.
 */
static void
check_backup(Arguments *a)
{
	static char from[PATH_MAX_SHOWN], repo[2 * PATH_MAX_SHOWN];

	must(child_enter_dir(".", from, sizeof from));
	must(store_of(a->restore)->anchor(a->restore, repo, sizeof repo));
	enter_place(a->dir);
	must(restore_snapshot_check(repo, &a->wish, &a->snapshot));
	if (!a->snapshot)
		must(restore_check(repo, &a->wish));
	must(child_enter_dir(from, from, sizeof from));
}

/* At the exit of a mode that root may run for the service's user, also after a failure. */
static void
give_files_to_owner(void)
{
	if (fs_give_to_owner(".") == ST_OK)
		return;
	fprintf(stderr, "kvd: %s\n", status_detail());
	child_exit(EXIT_FATAL);
}

static void
work_for_owner(void)
{
	if (atexit(give_files_to_owner) != 0)
		must(status_fail(ST_OUT_OF_MEMORY, "out of memory"));
}

/* Fill a new directory from a backup, or from an export of etcd. */
static int
restore(const Arguments *a, const char *dir)
{
	refuse_used(dir);
	must(config_load(".", false, NULL));
	proc_signal(SIGPIPE, SIG_IGN); /* whoever reads what it says may leave */
	config.log_level = LOG_LEVEL_WARNING; /* what is done is told in other words */
	worker_apply_settings();
	must(access_check(dir));
	work_for_owner();
	must(lock_take(dir));
	must(a->import != NULL ? import_do(dir) : (a->snapshot ? restore_snapshot_do : restore_do)(dir, a->hash));
	return proc_output_end("kvd", 0, EXIT_FATAL);
}

/* Take the lock; the directory is complete afterwards. True: it was made just now. */
static bool
prepare(const Arguments *a, const char *dir)
{
	bool empty, serves = !a->init_only && !a->recover_alone;

	must(initdir_look(dir, &empty));
	if (serves)
		must(data_owner_check(dir));
	if (empty)
		must(restore_pending());
	if (empty && a->recover_alone) {
		fprintf(stderr, "kvd: \"%s\" is not a data directory\n", dir);
		exit(EXIT_FATAL);
	}
	must(config_load(".", false, NULL));
	if (!a->recover_alone)
		must(secret_load());
	worker_apply_settings();
	must(access_check(dir));
	must(lock_take(dir));
	if (!serves && fs_my_user() == 0 && (empty ? getenv(DATA_OWNER_STAYS) == NULL : data_owner_check(dir) != ST_OK))
		work_for_owner();
	else
		access_warn(dir);
	must(initdir_look(dir, &empty)); /* again: another server may have made it meanwhile */
	if (empty)
		make_directory(a);
	else
		must(initdir_tidy());
	return empty;
}

static int
run_gateway(const char *uri)
{
	Status st = gateway_run(uri);

	if (st == ST_USAGE)
		usage(status_detail(), "");
	must(st);
	return 0;
}

int
main(int argc, char **argv)
{
	static char dir[PATH_MAX_SHOWN];
	Arguments a = { 0 };
	Control control;
	bool made;

	proc_begin();
	argv = proc_title_begin(argc, argv);
	proc_signal(SIGUSR1, SIG_IGN); /* they would end it without a word */
	proc_signal(SIGUSR2, SIG_IGN);
	(void) proc_most_fds(); /* for sockets and tables: the usual soft limit is 1024 */
	child_private_umask();
	elog_process("postmaster");
	config_init();
	memory_find_limits();
	parse(argc, argv, &a);
	if (a.gateway != NULL)
		return run_gateway(a.gateway);
	if (a.restore != NULL)
		address_remember_typed(a.restore);
	if (a.dir == NULL) { /* no files: environment and arguments over the defaults */
		must(config_apply(slice_of(NULL, 0), slice_of(NULL, 0), false, NULL));
		return print_config();
	}
	if (a.restore != NULL || a.import != NULL) {
		if (a.import != NULL)
			must(import_check(a.import));
		else
			check_backup(&a);
		enter(a.dir, dir, sizeof dir);
		return restore(&a, dir);
	}
	if (a.check_config)
		return check_config(a.dir);
	if (a.show_config || a.check || a.recover_alone)
		enter_existing(a.dir, a.check ? "--check" : a.show_config ? "--config" : "--recover-alone", dir,
		               sizeof dir);
	else
		enter(a.dir, dir, sizeof dir);
	if (a.show_config) {
		must(config_load(".", false, NULL));
		return print_config();
	}
	if (a.check)
		return proc_output_end("kvd", check_directory(dir), EXIT_CHECK_UNREADABLE);
	made = prepare(&a, dir);
	must(control_read(&control));
	if (!made)
		check_arguments(&a, &control);
	if (a.init_only) {
		printf(made ? "made data directory %s\n" : "%s is a data directory already\n", dir);
		return 0;
	}
	if (a.recover_alone)
		return recover(&control, &a);
	if (a.cluster_init)
		print_next_steps();
	must(level_hold_apply(&control));
	return serve(&control, dir);
}
