/*
 * setup_folder.c - kvctl setup new, add, replace and renew: they keep the operator's folder (setup.h). kvctl.
 *
 * The nodes of a cluster need certificates, a secret and settings that fit together, so all are made in one folder. A
 * *bundle* is the file with one node's share, which the operator copies to its machine.
 *
 * The bundles in the folder are its list of nodes. Each command makes all that it needs in memory before it writes.
 * Of an old bundle it keeps only what is the node's own. All other parts are made from the folder each time.
 */
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/config.h"
#include "common/config_units.h"
#include "common/duration.h"
#include "common/slice_take.h"
#include "port/clock.h"
#include "port/config_files.h"
#include "port/fs.h"
#include "port/proc.h"
#include "setup.h"
#include "setup_strict.h"

#define FIRST_USER_PORT 1024
#define DAY_MS UINT64_C(86400000)
#define CA_VALID_MS (7300 * DAY_MS)
/* The default validity of a node's certificate. Apple's systems refuse more than 825 days. */
#define NODE_VALID_MS (730 * DAY_MS)
#define FOUNDERS_MAX 7
/* The highest number that a node can get in the life of a folder. */
#define NODES_MAX 99
#define SECRET_BYTES 32
#define PASSWORD_BYTES 16

typedef struct Node {
	bool exists;
	/* True if the node has got a new certificate, so that its bundle has to be installed. */
	bool is_changed;
	SetupAddress at;
	Bundle bundle;
} Node;

typedef struct Folder {
	const char *dir;
	const Args *args;
	/* True if the CA's key is kept in the folder, and not given by --ca-key. */
	bool has_own_ca;
	uint64_t valid_ms;
	Buf ca, ca_key, secret, password;
	/* The further names that all certificates have, one on each line. */
	Buf names;
	/* The lines of kvd.conf that all nodes get. */
	Buf settings;
	/* The key in ca_key without its encryption. */
	Buf signing_key;
	/* The warnings for the operator, one on each line. */
	Buf warnings;
	/* True if an option -c makes the nodes listen only on a loopback address. */
	bool listens_on_loopback;
	Buf text;
	/* The highest number of a node, and the number of nodes that exist. */
	int last, count;
	/* The nodes, indexed by their numbers. Element 0 is unused. */
	Node node[NODES_MAX + 1];
} Folder;

static const char *
option(const Folder *f, int which)
{
	return f->args->option[which] != NULL ? f->args->option[which]->data : NULL;
}

static const char *
word(const Folder *f, int i)
{
	return f->args->positional[i].data;
}

static SetupPath
bundle_path(const Folder *f, int number)
{
	char name[32];

	(void) snprintf(name, sizeof name, "n%d.bundle", number);
	return setup_path(f->dir, name);
}

/* ---- what all nodes share */

static Status
put_random(Buf *out, size_t n)
{
	uint8_t bytes[SECRET_BYTES];

	KV_TRY(proc_random(bytes, n));
	for (size_t i = 0; i < n; i++)
		KV_TRY(buf_printf(out, "%02x", bytes[i]));
	return buf_append(out, "\n", 1);
}

/*
 * Reads the CA's certificate and key. The certificate's file goes to all nodes and clients, so it must not contain a
 * key.
 */
static Status
read_authority(Folder *f, const char *path, const char *key_path)
{
	KV_TRY(setup_read_file(path, &f->ca));
	if (strstr((const char *) f->ca.data, "PRIVATE KEY") != NULL)
		return status_fail(
			ST_USAGE,
			"%s has a key in it, which the nodes must not get: put the certificates in a file of their own",
			path);
	if (strstr((const char *) f->ca.data, "BEGIN TRUSTED CERTIFICATE") != NULL)
		return status_fail(ST_USAGE,
						   "%s has a TRUSTED CERTIFICATE, a form that many clients cannot read: convert each "
						   "such certificate by itself with openssl x509 -in FILE -out NEW.pem",
						   path);
	if (option(f, SETUP_CA_KEY) == NULL && (key_path == NULL || !fs_is_file(key_path)))
		return status_fail(ST_USAGE, "name the key of the CA: --ca-key FILE");
	f->has_own_ca = option(f, SETUP_CA_KEY) == NULL;
	return setup_read_file(f->has_own_ca ? key_path : option(f, SETUP_CA_KEY), &f->ca_key);
}

/* Reads the validity of new certificates from the folder's file. The folder of an older release lacks that file. */
static Status
read_validity(Folder *f, const char *path)
{
	if (!fs_is_file(path))
		return ST_OK;
	KV_TRY(setup_read_file(path, &f->text));
	f->text.len = strcspn((const char *) f->text.data, "\n");
	if (duration_parse(slice_buf(&f->text), DURATION_LONG | DURATION_NEEDS_UNIT, &f->valid_ms) != ST_OK)
		return status_prefix(ST_USAGE, "%s", path);
	return ST_OK;
}

/* Checks the shared settings by themselves, so that a message has the line number in the folder's kvd.conf. */
static Status
check_settings(Folder *f)
{
	config_init();
	KV_TRY(config_apply(f->settings.len > 0 ? slice_buf(&f->settings) : slice_str(""), slice_str(""), false,
						NULL));
	return config_warning()[0] != '\0' ? strict_warn(&f->warnings, "%s", config_warning()) : ST_OK;
}

/* Reads the shared settings. kvctl of 0.7 may have written a line NAME = 'NUMBER' there, which gets its unit. */
static Status
read_settings(Folder *f, const char *path)
{
	KV_TRY(setup_read_file(path, &f->text));
	for (Slice rest = slice_buf(&f->text); rest.len > 0;) {
		Slice line = slice_take_until(&rest, '\n');
		char copy[128], name[64], number[24], room[CONFIG_TEXT_MAX];
		int end = 0;

		(void) snprintf(copy, sizeof copy, "%.*s", (int) line.len, (const char *) line.data);
		if (sscanf(copy, "%63[a-z_] = '%23[0-9.]'%n", name, number, &end) == 2 && (size_t) end == line.len)
			KV_TRY(buf_printf(&f->settings, "%s = '%s'\n", name, config_with_unit(name, number, room)));
		else
			KV_TRY(buf_printf(&f->settings, "%.*s\n", (int) line.len, (const char *) line.data));
	}
	return ST_OK;
}

static Status
read_shared(Folder *f, const char *dir)
{
	if (!fs_is_file(setup_path(dir, "cluster.secret").text))
		return status_fail(ST_USAGE, "%s is not a folder that kvctl setup new has written", dir);
	KV_TRY(read_authority(f, setup_path(dir, "client/ca.pem").text, setup_path(dir, "ca.key").text));
	KV_TRY(setup_read_file(setup_path(dir, "cluster.secret").text, &f->secret));
	KV_TRY(setup_read_file(setup_path(dir, "client/admin.password").text, &f->password));
	KV_TRY(setup_read_file(setup_path(dir, "names").text, &f->names));
	if (f->names.len > 0 && f->names.data[f->names.len - 1] != '\n')
		KV_TRY(buf_append(&f->names, "\n", 1));
	KV_TRY(read_validity(f, setup_path(dir, "valid").text));
	return read_settings(f, setup_path(dir, CONFIG_FILE).text);
}

/*
 * Makes the cluster's secret, the administrator's password, and a CA unless --ca names one. The CA's name is unique,
 * because clients that trust several clusters tell their CAs apart by name.
 */
static Status
make_shared(Folder *f)
{
	char name[48];

	KV_TRY(put_random(&f->secret, SECRET_BYTES));
	KV_TRY(put_random(&f->password, PASSWORD_BYTES));
	if (option(f, SETUP_CA) != NULL)
		return read_authority(f, option(f, SETUP_CA), NULL);
	if (option(f, SETUP_CA_KEY) != NULL)
		return status_fail(ST_USAGE, "name the certificate of the CA: --ca FILE");
	f->has_own_ca = true;
	(void) snprintf(name, sizeof name, "kvd CA %llx", (unsigned long long) clock_wall_ms());
	KV_TRY(certificate_make_key(&f->ca_key));
	return certificate_issue(
		&(CertificateOrder){ .name = name, .key = slice_buf(&f->ca_key), .valid_ms = CA_VALID_MS }, &f->ca);
}

static bool
follows_from_hosts(const char *setting)
{
	static const char *const names[] = { "node_name", "cluster_members",   "port",
										 "peer_port", "advertise_address", "peer_advertise_address" };

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (strcmp(setting, names[i]) == 0)
			return true;
	return false;
}

static Status
review_setting(Folder *f, const char *name, const char *value)
{
	SetupAddress at;

	if (strcmp(name, "listen_addresses") == 0 || strcmp(name, "peer_listen_addresses") == 0)
		f->listens_on_loopback |= setup_parse_address(value, &at) == ST_OK && setup_is_loopback(&at);
	if (strcmp(name, "tls") == 0 && strcasecmp(value, "off") == 0)
		return strict_warn(&f->warnings, "the printed lines for clients need TLS: leave out -c tls=off");
	return ST_OK;
}

static Status
add_setting(Folder *f, const char *assignment)
{
	const char *equals = strchr(assignment, '=');
	char name[64];

	if (equals == NULL)
		return status_fail(ST_USAGE, "-c %s: expected NAME=VALUE", assignment);
	(void) snprintf(name, sizeof name, "%.*s", (int) (equals - assignment), assignment);
	if (follows_from_hosts(name))
		return status_fail(ST_USAGE,
						   "%s follows from the list of machines: write each as HOST:PORT/PEER_PORT", name);
	KV_TRY(config_check(name, equals + 1));
	KV_TRY(review_setting(f, name, equals + 1));
	buf_clear(&f->text);
	KV_TRY(config_conf_text(slice_buf(&f->settings), name, equals + 1, &f->text));
	return buf_set(&f->settings, slice_buf(&f->text));
}

static Status
add_name(Folder *f, const char *name)
{
	const char *wildcard = strncmp(name, "*.", 2) == 0 ? "*." : "";
	char whole[SETUP_HOST_MAX + 3];
	SetupAddress at;

	KV_TRY(setup_parse_address(name + strlen(wildcard), &at));
	(void) snprintf(whole, sizeof whole, "%s%s", wildcard, at.host);
	KV_TRY(strict_check_name(&f->warnings, whole));
	return buf_printf(&f->names, "%s\n", whole);
}

static Status
take_options(Folder *f)
{
	const Args *a = f->args;

	for (int i = 0; i < a->listed; i++)
		KV_TRY(a->list_of[i] == SETUP_NAME ? add_name(f, a->list[i]) : add_setting(f, a->list[i]));
	if (option(f, SETUP_VALID) != NULL)
		f->valid_ms = a->number[SETUP_VALID];
	KV_TRY(check_settings(f));
	return certificate_unlock_key(slice_buf(&f->ca_key), &f->signing_key);
}

/* ---- nodes */

static Status
set_node_address(Folder *f, int number, const char *address)
{
	SetupAddress at;

	KV_TRY(setup_parse_address(address, &at));
	if (number > NODES_MAX)
		return status_fail(ST_USAGE, "a folder has the nodes n1 to n%d: use kvctl setup replace", NODES_MAX);
	for (int i = 1; i <= f->last; i++)
		if (i != number && f->node[i].exists && strcmp(f->node[i].at.host, at.host) == 0 &&
			f->node[i].at.port == at.port)
			return status_fail(ST_USAGE, "%s:%u is the node n%d already", at.shown, at.port, i);
	f->count += !f->node[number].exists;
	f->node[number].exists = true;
	f->node[number].at = at;
	f->last = number > f->last ? number : f->last;
	return ST_OK;
}

static Status
read_folder(Folder *f)
{
	KV_TRY(read_shared(f, f->dir));
	for (int i = 1; i <= NODES_MAX; i++) {
		if (!fs_is_file(bundle_path(f, i).text))
			continue;
		KV_TRY(bundle_read(bundle_path(f, i).text, &f->node[i].bundle));
		KV_TRY(set_node_address(f, i, (const char *) f->node[i].bundle.part[BUNDLE_ADDRESS].data));
	}
	if (f->count == 0)
		return status_fail(ST_USAGE, "%s has no bundles: copy those of the nodes back into it", f->dir);
	return take_options(f);
}

/*
 * Appends the nodes' addresses with commas between them: those for clients, or as cluster_members has them. It lists
 * all nodes except the one numbered `but`, or, if `but` is 0, all except the standbys.
 */
static Status
list_nodes(const Folder *f, int but, bool as_members, Buf *out)
{
	const char *comma = "";

	for (int i = 1; i <= f->last; i++) {
		const SetupAddress *at = &f->node[i].at;

		if (!f->node[i].exists || (but != 0 ? i == but : bundle_is_for_standby(&f->node[i].bundle)))
			continue;
		KV_TRY(as_members ? buf_printf(out, "%sn%d@%s:%u", comma, i, at->shown, at->peer_port)
						  : buf_printf(out, "%s%s:%u", comma, at->shown, at->port));
		comma = ",";
	}
	return ST_OK;
}

/*
 * Appends the line that names the standbys in a voter's settings, or the first voter in a standby's (setup_founding.h).
 */
static Status
put_founding_line(const Folder *f, bool for_standby, Buf *out)
{
	const char *before = for_standby ? BUNDLE_FOUNDER_LINE : BUNDLE_STANDBYS_LINE;
	size_t begin = out->len;

	for (int i = 1; i <= f->last && !(for_standby && out->len > begin); i++)
		if (f->node[i].exists && bundle_is_for_standby(&f->node[i].bundle) != for_standby)
			KV_TRY(buf_printf(out, "%sn%d@%s:%u", out->len > begin ? "," : before, i, f->node[i].at.shown,
							  f->node[i].at.peer_port));
	return out->len > begin ? buf_printf(out, "\n\n") : ST_OK;
}

static Status
put_settings(const Folder *f, int number, Buf *out)
{
	const SetupAddress *at = &f->node[number].at;
	const char *listens = setup_is_loopback(at) ? at->host : "*";
	bool is_standby = bundle_is_for_standby(&f->node[number].bundle);

	KV_TRY(buf_printf(out,
					  "# Written by kvctl setup, which never changes this file again. See man "
					  "kvd.conf.\n\nnode_name = n%d\ncluster_members = '",
					  number));
	if (!is_standby)
		KV_TRY(list_nodes(f, 0, true, out));
	KV_TRY(buf_printf(out,
					  "'\nlisten_addresses = '%s'\nport = %u\nadvertise_address = "
					  "'%s:%u'\npeer_listen_addresses = '%s'\n"
					  "peer_port = %u\npeer_advertise_address = '%s:%u'\n\n",
					  listens, at->port, at->shown, at->port, listens, at->peer_port, at->shown,
					  at->peer_port));
	KV_TRY(buf_printf(out, "follower_requests = forward\n"
						   "tls = require\n"
						   "tls_cert_file = '" CONFIG_SETUP_DIR "/node.pem'\n"
						   "tls_key_file = '" CONFIG_SETUP_DIR "/node.key'\n"
						   "peer_secret_file = '" CONFIG_SETUP_DIR "/cluster.secret'\n"
						   "first_auth = required\n"
						   "first_user = " SETUP_ADMINISTRATOR "\n"
						   "first_password_file = '" CONFIG_SETUP_DIR "/admin.password'\n\n"));
	if (is_standby)
		KV_TRY(buf_printf(out, "stale_reads = standby\n\n"));
	KV_TRY(put_founding_line(f, is_standby, out));
	KV_TRY(buf_append_slice(out, slice_buf(&f->settings)));
	config_init();
	return config_apply(slice_buf(out), slice_str(""), false, NULL);
}

/*
 * Issues a node's certificate. A company's CA is often confined to its domain. If the chain is refused, the certificate
 * is issued again with only the names that the operator has given.
 */
static Status
certify(Folder *f, int number)
{
	Buf *part = f->node[number].bundle.part;
	char name[16];
	CertificateOrder order = { .name = name,
							   .key = slice_buf(&part[BUNDLE_KEY]),
							   .ca = slice_buf(&f->ca),
							   .ca_key = slice_buf(&f->signing_key),
							   .valid_ms = f->valid_ms };

	(void) snprintf(name, sizeof name, "n%d", number);
	buf_clear(&f->text);
	KV_TRY(buf_printf(&f->text, "%s\n", f->node[number].at.host));
	KV_TRY(buf_append_slice(&f->text, slice_buf(&f->names)));
	KV_TRY(buf_append(&f->text, "", 1));
	order.hosts = (const char *) f->text.data;
	f->node[number].is_changed = true;
	buf_clear(&part[BUNDLE_CERTIFICATE]);
	KV_TRY(certificate_issue(&order, &part[BUNDLE_CERTIFICATE]));
	if (certificate_check_chain(slice_buf(&part[BUNDLE_CERTIFICATE]), order.ca, &f->warnings) == ST_OK)
		return ST_OK;
	order.only_hosts = true;
	KV_TRY(strict_warn(&f->warnings,
					   "this CA may not sign for localhost, so give a proxy a name of its own with --name"));
	buf_clear(&part[BUNDLE_CERTIFICATE]);
	KV_TRY(certificate_issue(&order, &part[BUNDLE_CERTIFICATE]));
	return certificate_check_chain(slice_buf(&part[BUNDLE_CERTIFICATE]), order.ca, &f->warnings);
}

/* Makes the parts of a bundle that belong to its node alone: name, address, way of joining, key and certificate. */
static Status
make_bundle(Folder *f, int number, const char *joins)
{
	const SetupAddress *at = &f->node[number].at;
	Buf *part = f->node[number].bundle.part;

	bundle_free(&f->node[number].bundle);
	KV_TRY(buf_printf(&part[BUNDLE_NAME], "n%d", number));
	KV_TRY(buf_printf(&part[BUNDLE_ADDRESS], "%s:%u/%u", at->shown, at->port, at->peer_port));
	KV_TRY(buf_set(&part[BUNDLE_JOINS], slice_str(joins)));
	KV_TRY(certificate_make_key(&part[BUNDLE_KEY]));
	return certify(f, number);
}

/* Fills in the parts of all bundles that follow from the folder, such as the settings, the secret and the CA. */
static Status
fill_bundles(Folder *f)
{
	const uint8_t *line_end = memchr(f->password.data, '\n', f->password.len);
	Slice password = slice_of(f->password.data,
							  line_end != NULL ? (size_t) (line_end - f->password.data) : f->password.len);

	for (int i = 1; i <= f->last; i++) {
		Buf *part = f->node[i].bundle.part;

		if (!f->node[i].exists)
			continue;
		buf_clear(&part[BUNDLE_OTHERS]);
		buf_clear(&part[BUNDLE_SETTINGS]);
		KV_TRY(list_nodes(f, i, false, &part[BUNDLE_OTHERS]));
		KV_TRY(put_settings(f, i, &part[BUNDLE_SETTINGS]));
		KV_TRY(buf_set(&part[BUNDLE_PASSWORD], password));
		KV_TRY(buf_set(&part[BUNDLE_SECRET], slice_buf(&f->secret)));
		KV_TRY(buf_set(&part[BUNDLE_CA], slice_buf(&f->ca)));
		/* Without blanks at the ends of lines, bundle_read() can repair a copy that has gained some. */
		setup_trim_lines(&part[BUNDLE_CERTIFICATE]);
		setup_trim_lines(&part[BUNDLE_CA]);
		setup_trim_lines(&part[BUNDLE_SETTINGS]);
	}
	return ST_OK;
}

/* ---- files and words */

/* Appends example commands for clients. They work when the current directory is the clients' folder. */
static Status
put_client_lines(const Folder *f, Buf *out)
{
	const Node *first = f->node;

	while (!first->exists)
		first++;
	KV_TRY(buf_printf(out, "  export KVD_HOST='"));
	KV_TRY(list_nodes(f, 0, false, out));
	return buf_printf(out,
					  "' KVD_USER=admin\n"
					  "  export KVD_SSLROOTCERT=\"$PWD/ca.pem\" KVD_PASSWORD_FILE=\"$PWD/admin.password\"\n"
					  "  kvctl put hello world\n"
					  "  REDISCLI_AUTH=$(cat admin.password) redis-cli --tls --cacert ca.pem -h %s -p %u "
					  "--user admin get hello\n"
					  "  curl --cacert ca.pem --location-trusted -u \"admin:$(cat admin.password)\" "
					  "'https://%s:%u/v1/kv/hello'\n"
					  "  export REDIS_URL=\"rediss://admin:$(cat admin.password)@%s:%u\"\n"
					  "\nA program with that URL has to trust ca.pem: name it in SSL_CERT_FILE, "
					  "or for Node.js in NODE_EXTRA_CA_CERTS.\n",
					  first->at.host, first->at.port, first->at.shown, first->at.port, first->at.shown,
					  first->at.port);
}

static Status
write_nodes(Folder *f)
{
	buf_clear(&f->text);
	for (int i = 1; i <= f->last; i++) {
		const Node *n = &f->node[i];

		if (n->exists && !bundle_is_for_standby(&n->bundle))
			KV_TRY(buf_printf(&f->text, "n%d@%s:%u/%u\n", i, n->at.shown, n->at.port, n->at.peer_port));
	}
	return setup_write_file(f->dir, "client/" SETUP_NODES_FILE, slice_buf(&f->text));
}

static Status
write_changes(Folder *f)
{
	bool is_days = f->valid_ms % DAY_MS == 0;

	buf_clear(&f->text);
	KV_TRY(buf_printf(&f->text, "%llu%s\n", (unsigned long long) (f->valid_ms / (is_days ? DAY_MS : 1)),
					  is_days ? "d" : "ms"));
	KV_TRY(setup_write_file(f->dir, "valid", slice_buf(&f->text)));
	KV_TRY(write_nodes(f));
	KV_TRY(setup_write_file(f->dir, "names", slice_buf(&f->names)));
	KV_TRY(setup_write_file(f->dir, CONFIG_FILE, slice_buf(&f->settings)));
	for (int i = 1; i <= f->last; i++)
		if (f->node[i].exists)
			KV_TRY(bundle_write(bundle_path(f, i).text, &f->node[i].bundle));
	KV_TRY(buf_set(
		&f->text,
		slice_str(
			"These lines work in this folder. Programs need only ca.pem, and a user of their own.\n\n")));
	KV_TRY(put_client_lines(f, &f->text));
	return setup_write_file(f->dir, "client/README", slice_buf(&f->text));
}

static Status
describe_steps(Folder *f, bool is_new)
{
	Buf *out = &f->text;

	buf_clear(out);
	if (is_new)
		KV_TRY(buf_printf(
			out, "The folder %s has the cluster's keys. Keep it, and let nobody else read it.\n", f->dir));
	KV_TRY(buf_printf(out, "Copy each bundle to its machine, and install it there:\n\n"));
	for (int i = 1; i <= f->last; i++) {
		if (!f->node[i].is_changed)
			continue;
		KV_TRY(buf_printf(out, "  scp "));
		KV_TRY(words_put_for_sh(out, bundle_path(f, i).text));
		KV_TRY(buf_printf(out, " %s: && ssh -t %s 'sudo kvctl setup install n%d.bundle && rm n%d.bundle'\n",
						  f->node[i].at.shown, f->node[i].at.host, i, i));
	}
	if (option(f, SETUP_STANDBY) != NULL)
		KV_TRY(buf_printf(out, "\nA standby answers Redis reads without asking the leader, so they may be "
							   "stale (doc/cluster.md).\n"));
	if (!is_new)
		return ST_OK;
	if (option(f, SETUP_SHARD_OF) != NULL)
		return buf_printf(out, "\nThen tell the first cluster:\n\n  kvctl shard add NAME %s:%u\n",
						  f->node[1].at.shown, f->node[1].at.port);
	KV_TRY(buf_printf(out, "\nThen use the cluster:\n\n  cd "));
	KV_TRY(words_put_for_sh(out, setup_path(f->dir, "client").text));
	KV_TRY(buf_append(out, "\n", 1));
	return put_client_lines(f, out);
}

/* ---- the commands */

/* An FsListFn that fails at any file, because a new folder has to be empty. */
static Status
refuse_file(void *folder, const char *name)
{
	return status_fail(
		ST_USAGE,
		"%s is not empty (%s), and nothing is overwritten: name a new folder, or use add, replace or renew",
		((const Folder *) folder)->dir, name);
}

static Status
found_cluster(Folder *f)
{
	if (option(f, SETUP_SHARD_OF) != NULL && option(f, SETUP_CA) != NULL)
		return status_fail(ST_USAGE, "a shard has the CA of the first cluster: leave out --ca");
	if (f->args->n - 2 > FOUNDERS_MAX)
		return status_fail(ST_USAGE, "a cluster has at most %d nodes, and usually three or five",
						   FOUNDERS_MAX);
	for (int i = 2; i < f->args->n; i++)
		KV_TRY(set_node_address(f, i - 1, word(f, i)));
	KV_TRY(option(f, SETUP_SHARD_OF) != NULL ? read_shared(f, option(f, SETUP_SHARD_OF)) : make_shared(f));
	KV_TRY(take_options(f));
	for (int i = 1; i <= f->last; i++)
		KV_TRY(make_bundle(f, i, "found"));
	KV_TRY(fill_bundles(f));
	KV_TRY(fs_mkdir(f->dir));
	KV_TRY(fs_list(f->dir, refuse_file, f));
	KV_TRY(fs_sync_dir(setup_path(f->dir, "..").text));
	KV_TRY(fs_mkdir(setup_path(f->dir, "client").text));
	if (f->has_own_ca)
		KV_TRY(setup_write_file(f->dir, "ca.key", slice_buf(&f->ca_key)));
	KV_TRY(setup_write_file(f->dir, "client/ca.pem", slice_buf(&f->ca)));
	/* Make the certificate readable, so that programs can read a copy. */
	(void) chmod(setup_path(f->dir, "client/ca.pem").text, 0644);
	KV_TRY(setup_write_file(f->dir, "client/admin.password", slice_buf(&f->password)));
	return setup_write_file(f->dir, "cluster.secret", slice_buf(&f->secret));
}

static Status
add_nodes(Folder *f)
{
	KV_TRY(read_folder(f));
	for (int i = 2; i < f->args->n; i++) {
		KV_TRY(set_node_address(f, f->last + 1, word(f, i)));
		KV_TRY(make_bundle(f, f->last, option(f, SETUP_STANDBY) != NULL ? "add" BUNDLE_STANDBY : "add"));
	}
	return fill_bundles(f);
}

/* Prepares kvctl setup replace. The new node gets a new key, and the old bundle is kept under another name. */
static Status
replace_node(Folder *f)
{
	const char *name = word(f, 2);
	char old[64];
	int number = 0;

	KV_TRY(read_folder(f));
	for (int i = 1; i <= f->last; i++)
		if (slice_eq(slice_buf(&f->node[i].bundle.part[BUNDLE_NAME]), slice_str(name)) && f->node[i].exists)
			number = i;
	if (number == 0)
		return status_fail(ST_USAGE, "%s has no node \"%s\": name one such as n%d", f->dir, name, f->last);
	if (f->count == 1)
		return status_fail(ST_USAGE, "%s is the only node, so no other has its data: restore a backup", name);
	if (f->args->n > 3)
		KV_TRY(set_node_address(f, number, word(f, 3)));
	KV_TRY(make_bundle(
		f, number, bundle_is_for_standby(&f->node[number].bundle) ? "replace" BUNDLE_STANDBY : "replace"));
	KV_TRY(fill_bundles(f));
	(void) snprintf(old, sizeof old, "n%d.replaced.%llu", number, (unsigned long long) clock_wall_ms());
	return fs_rename(bundle_path(f, number).text, setup_path(f->dir, old).text);
}

/* Prepares kvctl setup renew, which issues new certificates for all nodes. The nodes keep their keys. */
static Status
renew_certificates(Folder *f)
{
	KV_TRY(read_folder(f));
	for (int i = 1; i <= f->last; i++)
		if (f->node[i].exists)
			KV_TRY(certify(f, i));
	return fill_bundles(f);
}

#define OF(option) (1U << (option))
#define FOR_CERTIFICATES (OF(SETUP_NAME) | OF(SETUP_VALID) | OF(SETUP_CA_KEY))

typedef struct Step {
	const char *name, *arguments;
	/* The least and the most words that the subcommand takes, including its name. */
	int min, max;
	unsigned options;
	/* Prepares the new contents of the folder. It is NULL for a subcommand that runs on a node's machine. */
	Status (*prepare)(Folder *f);
} Step;

static const Step steps[] = {
	{ "new", "FOLDER HOST...", 3, INT32_MAX,
	  FOR_CERTIFICATES | OF(SETUP_SETTING) | OF(SETUP_CA) | OF(SETUP_SHARD_OF), found_cluster },
	{ "add", "FOLDER HOST...", 3, INT32_MAX, FOR_CERTIFICATES | OF(SETUP_SETTING) | OF(SETUP_STANDBY),
	  add_nodes },
	{ "replace", "FOLDER NODE [HOST]", 3, 4, FOR_CERTIFICATES | OF(SETUP_SETTING), replace_node },
	{ "renew", "FOLDER", 2, 2, FOR_CERTIFICATES, renew_certificates },
	{ "install", "BUNDLE [-D DIR]", 2, 2,
	  OF(SETUP_RESTORE) | OF(SETUP_TIME) | OF(SETUP_LSN) | OF(SETUP_BACKUP) | OF(SETUP_NO_START) |
		  OF(SETUP_ANY_HOST) | OF(SETUP_WITHOUT),
	  NULL },
	{ "promote", "[SHARD=HOST]... [-D DIR] [--yes]", 1, INT32_MAX, OF(SETUP_YES), NULL },
};

static int
count_voters(const Folder *f)
{
	int voters = 0;

	for (int i = 1; i <= f->last; i++)
		voters += f->node[i].exists && !bundle_is_for_standby(&f->node[i].bundle);
	return voters;
}

static bool
share_port(const SetupAddress *a, const SetupAddress *b)
{
	return strcasecmp(a->host, b->host) == 0 && (a->port == b->port || a->port == b->peer_port ||
												 a->peer_port == b->port || a->peer_port == b->peer_port);
}

static Status
review_node(Folder *f, int number)
{
	const SetupAddress *at = &f->node[number].at;

	for (int i = 1; i <= f->last; i++) {
		if (!f->node[i].exists)
			continue;
		if (setup_is_loopback(at) && !setup_is_loopback(&f->node[i].at))
			KV_TRY(strict_warn(
				&f->warnings,
				"nodes on other machines cannot reach n%d at %s: name its machine as they know it", number,
				at->host));
		if (i > number && share_port(at, &f->node[i].at))
			KV_TRY(strict_warn(&f->warnings,
							   "n%d and n%d need the same port of %s: write each as HOST:PORT/PEER_PORT",
							   number, i, at->host));
	}
	if (f->listens_on_loopback && !setup_is_loopback(at))
		KV_TRY(strict_warn(&f->warnings, "other machines cannot reach a node that listens only on loopback: "
										 "leave out that option -c"));
	if (at->port < FIRST_USER_PORT || at->peer_port < FIRST_USER_PORT)
		KV_TRY(strict_warn(&f->warnings, "the service may not open a port below %d: use a higher one",
						   FIRST_USER_PORT));
	return strict_check_name(&f->warnings, at->host);
}

static Status
review_nodes(Folder *f)
{
	for (int i = 1; i <= f->last; i++)
		if (f->node[i].exists)
			KV_TRY(review_node(f, i));
	if (count_voters(f) % 2 != 0)
		return ST_OK;
	return strict_warn(
		&f->warnings,
		"an even number of nodes survives no more failures than one node fewer: use three or five");
}

static void
print_warnings(Ctl *ctl, Buf *lines)
{
	for (size_t i = 0, start = 0; i < lines->len; i++) {
		if (lines->data[i] != '\n')
			continue;
		lines->data[i] = '\0';
		ctl_warn(ctl, (const char *) lines->data + start);
		start = i + 1;
	}
}

static int
change_folder(Ctl *ctl, const Args *a, const Step *step)
{
	Folder f = { .dir = a->positional[1].data, .args = a, .valid_ms = NODE_VALID_MS };
	Buf *all[] = { &f.ca,       &f.ca_key, &f.secret,      &f.password, &f.names,
				   &f.settings, &f.text,   &f.signing_key, &f.warnings };
	Status st = step->prepare(&f);

	if (st == ST_OK)
		st = review_nodes(&f);
	if (st == ST_OK)
		st = write_changes(&f);
	if (st == ST_OK)
		st = describe_steps(&f, step->prepare == found_cluster);
	if (st == ST_OK && !ctl->quiet)
		(void) fwrite(f.text.data, 1, f.text.len, ctl->out.file);
	if (st == ST_OK)
		print_warnings(ctl, &f.warnings);
	for (size_t i = 0; i < sizeof all / sizeof(Buf *); i++)
		buf_free(all[i]);
	for (int i = 1; i <= NODES_MAX; i++)
		bundle_free(&f.node[i].bundle);
	return st == ST_OK ? EXIT_DONE : ctl_fail_hint(ctl, ST_USAGE, "");
}

int
run_setup(Ctl *ctl, const Args *a)
{
	for (const Step *step = steps; step < steps + sizeof steps / sizeof *steps; step++) {
		if (strcmp(step->name, a->positional[0].data) != 0)
			continue;
		if (a->n < step->min || a->n > step->max)
			return ctl_usage(ctl, "usage: setup %s %s", step->name, step->arguments);
		for (int i = 0; i < SETUP_OPTIONS; i++)
			if (a->option[i] != NULL && (step->options & OF(i)) == 0)
				return ctl_usage(ctl, "%s is not an option of %s", command_find("setup")->option[i].name,
								 step->name);
		if (step->prepare != NULL)
			return change_folder(ctl, a, step);
		return strcmp(step->name, "promote") == 0 ? setup_promote(ctl, a) : setup_install(ctl, a);
	}
	return ctl_usage(ctl, "expected new, install, add, replace, renew or promote; see kvctl help setup");
}
