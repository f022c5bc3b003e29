/*
 * findings.h - the problems and warnings of this node that an operator should know of.
 *
 * A *finding* is one such message with its severity, for example about a member that is down. The pages /v1/status and
 * /v1/shards show them, so that nobody has to interpret raw metrics. The server and "kvctl doctor" should agree, so
 * both use the rules of common/checklist.h. map_findings() adds those about the map of shards. A backend evaluates them
 * on demand, while it has no read of the store open.
 */
#ifndef BACKEND_FINDINGS_H
#define BACKEND_FINDINGS_H

#include "common/checklist.h"

/* The capacity of a list of findings, which is more than all rules together can report. */
#define FINDINGS_MAX 48

typedef struct NodeFindings {
	ChecklistFinding item[FINDINGS_MAX];
	int n;
	/* The text of the first problem, or NULL if there is none. */
	const char *first_problem;
} NodeFindings;

KV_CHECK Status op_findings(NodeFindings *out);

#endif
