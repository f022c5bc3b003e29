/*
 * user_import.h - kvctl user import: the users of a running Redis, or of its ACL file.
 */
#ifndef KVCTL_USER_IMPORT_H
#define KVCTL_USER_IMPORT_H

#include "kvctl.h"

typedef struct UserImportOptions {
	/* The URL of a Redis, the name of a file, or "-" for standard input. */
	const char *source;
	/* The values of --source-ca, --source-cert and --source-key. */
	const kv_bytes *const *tls;
	/* The users that may get more than their lines give. */
	const char *accepted[ARGS_LIST_MAX];
	int accepted_count;
	bool is_dry_run;
} UserImportOptions;

/* Returns the exit code, which is EXIT_REFUSED if a user was left out. */
int user_import(Ctl *ctl, const UserImportOptions *o);

#endif
