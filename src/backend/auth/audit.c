/*
 * audit.c - lines for audit_log.
 *
 * The audit log tells an operator who changed users, settings or members, and what was refused (backend/audit.h). Each
 * event becomes a line of JSON, with the time, the user and the client's address.
 *
 * The file is opened for each line, so that it can be renamed at any time. A line is one write, and lines of several
 * processes do not mix.
 */
#include "backend/audit.h"

#include <stdio.h>
#include <time.h>

#include "backend/audit_file.h"
#include "backend/audit_keys.h"
#include "backend/client.h"
#include "backend/counters.h"
#include "backend/dump_login.h"
#include "backend/login.h"
#include "backend/identity.h"
#include "backend/refusals.h"
#include "backend/users.h"
#include "common/address_secret.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/json.h"
#include "common/user.h"
#include "port/clock.h"
#include "storage/apart.h"

static Status
put_who(Buf *out, const Identity *who)
{
	static const char *const logins[] = {
		[LOGIN_NONE] = "none",           [LOGIN_PASSWORD] = "password",       [LOGIN_TOKEN] = "token",
		[LOGIN_ADMIN_KEY] = "admin.key", [LOGIN_CERTIFICATE] = "certificate", [LOGIN_NODE] = "node"
	};
	UserNetwork from = { .family = who->family, .bits = who->family == 4 ? 32 : 128 };
	char address[USER_NETWORK_TEXT] = "";

	memcpy(from.address, who->address, sizeof from.address);
	if (who->family != 0)
		user_network_text(&from, address);
	address[strcspn(address, "/")] = '\0';
	KV_TRY(json_put_bytes(out, "user", slice_str(who->user)));
	return buf_printf(out, ",\"login\":\"%s\",\"address\":\"%s\"", logins[who->login], address);
}

Status
audit_put(Buf *out, const Identity *who, const char *action, Slice object, uint64_t n, Status result,
		  const char *why)
{
	uint64_t now = clock_wall_ms();
	time_t seconds = (time_t) (now / 1000);
	struct tm tm = { 0 };
	char day[32];

	(void) gmtime_r(&seconds, &tm);
	(void) strftime(day, sizeof day, "%Y-%m-%dT%H:%M:%S", &tm);
	KV_TRY(buf_printf(out, "{\"time\":\"%s.%03uZ\",", day, (unsigned) (now % 1000)));
	KV_TRY(put_who(out, who));
	KV_TRY(buf_printf(out, ",\"action\":\"%s\"", action));
	if (object.len > 0) {
		KV_TRY(buf_append(out, ",", 1));
		KV_TRY(json_put_bytes(out, "object", object));
	}
	if (n > 1)
		KV_TRY(buf_printf(out, ",\"times\":%llu", (unsigned long long) n));
	KV_TRY(buf_printf(out, ",\"result\":\"%s\"", status_name(result)));
	if (result == ST_DENIED) {
		KV_TRY(buf_append(out, ",", 1));
		KV_TRY(json_put_bytes(out, "detail", slice_str(why)));
	}
	return buf_append(out, "}\n", 2);
}

void
audit_write(Slice lines)
{
	audit_file_append(lines, false);
}

/*
 * Returns `object` with any password in it hidden. A refused argument may be a URL that was given in the wrong place.
 */
static Slice
without_secret(Slice object, char text[STATUS_DETAIL_MAX])
{
	snprintf(text, STATUS_DETAIL_MAX, "%.*s", (int) object.len,
			 object.len > 0 ? (const char *) object.data : "");
	return address_has_secret(text) ? slice_str(address_hide(text)) : object;
}

static void
write_line(const char *action, Slice object, uint64_t n, Status result, bool durable)
{
	char why[STATUS_DETAIL_MAX], shown[STATUS_DETAIL_MAX];
	Buf line = { 0 };
	Status st;

	if (config.audit_log[0] == '\0')
		return;
	snprintf(why, sizeof why, "%s", status_detail());
	st = audit_put(&line, identity(), action, result == ST_OK ? object : without_secret(object, shown), n,
				   result, why);
	if (st == ST_OK)
		audit_file_append(slice_buf(&line), durable);
	else
		elog(LOG_LEVEL_WARNING, "a line is missing in audit_log: %s", status_detail());
	buf_free(&line);
	(void) status_fail(result, "%s", why);
}

/*
 * An audit line is synced only if its action may have changed something, so logins and refusals cannot keep the disk
 * busy.
 */
void
audit(const char *action, Slice object, Status result)
{
	write_line(action, object, 1, result, result == ST_OK || result == ST_OUTCOME_UNKNOWN);
}

void
audit_times(const char *action, Slice object, uint64_t n, Status result)
{
	write_line(action, object, n, result, false);
}

void
audit_login(const char *user, Status result)
{
	Login *login = &my_client->login;

	if (result == ST_OK && (strcmp(login->audited, user) == 0 || dump_login_is_automatic("")))
		return;
	snprintf(login->audited, sizeof login->audited, "%s", result == ST_OK ? user : "");
	/* People type passwords where their name belongs. */
	if (result == ST_LOGIN_FAILED && !users_exist(user))
		user = "(no user)";
	if (result == ST_LOGIN_FAILED)
		refusals_add_login(user);
	write_line("login", slice_str(user), 1, result, false);
}

void
audit_error(Status code)
{
	if (code == ST_DENIED)
		refusals_add_denied();
	if (code == ST_DENIED && !audit_keys_told())
		audit("refused", slice_of(NULL, 0), code);
	if (code == ST_LOGIN_NEEDED)
		login_audit_missing();
	code = apart_record_answer(code, my_client != NULL && my_client->txn != NULL);
	if (code != ST_OK)
		count_error(code);
}
