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

/* A ChecklistFinding with room for two values of a setting. */
typedef struct DoctorFinding {
	Severity severity;
	const char *check;
	char text[DOCTOR_TEXT], fix[DOCTOR_TEXT];
	bool is_told; /* by a server, in its list of findings about shards */
} DoctorFinding;

typedef struct DoctorSetting {
	const char *name, *value, *source;
	bool pending, needs_restart; /* pending: the files have another value */
} DoctorSetting;

/* A node that has answered. */
typedef struct DoctorNode {
	char name[DOCTOR_NAME]; /* "n1", or with shards "a/n1" */
	char address[DOCTOR_ADDRESS];
	char version[64];
	bool lacks_service;
	kv_value text; /* its answer to CONFIG, cut up */
	Buf settings;  /* DoctorSetting, which point into the text */
	struct DoctorNode *next;
} DoctorNode;

typedef struct Doctor {
	Ctl *ctl;
	const Args *args;
	DoctorNode *nodes;
	int node_count;
	Buf findings;
	DoctorFinding silence; /* what the coordinator says of a shard that does not report, or no text */
	bool misses_shard;     /* no node of some shard has answered */
	uint64_t settled_ms;   /* when doctor_await_recovery() stops waiting; 0: it has not begun */
	bool out_of_memory;
	bool has_prose_fixes; /* they are sentences or empty, and no lines for a shell */
} Doctor;

int run_doctor(Ctl *ctl, const Args *a);

/* Fills node->settings from node->text, and `out` with those that this release knows. */
KV_CHECK Status doctor_read_settings(DoctorNode *node, Config *out);
void doctor_compare_nodes(Doctor *d);
/* doctor_unformed.c. True: no node accepts clients, as before the cluster has formed. The findings say why. */
bool doctor_check_unformed(Doctor *d);
/* doctor_shards.c */
void doctor_check_spread(Doctor *d);
/* True: only other servers answer at the addresses of this shard, which is a finding. */
bool doctor_check_replaced(Doctor *d, const kv_shard *shard, bool is_coordinator);
/* Calls `report` for each finding that the node has about shards. */
KV_CHECK Status doctor_ask_findings(kv_client *node, ChecklistReport report, void *arg);
/* Scripts run the doctor right after a start. So the troubles of nodes get a few seconds to end, once in each run. */
KV_CHECK Status doctor_await_recovery(Doctor *d, kv_client *node);

/* Keeps the finding, unless --skip names its check. where: a node, a shard, or "cluster". */
void doctor_add(Doctor *d, const char *where, const DoctorFinding *f);
/* Prints the findings. People then get "CHECKED checked:", the counts, and the line `rest`. Returns the exit code. */
int doctor_print(const Doctor *d, const char *checked, const char *rest);
/* The same for the nodes. */
int doctor_report(const Doctor *d);

#endif
