/*
 * checklist.h - the rules of doc/production.md that a program can check. Pure.
 *
 * A server applies them to itself for /v1/status. kvctl doctor applies them to what each node reports, so they also
 * cover nodes of older releases.
 *
 * A rule looks at a node's metrics and settings for something that is broken or unfit for production, such as an old
 * backup. It reports a *finding*, with a command that fixes it.
 */
#ifndef COMMON_CHECKLIST_H
#define COMMON_CHECKLIST_H

#include "common/config.h"

#define CHECKLIST_NAMES                                                                                      \
	"nodes data voters clocks backups certificates audit space disks memory connections system logins tls "  \
	"secret clients settings shards"
#define CHECKLIST_METRICS_MAX 32
#define CHECKLIST_MEMBERS_MAX 16
/* A node measures this metric again when STATS asks for exactly its name. */
#define CHECKLIST_LEADER_PORT "replication.leader_port_closed"
#define FINDING_TEXT 320
/* Fixes that several rules give. The first is followed by what to change. */
#define CHECKLIST_EDIT_CONF "sudo editor /var/lib/kvd/kvd.conf && sudo systemctl reload kvd  # "
#define CHECKLIST_UPGRADE "sudo apt install ./kvd_*.deb ./kvd-client_*.deb  # upgrade, one node at a time"
/* The coordinator shard and the doctor both find this. It follows the name of the shard. */
#define CHECKLIST_REPLACED "is missing: the server at its address is empty, or is another shard"
#define CHECKLIST_SILENT "does not report to the coordinator shard"
/* kvctl restore looks for this finding in a backup. */
#define CHECKLIST_EMPTIED "keys are missing, because a recovery has left"
#define CHECKLIST_FIX_SILENT_SHARD                                                                           \
	"sudo systemctl start kvd  # on its nodes; if they are lost, see \"A shard\" in recovery.md"
#define CHECKLIST_FIX_LOST_SHARD                                                                             \
	"kvctl shard remove NAME --force  # only if its keys are lost; else start it with its data, or restore " \
	"a backup"

typedef enum Severity {
	SEVERITY_PROBLEM,   /* something has failed, or will fail soon */
	SEVERITY_WARNING,   /* the set-up is not fit for production */
	SEVERITY_UNCHECKED, /* the facts are missing */
	SEVERITY_ADVICE     /* the set-up works, and may be better. The doctor's exit code stays as it is */
} Severity;

typedef struct ChecklistFinding {
	Severity severity;
	const char *check; /* static; one of CHECKLIST_NAMES */
	bool of_cluster;   /* it is about the whole cluster, or the whole shard */
	char text[FINDING_TEXT];
	char fix[FINDING_TEXT]; /* a line for a shell; words in capitals are for the operator to fill in */
} ChecklistFinding;

typedef void (*ChecklistReport)(void *arg, const ChecklistFinding *f);

typedef struct ChecklistMember {
	const char *name, *peer_address;
	const char *trouble; /* as in the answer to CLUSTER; "" if there is none */
	bool voter, standby, down;
	uint64_t lag_ms; /* the age of the oldest write that it lacks; 0: none, or not known */
} ChecklistMember;

/* What is known of one node. Begin with zeros. The strings and the settings belong to the caller. */
typedef struct Checklist {
	const char *address; /* for kvctl -h */
	const Config *settings;
	uint64_t now_ms;
	uint64_t metric[CHECKLIST_METRICS_MAX];
	uint32_t known; /* a bit for each metric that the node has reported */
	/* The cluster, as this node sees it. Without members, the rules about the whole cluster are left out. */
	ChecklistMember member[CHECKLIST_MEMBERS_MAX];
	int members;
	const char *alarm; /* why the last comparison of the replicas has failed, or "" */
	ChecklistReport report;
	void *arg;
} Checklist;

/* Call this for each metric of STATS. It ignores those that no rule needs. */
void checklist_take_metric(Checklist *c, const char *name, uint64_t value);
/* Calls c->report for each finding. */
void checklist_run(const Checklist *c);
/* Is the node known to run without systemd, as after kvctl start -D? Releases up to 0.5 do not tell. */
bool checklist_lacks_service(const Checklist *c);
/* Rewrites a fix that uses systemctl for such a node. Other fixes stay as they are. */
void checklist_avoid_systemctl(char *fix, size_t size);
const char *severity_name(Severity s);

#endif
