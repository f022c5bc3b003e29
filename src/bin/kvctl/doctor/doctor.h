/*
 * doctor.h - kvctl doctor. doctor.c asks the nodes and applies the rules of common/checklist.h, doctor_settings.c
 * compares the nodes with each other, and doctor_report.c prints the findings.
 *
 * The doctor tells an operator what is broken or unfit for production. Each *finding* has a severity, a text and a
 * fix. Some faults, such as settings that differ, show only across nodes, so all answers are collected before anything
 * is printed.
 */
#ifndef DOCTOR_H
#define DOCTOR_H

#include "common/checklist.h"
#include "kvctl.h"

#define DOCTOR_NAME 128
#define DOCTOR_ADDRESS 272
#define DOCTOR_TEXT (2 * CONFIG_TEXT_MAX + FINDING_TEXT)

/*
 * A problem that a check has found, and its fix. It is like a ChecklistFinding, but has room for two values of a
 * setting.
 */
typedef struct DoctorFinding {
	Severity severity;
	const char *check;
	char text[DOCTOR_TEXT], fix[DOCTOR_TEXT];
	/* True if a server has reported this finding, in its list of findings about shards. */
	bool is_told;
} DoctorFinding;

/* A node that has answered kvctl doctor. */
typedef struct DoctorNode {
	/* The node's name, such as "n1", or "a/n1" in the shard a. */
	char name[DOCTOR_NAME];
	char address[DOCTOR_ADDRESS];
	char version[64];
	bool lacks_service;
	/* The node's answer to CONFIG. */
	kv_value text;
	/* A setting was changed that needs a restart. */
	bool awaits_restart;
	struct DoctorNode *next;
} DoctorNode;

typedef struct Doctor {
	Ctl *ctl;
	const Args *args;
	DoctorNode *nodes;
	int node_count;
	ARRAY_OF(struct ReportEntry) findings;
	/* The coordinator shard's finding about a shard that does not report. Its text is empty if there is none. */
	DoctorFinding silence;
	/* True if there is a shard of which no node has answered. */
	bool misses_shard;
	/* When doctor_await_recovery() stops waiting, or 0 if it has not begun to wait. */
	uint64_t settled_ms;
	bool out_of_memory;
	/* True if the fixes are sentences or empty, and not command lines for a shell. */
	bool has_prose_fixes;
} Doctor;

int run_doctor(Ctl *ctl, const Args *a);

/* Parses node->text into node->settings, and assigns the settings that this release knows to `out`. */
KV_CHECK Status doctor_read_settings(DoctorNode *node, Config *out);
void doctor_compare_nodes(Doctor *d);
/* doctor_users.c: adds findings that name the users with a short password, or with one from Redis' hash. */
void doctor_check_users(Doctor *d);
/*
 * doctor_unformed.c: returns true if no node accepts clients, as before the cluster has formed. It then adds findings
 * that say why.
 */
bool doctor_check_unformed(Doctor *d);
/*
 * doctor_shards.c: adds findings about requests that were refused, or may be, because their keys lie in several shards.
 */
void doctor_check_spread(Doctor *d);
/* Returns true, and adds a finding, if only other servers answer at the addresses of this shard. */
bool doctor_check_replaced(Doctor *d, const kv_shard *shard, bool is_coordinator);
/* Calls `report` for each finding that the node has about shards. */
KV_CHECK Status doctor_ask_findings(kv_client *node, ChecklistReport report, void *arg);
/*
 * Gives a node's troubles with shards a few seconds to end, because scripts run the doctor right after a start. That
 * time is shared by all nodes.
 */
KV_CHECK Status doctor_await_recovery(Doctor *d, kv_client *node);

/* Keeps a finding for the report, unless --skip names its check. `where` is a node, a shard, or "cluster". */
void doctor_add(Doctor *d, const char *where, const DoctorFinding *f);
/*
 * Prints the findings, and returns the exit code. A table ends with a summary, which begins with `checked` (such as "3
 * nodes") and is followed by the line `rest`.
 */
int doctor_print(const Doctor *d, const char *checked, const char *rest);
/* Prints the findings of kvctl doctor with doctor_print(), and returns the exit code. */
int doctor_report(const Doctor *d);

#endif
