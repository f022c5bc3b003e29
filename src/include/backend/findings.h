/*
 * findings.h - what the rules of common/checklist.h and map_findings() find at this node. A backend, outside of a read.
 */
#ifndef BACKEND_FINDINGS_H
#define BACKEND_FINDINGS_H

#include "common/checklist.h"

#define FINDINGS_MAX 48 /* more than all rules together can report */

typedef struct NodeFindings {
	ChecklistFinding item[FINDINGS_MAX];
	int n;
	const char *first_problem; /* its text, or NULL */
} NodeFindings;

KV_CHECK Status op_findings(NodeFindings *out);

#endif
