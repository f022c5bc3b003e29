/*
 * certificate.c - the certificate that clients see: read at the start, followed when its files change, and a warning
 * when clients will refuse it, now or soon.
 *
 * An expired certificate locks clients out, although the server itself sees no error. So the files are checked each
 * minute, and the log warns daily from two weeks before the end.
 *
 * This runs in the postmaster, which logs what is wrong with the files. Backends reload them by themselves
 * (port/tls.h).
 */
#include "common/config.h"
#include "common/elog.h"
#include "port/clock.h"
#include "port/fs.h"
#include "port/tls.h"
#include "postmaster_internal.h"

#define LOOK_NS UINT64_C(60000000000)
#define DAY_S 86400
/* Warnings begin this many seconds, which is 14 days, before a certificate expires. */
#define WARN_S 1209600
#define DAY_NS UINT64_C(86400000000000)
#define NEW_FILE ". A new file is used as soon as it is there"

static uint64_t checked_ns, warned_ns;

/* Warns if a certificate is not valid yet, has expired, or expires soon. Returns whether it has warned. */
static bool
warn_of_period(const TlsValidity *v)
{
	int64_t now = (int64_t) (clock_wall_ms() / 1000), left = v->ends.at - now;

	if (v->begins.at > now)
		elog(LOG_LEVEL_WARNING,
			 "%s becomes valid only in %lld minutes: until then clients that check it refuse to connect. Is "
			 "a clock "
			 "wrong?",
			 v->begins.what, (long long) ((v->begins.at - now + 59) / 60));
	if (left <= 0)
		elog(LOG_LEVEL_WARNING, "%s has expired: connections that check it fail" NEW_FILE, v->ends.what);
	else if (left <= WARN_S)
		elog(LOG_LEVEL_WARNING, "%s expires in %lld days" NEW_FILE, v->ends.what, (long long) (left / DAY_S));
	return v->begins.at > now || left <= WARN_S;
}

/* Warns if the certificate's key usage or host names will make clients refuse it. Returns whether it has warned. */
static bool
warn_of_use(const TlsValidity *v)
{
	const struct {
		bool applies;
		const char *text;
	} faults[] = {
		{ v->not_for_servers, "is not for servers, so clients that check it refuse to connect. It needs "
							  "serverAuth in its extendedKeyUsage" },
		{ v->not_for_clients && config.peer_ca_file[0] != '\0',
		  "is not for clients, so other nodes refuse it when this one connects. It needs clientAuth in its "
		  "extendedKeyUsage" },
		{ v->names_no_host,
		  "names no host, so clients that check it refuse to connect. It needs a subjectAltName" },
	};
	bool warned = false;

	for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) {
		if (faults[i].applies)
			elog(LOG_LEVEL_WARNING, "the certificate of tls_cert_file %s" NEW_FILE, faults[i].text);
		warned |= faults[i].applies;
	}
	return warned;
}

/* Logs the certificate's problems, at most once a day unless the files are loaded again. */
static void
warn(void)
{
	TlsValidity v;
	bool of_period, of_use;

	if (warned_ns != 0 && checked_ns - warned_ns < DAY_NS)
		return;
	tls_own_validity(&v);
	if (v.ends.at == 0)
		return;
	of_period = warn_of_period(&v);
	of_use = warn_of_use(&v);
	if (of_period || of_use)
		warned_ns = checked_ns;
}

static void
warn_of_open_key(void)
{
	const char *key = tls_own_key_file();

	if (tls_own_key_may_be_open() && fs_key_is_open(key))
		elog(LOG_LEVEL_WARNING, "users other than its owner can access the key \"%s\": %s", key,
			 fs_is_read_only(key) ? "mount it with a stricter mode (in Kubernetes: defaultMode)"
								  : "chmod 600 it");
}

/* Reloads the certificate if its files have changed. Returns true if a new certificate is in use. */
static bool
follow(void)
{
	const TlsContext *before = tls_own();

	checked_ns = clock_mono_ns();
	if (tls_own_load() != ST_OK)
		elog(LOG_LEVEL_ERROR, "clients still see the previous certificate: %s", status_detail());
	if (tls_own() == before)
		return false;
	warned_ns = 0;
	warn_of_open_key();
	return tls_own() != NULL;
}

Status
certificate_begin(void)
{
	KV_TRY(tls_check_nodes());
	KV_TRY(tls_own_load());
	checked_ns = clock_mono_ns();
	warn_of_open_key();
	warn();
	return ST_OK;
}

void
certificate_reload(void)
{
	if (tls_check_nodes() != ST_OK)
		elog(LOG_LEVEL_ERROR, "%s", status_detail());
	(void) follow();
	warned_ns = 0;
	warn();
}

void
certificate_tick(void)
{
	if (clock_mono_ns() - checked_ns < LOOK_NS)
		return;
	if (follow())
		elog(LOG_LEVEL_LOG, "clients see the new certificate of tls_cert_file");
	warn();
}
