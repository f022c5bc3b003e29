/*
 * acl_internal.h - Redis' commands, and the rules of a line before they are translated (fe_utils/redis_acl.h).
 */
#ifndef FE_UTILS_ACL_INTERNAL_H
#define FE_UTILS_ACL_INTERNAL_H

#include "fe_utils/redis_acl.h"

/* What a user of kvd needs for a command. */
typedef enum AclNeed {
	NEED_NOTHING,
	NEED_READ,
	NEED_WRITE,
	NEED_FLUSH,
	NEED_SUBSCRIBE,
	NEED_PUBLISH,
	NEED_SCRIPT,
	NEED_MONITOR,
	NEED_ADMIN,
	/* kvd does not have the command. */
	NEED_UNMET,
	ACL_NEEDS
} AclNeed;

#define ACL_COMMANDS_MAX 512

typedef struct AclCommand {
	/* The name in lower case, such as "get" or "client|list". */
	Slice name;
	/* Redis' categories without the @, separated by spaces. */
	const char *categories;
	AclNeed need;
	/* A line that allows only such commands of a class does not get the permission for that class. */
	bool is_minor;
} AclCommand;

/* Sets *all to the commands, and returns their number. */
size_t acl_commands(const AclCommand **all);
/* Returns true if the list, which spaces separate, has the word in any letter case. */
bool acl_list_has(const char *list, Slice word);
/* Returns true for a category of a module of Redis, none of whose commands kvd has. */
bool acl_is_foreign_category(Slice category);

typedef struct AclPattern {
	/* The rule as it is written, such as "%R~app:*". */
	Slice rule;
	/* The text before the pattern's first wildcard, without escapes. */
	Slice prefix;
	/* The pattern matches all names with that prefix. */
	bool is_prefix;
	unsigned permissions;
} AclPattern;
typedef ARRAY_OF(AclPattern) AclPatterns;

/* What a line allows in Redis. */
typedef struct AclRules {
	AclOrigin origin;
	AclPatterns keys, channels;
	/* The indexes are those of acl_commands(). */
	bool allows[ACL_COMMANDS_MAX];
	/* A rule such as -select|1, or one such as Valkey's db=1, keeps the user out of some databases. */
	bool limits_select, limits_databases;
	/* The rules that deny an unknown command, each after a space. */
	Buf unknown;
} AclRules;

/* Sets u->rights, and says how they differ from the rules. */
KV_CHECK Status acl_choose_rights(const AclRules *r, AclUser *u);
/* Notes why kvd cannot have the user, unless it has an obstacle already. */
void acl_object(AclUser *u, const char *format, ...) KV_PRINTF(2, 3);
/* Copies the bytes into the arena. */
KV_CHECK Status acl_keep(Arena *memory, Slice bytes, Slice *out);

#endif
