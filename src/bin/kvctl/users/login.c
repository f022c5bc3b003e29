/*
 * login.c - kvctl: prompts for a user name and a password at a terminal.
 *
 * kvctl cannot know in advance whether the server demands a login. So it first sends a harmless request with the
 * credentials that it has, if any, and prompts only if that fails for lack of a login. Scripts are not prompted.
 *
 * The password is not echoed. It goes to libkv, which proves it to the server by SCRAM instead of sending it.
 */
#include <termios.h>
#include <unistd.h>

#include "common/environment.h"
#include "common/sha256.h"
#include "kvctl.h"

#define NAME_SIZE 64
#define PASSWORD_SIZE 256

/* Copies the user name from the URI or from KVD_USER. `out` is empty if neither has one. */
static void
named_user(const Ctl *ctl, char out[NAME_SIZE])
{
	const char *from = ctl->uri != NULL ? strstr(ctl->uri, "://") : NULL;
	const char *user = environment_value("KVD_USER");
	size_t len = from != NULL ? strcspn(from + 3, "@:/?") : 0;

	out[0] = '\0';
	if (from != NULL && strchr(from, '@') != NULL && len < NAME_SIZE)
		snprintf(out, NAME_SIZE, "%.*s", (int) len, from + 3);
	else if (user != NULL)
		snprintf(out, NAME_SIZE, "%s", user);
}

bool
login_ask_secret(const char *question, char *out, size_t size)
{
	struct termios before, silent;
	bool told;

	input_prepare_question();
	if (tcgetattr(STDIN_FILENO, &before) != 0)
		return false;
	silent = before;
	silent.c_lflag &= ~(tcflag_t) ECHO;
	if (tcsetattr(STDIN_FILENO, TCSAFLUSH, &silent) != 0)
		return false;
	told = input_word(question, out, size);
	/* If this fails, the terminal itself is broken. */
	(void) tcsetattr(STDIN_FILENO, TCSAFLUSH, &before);
	fputc('\n', stderr);
	return told;
}

static bool
ask_password(const char *user, char out[PASSWORD_SIZE])
{
	char question[NAME_SIZE + 20];

	snprintf(question, sizeof question, "Password of %s: ", user);
	return login_ask_secret(question, out, PASSWORD_SIZE);
}

/*
 * Sends a harmless request, and returns KV_LOGIN_NEEDED if the server or libkv demands a login. The request reaches no
 * other node, and reads no key.
 */
static int
try_without(kv_client *client)
{
	kv_value v = { 0 };
	int code = kv_stats(client, "log.applied", &v);

	kv_value_free(&v);
	return code;
}

int
login_if_asked(const Ctl *ctl)
{
	char user[NAME_SIZE], password[PASSWORD_SIZE] = "";
	int code;

	if (ctl->source != NULL || (ctl->mute && !ctl->shell) || !isatty(STDIN_FILENO) || !isatty(STDERR_FILENO))
		return KV_OK;
	code = try_without(ctl->client);
	if (code != KV_LOGIN_NEEDED)
		return code == KV_CANNOT_CONNECT && !ctl->shell ? code : KV_OK;
	code = KV_OK;
	named_user(ctl, user);
	if ((user[0] != '\0' || input_word("User: ", user, sizeof user)) && user[0] != '\0' &&
		ask_password(user, password))
		code = kv_set_login(ctl->client, user, password);
	secret_wipe(password, sizeof password);
	return code;
}
