/*
 * doctor_settings.c - releases that differ between nodes, and settings that wait for a restart.
 */
#include "common/release.h"
#include "terminal/answer_table.h"
#include "doctor.h"

Status
doctor_read_settings(DoctorNode *node, Config *out)
{
	enum { NAME, VALUE, UNIT, SOURCE, RESTART, FIELDS };
	/* This answer has no heading line. */
	Table t = { .names = FIELDS, .next = node->text.data };

	while (t.next != NULL && table_next(&t)) {
		/* A failure is ignored, because another release may have other settings. */
		(void) !config_assign(t.cell[NAME], t.cell[VALUE], out);
		node->awaits_restart |= strcmp(t.cell[RESTART], "pending") == 0;
	}
	return ST_OK;
}

static void
report_restart(Doctor *d, const DoctorNode *node)
{
	DoctorFinding f = { .severity = SEVERITY_WARNING,
						.check = "settings",
						.text = "changed settings wait for a restart",
						.fix = "sudo systemctl restart kvd  # one node at a time" };

	if (node->lacks_service)
		checklist_avoid_systemctl(f.fix, sizeof f.fix);
	doctor_add(d, node->name, &f);
}

void
doctor_compare_nodes(Doctor *d)
{
	DoctorFinding f = { .severity = SEVERITY_WARNING, .check = "settings", .fix = CHECKLIST_UPGRADE };
	const DoctorNode *newest = d->nodes;

	for (const DoctorNode *node = d->nodes; node != NULL; node = node->next)
		if (release_is_older(slice_str(newest->version), slice_str(node->version)))
			newest = node;
	for (const DoctorNode *node = d->nodes; node != NULL; node = node->next) {
		if (node->awaits_restart)
			report_restart(d, node);
		snprintf(f.text, sizeof f.text, "the release is %s, but %s on %s", node->version, newest->version,
				 newest->name);
		if (strcmp(node->version, newest->version) != 0)
			doctor_add(d, node->name, &f);
	}
}
