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

/* Before a data directory is made. BAD_SETTING. */
KV_CHECK Status first_auth_check(void);
/* While it is made: keep what the settings say. */
KV_CHECK Status first_auth_keep(void);
/* REQUIRES first_user. The administrator that the settings name. BAD_SETTING. */
KV_CHECK Status first_auth_make_user(User *u);
/* The directory joins a cluster that has begun already. */
KV_CHECK Status first_auth_drop(void);
/* Postmaster, at each start, before it waits for a cluster. Only the first start changes anything. BAD_SETTING. */
KV_CHECK Status first_auth_settle(void);
/* Postmaster, at each start: take what was kept. */
KV_CHECK Status first_auth_load(void);
/* Behind that: do the settings say now what counted when the directory was made? Also if they say nothing. */
bool first_auth_counts(void);
/* Who has to log in as long as the cluster has no mode. */
UserMode first_auth_mode(void);
/* STARTING: the settings named a first user, and this node does not have it yet. */
KV_CHECK Status first_auth_has_user(void);
/* Does the cluster perhaps not have a mode yet, although the settings asked for one? */
extern bool first_auth_waits;
/* Backend, before it handles a request: then, on a leader, see to it that the cluster gets it. */
void first_auth_found(void);
/* The same for a pooled client, whose process must not sleep. True: the client has parked. */
struct Client;
bool first_auth_park(struct Client *c);

/*
 * The key of the house: whoever may read the data directory is an administrator. Postmaster, at each start: write a new
 * one into the file admin.key; its children know what checks it. A full disk does not end the start: then the key of
 * the last one stays good, and a warning says so.
 */
#define ADMIN_KEY_FILE "admin.key"
void admin_key_make(void);
struct UserLogin;
void admin_key_login(struct UserLogin *out);

#endif
