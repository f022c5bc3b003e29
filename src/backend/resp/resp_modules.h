/*
 * resp_modules.h - what clients learn about Redis' modules.
 *
 * kvd loads no modules, but has the commands of RedisJSON built in. Libraries look for that module in HELLO, INFO or
 * MODULE LIST before they use them, so all three name it.
 */
#ifndef BACKEND_RESP_MODULES_H
#define BACKEND_RESP_MODULES_H

#include "resp_commands.h"

/* Answers with the list of modules, as MODULE LIST and HELLO have it. */
KV_CHECK Status resp_modules_list(RespClient *k);
/* Appends the lines of INFO's section Modules. */
KV_CHECK Status resp_modules_info(Buf *out);
/* Does the module with this name have the command? */
bool resp_module_has(Slice module, const RespCommand *c);
/* Returns why kvd lacks this unknown command if it belongs to one of Redis' modules, and otherwise NULL. */
const char *resp_modules_lack(Slice command);

#endif
