/*
 * first_auth.h - lets a new cluster ask for logins from its first connection on, and creates its first administrator.
 *
 * Users, and the *mode* that says who has to log in, are replicated keys (common/user.h). Only a leader can write them,
 * and a new cluster has none yet. So the settings first_auth, first_user and first_password_file are saved in a file
 * when the data directory is made. Each node enforces the mode in its file until the first leader has logged the mode
 * and the user. From then on the file has no effect.
 *
 * If first_auth is not set when the directory is made, the settings are read once more at the first start, because a
 * service may set it for a directory that was made by hand.
 */
#ifndef BACKEND_FIRST_AUTH_H
#define BACKEND_FIRST_AUTH_H

#include "common/user.h"

/*
 * Checks the settings for the first login before a data directory is made. Returns BAD_SETTING if they are invalid.
 * Unless the server `starts` now, the default of first_auth passes, because the first start checks it again.
 */
KV_CHECK Status first_auth_check(bool starts);
/* Saves the settings for the first login in the data directory that is being made. */
KV_CHECK Status first_auth_keep(void);
/* Makes the administrator that the settings name. Returns BAD_SETTING if they are invalid. REQUIRES first_user. */
KV_CHECK Status first_auth_make_user(User *u);
/* Removes the saved settings for the first login, because the directory joins a cluster that exists already. */
KV_CHECK Status first_auth_drop(void);
/*
 * At a directory's first start, saves the settings again if first_auth was not set when the directory was made. The
 * postmaster calls this at each start, before it waits for a cluster. Returns BAD_SETTING for invalid settings.
 */
KV_CHECK Status first_auth_settle(void);
/* Loads the saved settings for the first login. The postmaster calls this at each start. */
KV_CHECK Status first_auth_load(void);
/*
 * Returns true if the present settings for the first login agree with the saved ones, or are not set. Call this after
 * first_auth_load().
 */
bool first_auth_counts(void);
/* Returns the mode that says which clients have to log in, for as long as the cluster has stored none. */
UserMode first_auth_mode(void);
/* Returns STARTING if the settings named a first user, and this node does not have that user yet. */
KV_CHECK Status first_auth_has_user(void);
/* True while the cluster may still lack the login mode that the settings have asked for. */
extern bool first_auth_waits;
/*
 * On a leader, writes the first mode and user if they are missing. A backend calls this before it handles a request,
 * while first_auth_waits is set.
 */
void first_auth_found(void);
/*
 * first_auth_park() is first_auth_found() for a pooled client, which must not sleep. It also parks the client while a
 * change of users is being applied. Returns true if the client has parked.
 */
struct Client;
bool first_auth_park(struct Client *c);

/*
 * The admin key makes any user who may read the data directory an administrator. At each start, the postmaster calls
 * admin_key_make() to write a new key into this file, and its children inherit the verifier. A full disk does not fail
 * the start: the previous key then stays valid, and a warning says so.
 */
#define ADMIN_KEY_FILE "admin.key"
void admin_key_make(void);
struct UserLogin;
void admin_key_login(struct UserLogin *out);

#endif
