/*
 * doctor_unformed.c - kvctl doctor before the cluster has formed.
 *
 * A new cluster waits for its first members, the *founders*, and the operator needs to know which one is missing. But
 * until then a node accepts no clients, so the doctor cannot ask it. Instead it tries to connect to each founder's port
 * for other nodes, and names those that cannot be reached. It finds the addresses in the settings of a node on this
 * machine, or in the list that kvctl setup writes beside the clients' ca.pem.
 */
#include <libgen.h>

#include "common/environment.h"
#include "doctor.h"
#include "port/config_files.h"
#include "port/net.h"
#include "setup/setup_node.h"

#define FOUNDERS_MAX 16
#define PROBE_MS 2000

typedef struct Founder {
	char name[DOCTOR_NAME];
	SetupAddress at;
	bool runs;
} Founder;

typedef struct Founders {
	int n;
	Founder node[FOUNDERS_MAX];
} Founders;

/* Parses a list of NAME@ADDRESS with commas or blanks between the nodes. It modifies `text`. */
static void
read_founders(char *text, bool only_peer_ports, Founders *all)
{
	char *rest = NULL;

	for (char *one = strtok_r(text, ", \n", &rest); one != NULL && all->n < FOUNDERS_MAX;
		 one = strtok_r(NULL, ", \n", &rest)) {
		Founder *f = &all->node[all->n];
		const char *at = strchr(one, '@');

		if (at == NULL || setup_parse_address(at + 1, &f->at) != ST_OK)
			continue;
		(void) snprintf(f->name, sizeof f->name, "%.*s", (int) (at - one), one);
		if (only_peer_ports)
			f->at.peer_port = f->at.port;
		all->n++;
	}
}

static bool
listens(const char *host, unsigned port)
{
	int fd;

	if (net_connect(host, (uint16_t) port, PROBE_MS, &fd) != ST_OK)
		return false;
	net_close(fd);
	return true;
}

/* Adds a finding for each node that cannot be reached, and lists their names in `missing`. */
static void
probe_founders(Doctor *d, Founders *all, char missing[FINDING_TEXT])
{
	for (Founder *f = all->node; f < all->node + all->n; f++) {
		DoctorFinding finding = { .severity = SEVERITY_PROBLEM, .check = "nodes" };
		size_t len = strlen(missing);

		f->runs = listens(f->at.host, f->at.peer_port);
		if (f->runs)
			continue;
		(void) snprintf(finding.text, sizeof finding.text,
						"%.63s cannot be reached from this machine: %.400s", f->name, status_detail());
		(void) snprintf(
			finding.fix, sizeof finding.fix,
			"sudo kvctl setup install %.63s.bundle  # on %.121s; or start kvd there, or open port %u",
			f->name, f->at.shown, f->at.peer_port);
		doctor_add(d, f->name, &finding);
		(void) snprintf(missing + len, FINDING_TEXT - len, "%s%.63s", len > 0 ? ", " : "", f->name);
	}
}

/* Adds the finding that a node runs but has no cluster. own_words is the node's own explanation, or NULL. */
static void
add_waiting(Doctor *d, const char *name, const char *missing, const char *own_words)
{
	DoctorFinding f = { .severity = SEVERITY_PROBLEM, .check = "nodes" };

	(void) snprintf(f.text, sizeof f.text, "%.63s runs, %s%.200s%s%.800s", name,
					missing[0] != '\0' ? "and waits for " : "but accepts no clients from this machine",
					missing, own_words != NULL ? ". It says: " : "", own_words != NULL ? own_words : "");
	(void) snprintf(f.fix, sizeof f.fix, "%s",
					missing[0] != '\0' || own_words != NULL
						? "kvctl doctor  # again, when that is mended"
						: "sudo kvctl doctor  # on the first node's machine; or open the port for clients");
	doctor_add(d, name, &f);
	d->node_count++;
}

static bool
check_directory(Doctor *d, const char *dir)
{
	char missing[FINDING_TEXT] = "";
	const char *name = "this node";
	Founders all = { 0 };
	Buf said = { 0 };
	bool has_said;
	PidFile p;

	if (pidfile_read(dir, &p) != ST_OK || strcmp(p.state, "waiting") != 0)
		return false;
	config_init();
	if (config_load(dir, false, NULL) == ST_OK) {
		name = config.node_name;
		read_founders(config.cluster_members, true, &all);
	} else {
		ctl_warn(d->ctl, status_detail());
	}
	probe_founders(d, &all, missing);
	has_said = setup_read_file(setup_path(dir, CONFIG_WAITING_FILE).text, &said) == ST_OK;
	add_waiting(d, name, missing, has_said ? (const char *) said.data : NULL);
	buf_free(&said);
	return true;
}

/* Returns true if kvctl's address is that of one of these nodes, and none of them accepts clients. */
static bool
are_asked_in_vain(const Ctl *ctl, const Founders *all)
{
	char uri[CTL_PATH_MAX];
	kv_client *client = NULL;
	kv_info asked = { 0 };
	bool is_asked = false;

	if (all->n > 0 && address_of(ctl, uri, sizeof uri) == ST_OK && kv_open(&client, uri, "kvctl") == KV_OK)
		kv_get_info(client, &asked);
	kv_close(client);
	for (int i = 0; i < all->n; i++)
		is_asked |= strcmp(all->node[i].at.host, asked.host) == 0 && all->node[i].at.port == asked.port;
	for (int i = 0; i < all->n && is_asked; i++)
		if (listens(all->node[i].at.host, all->node[i].at.port))
			return false;
	return is_asked;
}

static bool
check_list(Doctor *d, const char *ca_file)
{
	char missing[FINDING_TEXT] = "", path[CTL_PATH_MAX];
	Founders all = { 0 };
	Buf list = { 0 };

	(void) snprintf(path, sizeof path, "%s", ca_file);
	if (setup_read_file(setup_path(dirname(path), SETUP_NODES_FILE).text, &list) == ST_OK)
		read_founders((char *) list.data, false, &all);
	buf_free(&list);
	if (!are_asked_in_vain(d->ctl, &all))
		return false;
	probe_founders(d, &all, missing);
	for (int i = 0; i < all.n; i++)
		if (all.node[i].runs)
			add_waiting(d, all.node[i].name, missing, NULL);
	/* Kvctl may have been given further hosts, such as a standby. */
	if (d->node_count == 0)
		buf_free(&d->findings.buf);
	return d->node_count > 0;
}

bool
doctor_check_unformed(Doctor *d)
{
	const Ctl *ctl = d->ctl;
	const char *ca_file = environment_value("KVD_SSLROOTCERT");
	bool names_server = ctl->host != NULL || ctl->port != NULL || ctl->uri != NULL;

	if (!names_server && ctl->dir != NULL)
		return check_directory(d, ctl->dir);
	if (!names_server && environment_value("KVD_HOST") == NULL && environment_value("KVD_PORT") == NULL)
		return check_directory(d, SERVICE_DIR);
	return ca_file != NULL && check_list(d, ca_file);
}
