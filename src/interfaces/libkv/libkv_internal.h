/*
 * libkv_internal.h - the handle and what the files of libkv share.
 *
 * Layers, upper ones call lower ones:
 *	txn.c txn_range.c                transactions, made of the calls
 *	lock.c lease.c                   locks and leases (lease.h)
 *	write.c read.c scan.c admin.c    the calls: encode, call, decode
 *	history.c                        the past: the same calls at a moment, the events of a key
 *	elements.c redis.c               collections, and Redis commands
 *	pipeline.c pipeline_resume.c     append and get_reply
 *	route_pipeline.c                 one pipeline over several shards
 *	route_walk.c                     ranges that several shards have
 *	route.c route_target.c            which shard is asked (route.h)
 *	call.c                           one request with retries
 *	fork.c not_applied.c             a handle in a child process; whether a failed call has written
 *	session.c                        what makes writes safe to send again
 *	frozen.c                         when a host that does not answer is left
 *	connect.c                        hosts, hello
 *	encrypt.c                        TLS
 *	login.c                          proving who we are
 *	io.c                             buffers and the connection
 *	uri.c encode.c                   text to options; operations to bytes
 * A function that ends in _locked, and everything that is not in kv.h, wants c->lock held.
 */
#ifndef LIBKV_INTERNAL_H
#define LIBKV_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/types.h>

#include "common/proto.h"
#include "common/scram.h"
#include "kv.h"
#include "port/conn.h"
#include "port/credentials.h"

#define KV_DEFAULT_PORT 7400
#define KV_TIMEOUT_DEFAULT_MS 5000
#define KV_HOST_NAME_MAX 255        /* longest host name of the DNS */
#define KV_HOSTS_MAX 32             /* a URI with more is a mistake */
#define KV_ANSWERS_MAX (16u << 20)  /* answers kept for a pipelining client before it must take some */
#define KV_QUEUE_SEND (256u << 10)  /* an append sends when so much is queued */
#define KV_OUTSTANDING_MAX 65536    /* requests in flight: bounds the list of what they were */
#define KV_REQUESTS_MAX (16u << 20) /* requests kept to be sent again before some replies must be taken */
#define KV_BUFFER_KEEP (1u << 20)   /* larger buffers are given back after a call */

typedef struct Host {
	char name[KV_HOST_NAME_MAX + 1];
	uint16_t port;
} Host;

/* libpq's; what it may fall back from is not there. */
enum { SSLMODE_UNSAID, SSLMODE_DISABLE, SSLMODE_REQUIRE, SSLMODE_VERIFY_FULL };
#define ENCRYPT_PATH_MAX 511
typedef struct Encryption {
	uint8_t mode;
	bool secure; /* the URI begins with kvs:// */
	char root[ENCRYPT_PATH_MAX + 1], cert[ENCRYPT_PATH_MAX + 1], key[ENCRYPT_PATH_MAX + 1]; /* "": none */
} Encryption;
/* Who a handle logs in as. */
typedef struct Login {
	Credentials who;
	/* What PBKDF2 made of it for the last server: the next connection does not take milliseconds again. */
	uint8_t salted[SHA256_SIZE];
	uint8_t of[SHA256_SIZE]; /* hash of the salt and the number of rounds that it was made with; zeros: none yet */
	Host only; /* the key of a data directory is good for its own server; name "": for all */
} Login;

typedef struct Options {
	Host hosts[KV_HOSTS_MAX];
	int host_count;
	/* The last so many hosts were not named by the user: kv_raw_add_member(). They must be of this cluster. */
	int learned_count;
	uint8_t learned_cluster[16];
	int timeout_ms;
	bool patient; /* kv_raw_set_patient() */
	uint8_t ack;  /* as in the protocol: 0 quorum, 1 local, 2 none */
	uint8_t read; /* 0 linearizable, 1 local */
	bool admin;
	bool retry;   /* writes are stamped, so that they may be sent again */
	bool allowed; /* scans and counts leave out what the user may not read */
	char name[PROTO_NAME_MAX + 1];
	Encryption encryption;
	Login login;
} Options;

/* A request that was appended and whose reply was not taken. */
typedef struct Pending {
	uint64_t end; /* place in the stream of this connection behind its last byte */
	uint32_t size; /* of its frame */
	uint32_t id;
	uint8_t command;
	bool write, stamped;
	bool doubt;   /* session.c */
	bool refused; /* its last copy was certainly not done */
	bool gone;    /* will not be sent again */
	kv_client *member; /* a shard's handle, which has the request; NULL: this one has it */
} Pending;

/* A twin of a handle, on which kv_lock() waits. It lives as long as the handle, so kv_cancel() may walk the list. */
typedef struct LockWaiter {
	kv_client *twin;
	_Atomic bool busy;
	struct LockWaiter *next;
} LockWaiter;

/* Access to all fields is controlled by `lock`, except the atomics and those of leases. */
struct kv_client {
	pthread_mutex_t lock;
	_Atomic pid_t process;      /* to which the connection and the session belong (fork.c) */
	bool may_have_written;      /* the call under way may have written, even if it fails (not_applied.c) */
	Options options;
	_Atomic uint8_t database;   /* of reads and writes */
	Conn conn;
	_Atomic int fd;             /* its socket, -1: not connected; kv_cancel() reads it from a signal handler */
	_Atomic bool cancelled;
	int host;                   /* place in options.hosts of the last one tried */
	int named;                  /* the same, but it moves on only when that host itself fails */
	unsigned address;           /* which of a name's addresses is tried first: there may be a node behind each */
	Host missed;                /* the leader, if the last try to connect to it has failed; else name "" */
	Status missed_status;       /* how it failed */
	char missed_why[200];
	Host leader;                /* where a NOT_LEADER answer pointed to; name "" = nowhere */
	uint64_t leaderless_ns;     /* when a node answered that it knows no leader; 0: a later one named a leader */
	bool removed;               /* the last such answer came from a node that is no member any more */
	Host at;                    /* the host of the connection */
	bool was_connected;
	uint64_t used_ns;           /* when the connection last carried something */
	kv_info info;

	Buf out;                    /* requests; those before out_sent have left */
	size_t out_sent;
	uint64_t stream_start;      /* place in the stream of out.data[0] */
	Buf in;                     /* answers; those before in_pos have been taken */
	size_t in_pos;
	bool eof;                   /* nothing more will come: fd is closed, `broken` says why */
	Status broken;
	char broken_text[STATUS_DETAIL_MAX];

	/* What writes are stamped with (session.c); id 0: there is none now. */
	uint64_t session, next_serial;
	uint64_t session_until_ns;  /* then it is renewed */
	uint8_t session_cluster[16];

	/* What the ids of Redis commands need (call_ids.c): a position in the log of a shard, and when it was told. */
	uint16_t call_shard;
	uint64_t call_since, call_since_ns;

	/* Which shard has what (route.h). Without a map, as most servers are, nothing of it is used. */
	bool mapped;                /* the server said that there is a map */
	bool member;                /* this handle is a router's own, for one shard */
	struct Router *router;      /* NULL: no map is known */
	kv_client *answerer;        /* whose buffer has the last call's answer; NULL: this one's */
	_Atomic(kv_client *) asking; /* who is waited for: kv_cancel() has to reach it */
	/* Asked before each further round of attempts to connect: is it in vain? NULL: never. */
	bool (*give_up)(void *arg);
	void *give_up_arg;
	bool refused;               /* a shard refused a request of the pipeline under way */
	kv_client *aside;           /* for what was refused of a pipeline that began without a map; NULL: not needed */

	/* Leases and locks (lease.h). */
	pthread_mutex_t lease_lock; /* controls the next three */
	ARRAY_OF(struct Lease) leases;
	size_t leases_kept;         /* when those that had ended were removed last */
	struct QueueEntry *places;
	_Atomic(LockWaiter *) waiters;

	uint32_t last_id;           /* of the newest request */
	Pending *pending;           /* ring of KV_OUTSTANDING_MAX, made at the first append */
	size_t pending_head, pending_count;
	size_t pending_stamped;     /* of them */
};

/* --- uri.c --- */
/* Parse uri (NULL or "": environment) over the defaults. USAGE names what is wrong. */
KV_CHECK Status options_parse(const char *uri, Options *o);
/* "host:port", "[::1]:7400", "host"; len bytes. */
KV_CHECK Status host_parse(const char *text, size_t len, uint16_t default_port, Host *out);

/* "host:port,host": into o->hosts, instead of what was there. */
KV_CHECK Status hosts_parse(const char *text, size_t len, uint16_t default_port, Options *o);

/* --- encrypt.c --- */
/* One of the options ssl... */
KV_CHECK Status encrypt_option(const char *name, const char *value, Encryption *e);
/* All options are known: what they leave open comes from the environment. USAGE: they contradict each other. */
KV_CHECK Status encrypt_settle(Encryption *e);
/* On a new connection: the handshake, if it is to be encrypted. PROTOCOL says why the server is not believed. */
KV_CHECK Status encrypt_connection(kv_client *c, uint64_t deadline_ns);
/* The same for another protocol than kvd's own. `protocol` is its name for ALPN, or NULL if it has none. */
KV_CHECK Status encrypt_connection_for(kv_client *c, const char *protocol, uint64_t deadline_ns);

/* --- io.c --- */
uint64_t deadline_in(int timeout_ms);
/* ms left until the deadline, rounded up; 0 when it has passed. */
int deadline_left_ms(uint64_t deadline_ns);
/* Take over a connected, non-blocking socket. */
void io_attach(kv_client *c, int fd);
/* Close and forget the connection and what it brought; requests in `out` stay. */
void io_close(kv_client *c);
/* Has the other side closed, or sent something unasked? */
bool io_is_stale(kv_client *c);
/*
 * Wait until the socket takes or gives something, and move it, in both directions. TIMEOUT at the deadline. When
 * the connection breaks, c->eof is set and ST_OK returned: answers that came before are still there.
 */
KV_CHECK Status io_step(kv_client *c, uint64_t deadline_ns);
/* The same for a caller that may continue to wait after TIMEOUT. */
KV_CHECK Status io_try_step(kv_client *c, uint64_t until_ns);
/* Send without waiting as much as the socket takes. */
void io_send_some(kv_client *c);
size_t io_unsent(const kv_client *c);
size_t io_answers(const kv_client *c);
/*
 * The next whole answer: *have tells. PROTOCOL: not a frame, or its CRC is wrong. The payload is valid until the next
 * io_step() or io_close().
 */
KV_CHECK Status io_take_frame(kv_client *c, ProtoHeader *h, Slice *payload, bool *have);
/*
 * Send a small frame and wait for its answer; requests in c->out stay unsent meanwhile. c->eof tells that the
 * connection broke; TIMEOUT at the deadline.
 */
KV_CHECK Status io_ask(kv_client *c, const uint8_t *frame, size_t len, uint64_t deadline_ns, ProtoHeader *h,
                       Slice *payload);
/* The same, but it waits with `step` instead of io_step(). */
KV_CHECK Status io_ask_with(kv_client *c, Status (*step)(kv_client *, uint64_t), Slice frame, uint64_t deadline_ns,
                            ProtoHeader *h, Slice *payload);
/* Note why the connection is gone, and close the socket; `in` stays. */
void io_break(kv_client *c, Status st);

/* --- connect.c --- */
/* Connected afterwards, or an error: hosts in turn, more than once where that can help, until the deadline. */
KV_CHECK Status connect_ensure(kv_client *c, uint64_t deadline_ns);
/* The deadline in ms that a request names. It ends before ours, so that the server's answer still arrives. */
uint32_t call_server_ms(uint64_t deadline_ns);
/* Has the server used up that time? Another try would then only replace its reason by "no answer". */
bool call_time_is_used(Status st, uint64_t deadline_ns);
/* The answer was NOT_LEADER: remember where it pointed to (text: host:port or nothing), leave this host. */
void connect_follow(kv_client *c, Slice text);
/* Another host is asked first the next time; after the last one, another address of the first. */
void connect_skip(kv_client *c);
/* The connected host is silent. If it is the next of the list, the coming connect_skip() passes over it. */
void connect_note_silence(kv_client *c);
/* Does the handle log in with a password at the host of its connection? */
bool connect_logs_in(const kv_client *c);
/* Is there a host to ask besides the connected one? A single host counts if it has sent the handle to its leader. */
bool connect_has_other_host(const kv_client *c);
/* How long to pause when a request that was repeated so often has failed. */
int connect_retry_ms(int tries);
/* Sleep, unless cancelled or the deadline comes first. False: do not try again. */
bool connect_pause(kv_client *c, int ms, uint64_t deadline_ns);

/* Another handle with the same options, for a thread that must not occupy this one. It is not connected yet. */
KV_CHECK Status connect_open_copy(const kv_client *c, kv_client **out);
/* The options of the handle may have changed since. */
void connect_copy_options(kv_client *twin, const kv_client *c);

/* --- fork.c --- */
/* Does the handle still belong to a parent of this process? Safe in a signal handler. */
bool handle_is_inherited(const kv_client *c);
/* If so, the handle gives up the parent's connections, session, replies and threads. REQUIRES none of its locks. */
void handle_adopt(kv_client *c);
/* Adopts the handle, and takes c->lock. */
void handle_lock(kv_client *c);

/* --- not_applied.c --- */
/* A call of this thread has ended with this code. */
void not_applied_record(int code, bool may_have_written);

/* --- frozen.c --- */
/* io_step() for requests that may be sent again. TIMEOUT comes early if the host is frozen and another can be asked. */
KV_CHECK Status frozen_step(kv_client *c, uint64_t deadline_ns);
/*
 * The same for a request that may take long. Each sign of work on it moves *deadline_ns to the handle's time limit from
 * then, up to ten minutes after began_ns. If may_leave is false, the wait does not end early at a frozen host.
 */
KV_CHECK Status frozen_step_patiently(kv_client *c, bool may_leave, uint64_t *deadline_ns, uint64_t began_ns);

/* --- database.c --- */
/* USAGE: the handle has changed its database since an iterator or a transaction began. */
KV_CHECK Status database_check_same(const kv_client *c, int began_in);

/* --- lease.c --- */
/* For kv_close(): end the threads that renew leases, and free what the handle knows of leases and locks. */
void leases_free(kv_client *c);

/* --- login.c --- */
/* As credentials_set(). */
KV_CHECK Status login_set(Login *l, const char *user, const char *password);
/* Log in as `from` does, with what is computed already. */
void login_copy(Login *l, const Login *from);
/* Append the first step of AUTH, which leaves together with HELLO. REQUIRES a user. */
KV_CHECK Status login_ask(kv_client *c, ScramClient *s, Buf *out);
/* The rest of it, once HELLO is answered. After OK the server has proved itself, too. LOGIN_FAILED, PROTOCOL. */
KV_CHECK Status login_prove(kv_client *c, ScramClient *s, uint64_t deadline_ns);

/* --- call.c --- */
/* An id for the next request. */
uint32_t call_next_id(kv_client *c);
/* Lock, refuse when replies are outstanding, start a frame in c->out. Not OK: not locked. */
KV_CHECK Status call_begin(kv_client *c);
/* As call_begin(), for the second and later requests of one call: the lock is held already. */
KV_CHECK Status call_again(kv_client *c);
/*
 * How long one host may be waited for: with several of them not to the end, so that a silent one leaves time for the
 * others. For requests that may be sent twice.
 */
uint64_t call_try_deadline(const kv_client *c, uint64_t deadline_ns);
typedef struct Call {
	ProtoCommand command;
	bool write;
	bool repeatable;      /* not a `write`: a second copy does no harm, and the answer comes at once */
	bool stamped;         /* call_run()'s own, like the next two */
	bool doubt;
	uint64_t session;
	uint16_t shard;       /* who is to be asked; 0: the one that has the key, or, without one, this connection */
	int deadline_at;      /* where in the payload the u32 deadline stands, -1 none */
	int timeout_ms;       /* 0 = the handle's */
	int broken;           /* call_run()'s count of the connections that it has lost */
	Slice answer;         /* out: payload, valid until the lock is released */
	uint64_t detail;      /* out: of an error */
	/* If the call waits while its server works on it (Options.patient): when it began. Otherwise it is 0. */
	uint64_t patient_since_ns;
	/* call_ids.c */
	bool wants_id, has_id;
	bool at_once;         /* the last answer has told what the next try needs, so that need not wait */
} Call;

/* ---- call_ids.c: before each try of a CALL; after an answer with status OK, if the try had an id */
KV_CHECK Status call_ids_prepare(kv_client *c, Call *call);
KV_CHECK Status call_ids_take_answer(kv_client *c, Call *call, bool *again);
/* Finish the frame, send it, wait for the answer, retry as kv.h says. Returns the answer's code or the failure. */
KV_CHECK Status call_run(kv_client *c, Call *call);
/* The same, with an answer that is text; out may be NULL. */
KV_CHECK Status call_text(kv_client *c, Call *call, kv_value *out);
/* The same at this handle's own connection, whoever has the key. A request is still in c->out afterwards. */
KV_CHECK Status call_here(kv_client *c, Call *call, uint64_t deadline_ns);
/* Unlock, give large buffers back. Returns st. */
int call_end(kv_client *c, Status st);
/* The answer was shorter than it must be: give the connection up. */
Status call_short_answer(kv_client *c, ProtoCommand command);
/* The same for a write, whose outcome is then unknown. */
Status call_short_write_answer(kv_client *c, ProtoCommand command);
/* Split an error payload into detail and text; the text becomes status_detail(). Returns the code. */
Status call_error(uint16_t status, Slice payload, uint64_t *detail, Slice *text);

/* --- pipeline.c --- */
/* Append a request whose payload is there already, with room for a stamp if it is to have one. Takes the lock. */
KV_CHECK Status pipeline_append(kv_client *c, ProtoCommand command, Slice payload, bool write, bool stamped);
/* What an answer says, by r->command. PROTOCOL: too short. */
KV_CHECK Status pipeline_decode(const ProtoHeader *h, Slice payload, kv_reply *r);

/* --- pipeline_resume.c --- */
/* c->eof: connect again, and make everything unsent that may be sent again. */
KV_CHECK Status pipeline_resume(kv_client *c, uint64_t deadline_ns);
/* c->eof: all outstanding replies are as for a broken connection. */
void pipeline_give_up(kv_client *c);

/* --- session.c --- */
/* Is there a session, and of the cluster that is connected? */
bool session_stands(const kv_client *c);
/* The same, and is it not to be renewed? */
bool session_usable(const kv_client *c);
/*
 * Connected, and with a usable session, afterwards. Nothing may be outstanding. After a failure certainly nothing is
 * written.
 */
KV_CHECK Status session_ready(kv_client *c, uint64_t deadline_ns);
/* Fill in a stamp (PROTO_STAMP bytes) with the next serial; confirmed: all below it are. */
void session_stamp(kv_client *c, uint8_t *stamp, uint64_t confirmed);
/* After this answer another copy may be sent, and may do better. */
bool session_may_repeat(Status st);
/* What a stamped write ends with, when the last that came is st. */
Status session_verdict(Status st, bool doubt, ProtoCommand command);

/* --- encode.c --- */
typedef struct kv_write_options WriteOptions;
typedef struct kv_read_options ReadOptions;
/* Will a write with these options have a stamp? */
bool encode_is_stamped(const kv_client *c, const WriteOptions *o, bool conditional);
/* The prefix and, if it is to be stamped, room for the stamp. */
KV_CHECK Status encode_write_prefix(const kv_client *c, Buf *b, const WriteOptions *o, bool conditional);
/* A read of the past (history.c) has the flags of its prefix in `read`, from this bit on; its moment in `at_least`. */
#define PAST_SHIFT 24
static inline int
past_flags(const ReadOptions *o)
{
	return o != NULL && o->read > 0 ? o->read >> PAST_SHIFT & (PROTO_READ_AT_REVISION | PROTO_READ_AT_TIME) : 0;
}
KV_CHECK Status encode_read_prefix(const kv_client *c, Buf *b, const ReadOptions *o);
/* USAGE, KEY_TOO_LARGE */
KV_CHECK Status encode_check_key(kv_bytes key);
/* kind: 1 put, 2 delete, 3 increment, 8 only the condition, 9 only the TTL. Checks sizes and options. */
KV_CHECK Status encode_op(Buf *b, int kind, kv_bytes key, kv_bytes value, const WriteOptions *o);
KV_CHECK Status encode_leased_put(Buf *b, kv_bytes key, kv_bytes value, uint64_t lease, const WriteOptions *o);
KV_CHECK Status encode_u32(Buf *b, uint32_t v);
KV_CHECK Status encode_u64(Buf *b, uint64_t v);
/* A kv_range as the protocol wants it. */
typedef struct Range {
	Buf start, end;
	bool unbounded;
	bool empty;      /* no key can be in it */
} Range;
/* Free with range_free(), after failures too. */
KV_CHECK Status range_of(const kv_range *r, Range *out);
/* What of the options deleting it heeds. */
static inline WriteOptions
drop_options(const WriteOptions *o)
{
	return o == NULL ? (WriteOptions){ 0 } : (WriteOptions){ .ack = o->ack, .timeout_ms = o->timeout_ms };
}
/* The operation that deletes it. USAGE: it is empty. */
KV_CHECK Status encode_drop(Buf *b, const kv_range *r);
void range_free(Range *r);

/* --- write.c --- */
struct kv_batch {
	Buf ops;
	uint32_t count, ranges;
	uint32_t checked_ranges; /* so many of the last operations check a range */
	bool conditional; /* holds a condition or an increment */
};
/* What PUT, DELETE, INCR and BATCH carry behind the write prefix. */
KV_CHECK Status encode_batch(Buf *b, const kv_batch *batch);

/* After all other operations: [start, end) had `keys` keys at the snapshot. An empty end means none. */
KV_CHECK Status batch_check_range(kv_batch *b, Slice start, Slice end, uint64_t snapshot, uint64_t keys);

/*
 * As kv_batch_write(), and sent as with the option retry. Takes the lock; the code may be that of a condition.
 */
KV_CHECK Status batch_write_once(kv_client *c, int database, const kv_batch *b, uint64_t *version);

/* --- scan.c --- */
/* A snapshot, and the shard that gave it: other shards know nothing of it. 0: there is no map. */
typedef struct Moment {
	uint64_t snapshot; /* 0: none yet */
	uint16_t shard;
} Moment;
/*
 * The value of a key at that moment; none: now, and *at becomes that. NOT_FOUND. SNAPSHOT_GONE also if the key has
 * moved to another shard since. Takes the lock.
 */
KV_CHECK Status scan_one(kv_client *c, kv_bytes key, Moment *at, kv_value *out);

/* The same for the next item of an iterator, whose range has to lie in one shard or slot: CROSS_SHARD. */
KV_CHECK Status scan_next_at(kv_iter *it, Moment *at, kv_item *item);
/* The same for kv_count(), in read.c. */
KV_CHECK Status count_at(kv_client *c, const kv_range *r, Moment *at, uint64_t *count);
/* What kv_iter_next() and kv_iter_free() call for an iterator that shows more than the stored keys. */
typedef struct IterView {
	Status (*next)(kv_iter *it, void *arg, kv_item *item);
	void (*free)(void *arg);
	void *arg;
} IterView;
void scan_set_view(kv_iter *it, const IterView *view);

/* --- elements.c --- */
/* kv_elements_open() at a snapshot, at which the key has this version; both 0: now. Takes the lock. */
KV_CHECK Status elements_open(kv_client *c, kv_bytes key, const ReadOptions *o, uint64_t snapshot, uint64_t version,
                              kv_elements **out);
/* kv_raw_elements_open_many() at a snapshot. */
void elements_open_many(kv_client *c, const kv_bytes *keys, size_t n, const ReadOptions *o, uint64_t snapshot,
                        kv_elements **out);
/* No further page has to be read. */
bool elements_are_at_hand(const kv_elements *e);

/* --- history.c --- */
/* The options of a read at this moment. */
KV_CHECK Status past_options(const ReadOptions *o, kv_at at, ReadOptions *out);

/* Copy into a kv_value. */
KV_CHECK Status value_set(kv_value *v, Slice s);

/* For assertions: returns true if some thread has the handle's lock. */
static inline bool
handle_is_locked(kv_client *c)
{
	if (pthread_mutex_trylock(&c->lock) != 0)
		return true;
	pthread_mutex_unlock(&c->lock);
	return false;
}

#endif
