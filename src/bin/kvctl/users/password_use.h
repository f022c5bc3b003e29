/*
 * password_use.h - when a user's passwords were last used, for user show.
 */
#ifndef KVCTL_PASSWORD_USE_H
#define KVCTL_PASSWORD_USE_H

#include "kvctl.h"

#define PASSWORD_USE_TEXT 256

/*
 * Asks every node, and describes the last use of each password. The text is empty if there is nothing to tell.
 * Returns false if no node has answered, as for a user who is no administrator.
 */
bool password_use_text(Ctl *ctl, const char *user, char out[PASSWORD_USE_TEXT]);

#endif
