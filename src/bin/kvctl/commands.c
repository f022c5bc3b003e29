/*
 * commands.c - THE table of commands, and help made from it. A new command is one entry here and one handler.
 */
#include <strings.h>

#include "activity/commands_clients.h"
#include "activity/commands_disk.h"
#include "common/checklist.h"
#include "doctor/doctor.h"
#include "journal/journal.h"
#include "keys/redis_docs.h"
#include "kvctl.h"
#include "setup/setup.h"
#include "trial/trial.h"

#define FLAG(n) { .name = (n), .type = ARG_NONE }
#define VALUE(n) { .name = (n), .type = ARG_TEXT }
#define DATA(n) { .name = (n), .type = ARG_DATA }
#define LIST(n) { .name = (n), .type = ARG_TEXT, .many = true }
#define SIZE(n) { .name = (n), .type = ARG_SIZE }
#define TIME(n) { .name = (n), .type = ARG_DURATION }
#define LIFETIME(n) { .name = (n), .type = ARG_LIFETIME }
#define AGE(n) { .name = (n), .type = ARG_AGE }
#define MOMENT(n) { .name = (n), .type = ARG_MOMENT }
#define PREFIX(n) { .name = (n), .type = ARG_PREFIX, .tab.kind = TAB_KEY }
#define KEY(n) { .name = (n), .type = ARG_DATA, .tab.kind = TAB_KEY } /* its handler doubts an empty one */
#define BOUND(n) { .name = (n), .type = ARG_BOUND, .tab.kind = TAB_KEY }
#define PATH(n) { .name = (n), .type = ARG_TEXT, .tab.kind = TAB_FILES }
#define CHOICE(n, choices) { .name = (n), .type = ARG_TEXT, .tab = { TAB_CHOICES, choices } }
#define LIST_OF(n, kind, choices) { .name = (n), .type = ARG_TEXT, .many = true, .tab = { kind, choices } }
#define DATABASE { .name = "--database", .type = ARG_DATABASE }
#define SOME_DATABASE { .name = "--database", .type = ARG_SOME_DATABASE }
#define YES FLAG("--yes")
#define ACK CHOICE("--ack", "quorum local none")
#define STOP_MODE CHOICE("-m", "smart fast immediate")
#define SETTINGS LIST_OF("-c", TAB_ASSIGNMENTS, NULL)
#define NO_OPTIONS { FLAG(NULL) }

/* Each row has these facts; kvctl.h explains them. */
#define FACTS(to, w, txn, tab) .goes_to = (to), .writes = (w), .in_transaction = (txn), .completes = (tab)
#define NAMES(n) .names = (n)
#define ACTIONS(...) .actions = (const CommandAction[]){ __VA_ARGS__, { .names = NULL } }
#define SHOWS(names, next) { names, false, next }
#define CHANGES(names, next) { names, true, next }

#define RANGE_OPTIONS PREFIX("--prefix"), BOUND("--start"), BOUND("--end")
#define RANGE_HELP \
	"  --prefix P         only keys that begin with P\n" \
	"  --start S          only keys from S on; S is included\n" \
	"  --end E            only keys before E; E is not included\n"
#define LOCAL_HELP \
	"  --local            read this server's own copy, which may be older than the leader's\n"
#define AT_HELP \
	"  --at MOMENT        read the past: at a version, or at a time such as '5min ago' or '2026-12-18 14:59:07'\n"
#define DATABASE_HELP \
	"  --database N       use this database of the Redis protocol instead of 0\n"
#define YES_HELP \
	"  --yes              go on although something looks like a mistake; without it, a script is refused\n"
#define VERSION_HELP \
	"  --with-version     also print the version and the remaining TTL\n"
#define CONDITION_OPTIONS \
	FLAG("--if-absent"), FLAG("--if-present"), VALUE("--if-version"), DATA("--if-value")
#define CONDITION_HELP \
	"  --if-absent        write only if the key does not exist\n" \
	"  --if-present       write only if the key exists\n" \
	"  --if-version N     write only if the key's version is N\n" \
	"  --if-value V       write only if the key's value is V\n"
#define ACK_HELP \
	"  --ack A            what to wait for: quorum (a majority of the nodes has the write on disk; default),\n" \
	"                     local (the leader has it on disk) or none (no disk; a crash may lose the write)\n"

#define DEL_OPTIONS \
	{ KEY("--prefix"), FLAG("--range"), VALUE("--if-version"), DATA("--if-value"), ACK, \
	  FLAG("--count"), FLAG("--yes"), DATABASE }
#define DEL_HELP \
	"With keys, del prints how many it deleted. The exit code is 1 if one of them did not exist.\n" \
	"With --prefix or --range, one write deletes all keys of the range, whatever its size. del prints its version.\n" \
	"  --prefix P         delete all keys that begin with P\n" \
	"  --range            delete all keys from START on and before END; END \"\" means up to the last key\n" \
	"  --count            delete a range key by key and print how many keys were deleted\n" \
	"  --if-version N     delete the key only if its version is N\n" \
	"  --if-value V       delete the key only if its value is V\n" \
	"  --yes              take an empty prefix, START or END, or a * in the prefix, as it is; on a terminal, also\n" \
	"                     do not ask before deleting more than 1000 keys\n" ACK_HELP \
	DATABASE_HELP "                     (there a range is always deleted as with --count)\n"

const Command command_table[] = {
	{ "put", "KEY [VALUE] [--ttl TIME] [--if-...]", "store a value",
	  "put prints the key's new version. Without VALUE, the value comes byte for byte from -x or --file.\n"
	  "  -x                 read the value from standard input\n"
	  "  --file PATH        read the value from a file\n"
	  "  --ttl TIME         delete the key after this time (500ms, 5s, 7d)\n"
	  "  --keep-ttl         keep the TTL that the key has; without this option, put removes it\n"
	  "  --lease ID         delete the key when this lease ends (see lease)\n"
	  CONDITION_HELP ACK_HELP DATABASE_HELP, run_put, 1, 2,
	  { TIME("--ttl"), CONDITION_OPTIONS, ACK, FLAG("-x"), PATH("--file"),
	    FLAG("--keep-ttl"), VALUE("--lease"), DATABASE },
	  FACTS(TO_CLUSTER, WRITES, TXN_STEP, TAB_KEY) },
	{ "get", "KEY... [--with-version] [--local]", "read values",
	  "With one key, get prints only the value: with C escapes on a terminal, otherwise byte for byte and without a\n"
	  "newline. With several keys, it prints one row for each. The exit code is 1 if a key does not exist.\n"
	  "If the one key is a collection, get prints a row for each of its elements.\n"
	  VERSION_HELP LOCAL_HELP AT_HELP DATABASE_HELP YES_HELP,
	  run_get, 1, -1, { FLAG("--with-version"), FLAG("--local"), MOMENT("--at"), DATABASE, YES },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_STEP, TAB_KEYS) },
	{ "mget", "KEY... [--with-version] [--local]", "the same as get", "", run_get, 1, -1,
	  { FLAG("--with-version"), FLAG("--local"), MOMENT("--at"), DATABASE, YES },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_STEP, TAB_KEYS) },
	{ "del", "KEY... | --prefix P | --range START END", "delete keys", DEL_HELP, run_del, 0, -1, DEL_OPTIONS,
	  FACTS(TO_CLUSTER, WRITES, TXN_STEP, TAB_KEYS) },
	{ "delete", "KEY... | --prefix P | --range START END", "the same as del", DEL_HELP, run_del, 0, -1,
	  DEL_OPTIONS,
	  FACTS(TO_CLUSTER, WRITES, TXN_STEP, TAB_KEYS) },
	{ "scan", "[PREFIX] [--start S] [--end E] [--limit N] [--reverse] [--keys]", "list keys and values in order",
	  "The whole list shows one moment: writes that come during the scan do not appear.\n"
	  "With several shards, it uses one snapshot for each shard. A collection is shown as (list, 12).\n"
	  "To copy keys with their elements and TTLs, use dump --json instead.\n"
	  RANGE_HELP
	  "  --limit N          print at most N rows\n"
	  "  --reverse          begin with the last key\n"
	  "  --keys             print keys without values\n"
	  VERSION_HELP LOCAL_HELP AT_HELP DATABASE_HELP YES_HELP,
	  run_scan, 0, 1, { RANGE_OPTIONS, VALUE("--limit"), FLAG("--reverse"), FLAG("--keys"),
	    FLAG("--with-version"), FLAG("--local"), MOMENT("--at"), DATABASE, YES },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_STEP, TAB_KEY) },
	{ "count", "[PREFIX] [--start S] [--end E]", "count keys", RANGE_HELP LOCAL_HELP AT_HELP
	  "  --estimate         print a fast estimate instead of the exact number (see size)\n" DATABASE_HELP YES_HELP,
	  run_count, 0, 1, { RANGE_OPTIONS, FLAG("--local"), FLAG("--estimate"), MOMENT("--at"), DATABASE, YES },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_STEP, TAB_KEY) },
	{ "size", "[PREFIX] [--start S] [--end E]", "estimate how much data there is",
	  RANGE_HELP LOCAL_HELP DATABASE_HELP YES_HELP
	  "size prints the number of keys, the bytes of keys and values, the bytes on disk, and the number of entries and\n"
	  "tombstones (marks of deleted keys). The server estimates them from the indexes of its files. Old versions and\n"
	  "deleted keys count until a compaction removes them. Each end of the range can be wrong by up to 4 KiB.\n",
	  run_size, 0, 1, { RANGE_OPTIONS, FLAG("--local"), DATABASE, YES },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_READS_STORED, TAB_KEY) },
	{ "usage", "[PREFIX] [--limit N] [--database N]", "list the prefixes and keys that take the most space",
	  "usage walks the keys of all databases and shards, and adds them up by their names up to the first : or /.\n"
	  "With PREFIX, it looks at the keys that begin so, and goes one such step further. The bytes are those of\n"
	  "keys and values before compression; for a large collection they are estimated. Only keys that you may read\n"
	  "count. After 25 seconds it prints what it has found, and fails.\n"
	  "  --limit N          list N prefixes and N keys (default: 10)\n"
	  "  --database N       look only at this database of the Redis protocol\n" YES_HELP,
	  run_usage, 0, 1, { VALUE("--limit"), DATABASE, YES },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_BESIDE, TAB_KEY) },
	{ "history", "KEY [--limit N] [--sizes] | --compact VERSION", "list what happened to a key recently",
	  "history prints the key's values, deletions and expiries, newest first, as far back as the setting\n"
	  "history_retention reaches (10 minutes). Times are local in a table, else milliseconds since 1970.\n"
	  "The exit code is 1 if there is nothing. To read an old value: get KEY --at VERSION. See doc/watch.md.\n"
	  "  --limit N          print at most N rows\n"
	  "  --revisions        add the column revision to TSV and CSV, too: watch --from REVISION delivers that event\n"
	  "  --sizes            print the sizes of the values instead of the values\n" LOCAL_HELP DATABASE_HELP
	  "  --compact VERSION  end the history of ALL keys below this version, on all nodes; now: end all of it\n",
	  run_history, 0, 1,
	  { VALUE("--limit"), FLAG("--sizes"), FLAG("--local"), VALUE("--compact"), FLAG("--revisions"), DATABASE },
	  FACTS(TO_CLUSTER, WRITES_QUIETLY, TXN_BESIDE, TAB_KEY),
	  ACTIONS(CHANGES("--compact", TAB_NOTHING)) },
	{ "incr", "KEY [STEP]", "add to a number and print the new value",
	  "STEP may be negative; it is 1 if left out. A key that does not exist counts as 0.\n"
	  "  --ttl TIME         delete the key after this time; without this option, its TTL does not change\n"
	  DATABASE_HELP, run_incr, 1, 2, { TIME("--ttl"), DATABASE },
	  FACTS(TO_CLUSTER, WRITES, TXN_STEP, TAB_KEY) },
	{ "cas", "KEY OLD NEW", "store NEW if the value is OLD",
	  "The exit code is 1 if the key has another value or does not exist.\n"
	  "  --ttl TIME         delete the key after this time\n"
	  "  --keep-ttl         keep the TTL that the key has; without this option, cas removes it\n" DATABASE_HELP,
	  run_cas, 3, 3, { TIME("--ttl"), FLAG("--keep-ttl"), DATABASE },
	  FACTS(TO_CLUSTER, WRITES, TXN_STEP, TAB_KEY) },
	{ "expire", "KEY TIME", "delete a key after this time",
	  "TIME needs a unit (500ms, 60s, 7d). It replaces the TTL of a key of any type, and the value stays.\n"
	  "expire prints the key's new version. The exit code is 1 if the key does not exist.\n" DATABASE_HELP
	  "  --yes              also if this takes the key off its lease\n",
	  run_expire, 2, 2, { DATABASE, YES },
	  FACTS(TO_CLUSTER, WRITES, TXN_STEP, TAB_KEY) },
	{ "persist", "KEY", "remove the TTL of a key",
	  "persist prints the key's new version. The exit code is 1 if the key does not exist.\n" DATABASE_HELP
	  "  --yes              also if the key still ends with its lease\n",
	  run_persist, 1, 1, { DATABASE, YES },
	  FACTS(TO_CLUSTER, WRITES, TXN_STEP, TAB_KEY) },
	{ "ttl", "KEY", "print the time until a key expires",
	  "A program gets milliseconds, or an empty line if the key has no TTL (in JSON: null).\n"
	  "The exit code is 1 if the key does not exist.\n" DATABASE_HELP,
	  run_ttl, 1, 1, { DATABASE },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_STEP, TAB_KEY) },
	{ "redis", "COMMAND [WORD...]", "run a Redis command, such as one on a list or a hash",
	  "redis prints the answer: a value, a row for each element, or with --format json one line of JSON. The exit\n"
	  "code is 1 if the answer is nil. Write kvctl's options before COMMAND. After its first argument they would be\n"
	  "data, so they are refused; write -- after COMMAND if they are meant as data.\n"
	  "Without --timeout, redis waits while the server works on the command.\n"
	  DATABASE_HELP "  --yes              do not ask, on a terminal, before FLUSHALL, FLUSHDB and SWAPDB\n"
	  "In the interactive shell you may leave out the word redis. Only there, blocking commands wait, and MULTI,\n"
	  "SUBSCRIBE and MONITOR work. On a terminal, help redis HSET explains HSET.\n"
	  "Example: kvctl redis HSET user:1 name Ada\n",
	  run_redis, 1, ARGS_THEN_COMMAND, { VALUE("--database"), FLAG("--yes") },
	  FACTS(TO_CLUSTER, WRITES_QUIETLY, TXN_REFUSED, TAB_REDIS) },
	{ "verify", "KEY", "check the structure of a collection",
	  "verify reads all of a hash, list, set, sorted set or stream, checks its counts and its order, and prints how\n"
	  "many parts it has. The exit code is 4 if it is damaged, and 1 if the key does not exist.\n" DATABASE_HELP,
	  run_verify, 1, 1, { VALUE("--database") },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_BESIDE, TAB_KEY) },
	{ "watch", "KEY | --prefix P | --range START END [OPTIONS] [-- COMMAND...]", "print changes as they happen",
	  "watch prints a row for each event, until Ctrl-C: put, delete, expire, or range for a deleted range, with its\n"
	  "start and end. It resumes by itself after a restart or a failover, without a gap. See doc/watch.md.\n"
	  "  --prefix P         watch all keys that begin with P\n"
	  "  --range            watch the keys from START on and before END; END \"\" means up to the last key\n"
	  "  --from CURSOR      begin with the write of this version, or at a saved cursor, instead of now\n"
	  "  --initial          first print all keys as they are\n"
	  "  --prev             also print the previous value\n"
	  "  --keys             print no values\n"
	  "  --expand           print a delete for each key of a deleted range\n"
	  "  --count N          end after N events; all events of the last write are printed\n"
	  "  --cursor-file F    save the cursor in F. If F exists, resume there and ignore --from and --initial\n"
	  DATABASE_HELP YES_HELP
	  "COMMAND runs for each event, without a shell. It gets the value on standard input, and KVD_EVENT, KVD_KEY,\n"
	  "KVD_END, KVD_TYPE and KVD_VERSION in its environment. If it fails, watch ends with exit code 2. With COMMAND,\n"
	  "-q leaves out the rows.\n",
	  run_watch, 0, -1, { PREFIX("--prefix"), FLAG("--range"), VALUE("--from"), FLAG("--initial"), FLAG("--prev"),
	    FLAG("--keys"), FLAG("--expand"), VALUE("--count"), PATH("--cursor-file"), DATABASE, YES },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_BESIDE, TAB_KEY) },
	{ "begin", "", "begin a transaction: its writes are stored together, at commit",
	  "From here on put, get, del, incr, cas, expire, persist, ttl, scan and count see the data of one moment and\n"
	  "their own changes.\n"
	  "commit stores all of these, or none if another client has changed a key or a range that was read. Other\n"
	  "clients do not wait meanwhile. commit also refuses if a condition of cas, put or del did not hold, or\n"
	  "if a command failed. size, dump, export, --estimate, --at, and scan or count with --local do not belong to it.\n"
	  "redis, load, import, restore, journal and lock are refused in a transaction. Other changes, such as those\n"
	  "of lease and limit, take effect at once: a person is asked, and a script is refused.\n"
	  "A transaction can read for as long as the setting snapshot_retention says (1 minute).\n",
	  run_begin, 0, 0, NO_OPTIONS,
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_CONTROL, TAB_NOTHING) },
	{ "commit", "", "store what was written since begin",
	  "The exit code is 1 if nothing was stored, because another client was faster or a condition did not hold.\n"
	  "Then begin again. A script also exits with 1 if a key was absent, and then warns not to run it again.\n",
	  run_commit, 0, 0, NO_OPTIONS,
	  FACTS(TO_CLUSTER, WRITES, TXN_CONTROL, TAB_NOTHING) },
	{ "rollback", "", "forget what was written since begin", "", run_rollback, 0, 0, NO_OPTIONS,
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_CONTROL, TAB_NOTHING) },
	{ "lock", "NAME [--ttl TIME] [--wait TIME] [--value V] COMMAND... | --list [PREFIX]",
	  "run a command while holding a lock",
	  "lock waits for the lock NAME, runs COMMAND without a shell, and releases the lock. Waiters get it in the order\n"
	  "of their arrival. No lock excludes a holder that is paused: pass KVD_LOCK_TOKEN on, which is higher for each\n"
	  "later holder, and refuse lower tokens there. COMMAND also gets KVD_LOCK_KEY and KVD_LOCK_LEASE.\n"
	  "See doc/locks.md.\n"
	  "  --ttl TIME         if kvctl dies, the lock is free after this time (default: 15s)\n"
	  "  --wait TIME        give up after this time, with exit code 1; 0 does not wait (default: no limit)\n"
	  "  --value V          what others see of the holder (default: HOST:PID)\n"
	  "  --list             list the holders and waiters of all locks, or of those whose names begin with PREFIX\n"
	  YES_HELP
	  "Options go before COMMAND. lock passes signals on and returns the exit code of COMMAND. If it cannot renew its\n"
	  "lease, it sends SIGTERM to the process group of COMMAND at 0.7 TTL and SIGKILL at 0.85 TTL, and returns 5.\n",
	  run_lock, 0, ARGS_THEN_COMMAND, { TIME("--ttl"), TIME("--wait"), DATA("--value"), FLAG("--list"), YES },
	  FACTS(TO_CLUSTER, WRITES_QUIETLY, TXN_REFUSED, TAB_NOTHING) },
	{ "lease", "[grant [TIME] | keep ID [--once] | revoke ID | list]", "manage leases, which keep keys alive",
	  "The keys on a lease (put --lease ID) are deleted when it is not renewed within its TTL. See doc/locks.md.\n"
	  "  grant [TIME]       make a lease with this TTL (default: 15s) and print its id; --ttl TIME is the same\n"
	  "  keep ID            renew the lease until kvctl is ended; the exit code is 4 if the lease is lost\n"
	  "  keep ID --once     renew it once\n"
	  "  revoke ID          end the lease now; this also frees a lock that is held on it\n"
	  "  list               your leases; administrators and monitors see all\n",
	  run_lease, 0, 2, { TIME("--ttl"), FLAG("--once") },
	  FACTS(TO_CLUSTER, WRITES_QUIETLY, TXN_BESIDE, TAB_ACTIONS), NAMES(2),
	  ACTIONS(CHANGES("grant keep revoke", TAB_NOTHING), SHOWS("list", TAB_NOTHING)) },
	{ "load", "[FILE] [--csv | --json | --tsv]", "store the records of a file",
	  "load reads FILE, or standard input if FILE is left out or -. Its name or an option tells the format:\n"
	  "  .csv, --csv        a table. Unless it begins with key,value, it needs --header or --no-header. More than two\n"
	  "                     columns need --key, and the value is a JSON object of the other columns\n"
	  "  .json .jsonl .ndjson, --json    objects {\"key\":..., \"value\":..., \"ttl_ms\":...}, one after the other\n"
	  "                     or in an array; bytes that are not UTF-8 are written as {\"base64\":\"...\"}\n"
	  "  any other, --tsv   lines KEY TAB VALUE with C escapes (\\t \\n \\\\ \\xHH)\n"
	  "Only JSON can hold collections; see doc/kvctl.md. For an RDB file of Redis, use import.\n"
	  "load checks a file first, and stores nothing if a line is wrong. A pipe is stored up to that line.\n"
	  "  --delimiter C      CSV: the character between cells; by default the one that the first row has\n"
	  "  --key C, --value C    CSV: the columns of key and value, by name, or by number with --no-header\n"
	  "  --header, --no-header    CSV: the first row names the columns, or it is a record\n"
	  "  --encoding E       a name that iconv knows, such as windows-1252, or bytes (store them unchanged); default:\n"
	  "                     what the file's byte-order mark says, or else UTF-8\n"
	  "  --database N       store the records in this Redis database (default: 0)\n"
	  "  --skip N           skip the first N records, because an earlier load has stored them\n"
	  "  --ttl TIME         TTL of the records that have none of their own\n" ACK_HELP
	  "  --yes              load an incomplete answer of /v1/scan, and leave out collections without elements\n"
	  "If the connection breaks, load connects again for up to a minute (or --timeout). It repeats the batches that\n"
	  "were not answered, and the server stores each of them once. You can load a file again, or the rest of it, as\n"
	  "long as nobody else writes the same keys. A file that is sorted by key loads fastest.\n",
	  run_load, 0, 1, { FLAG("--json"), FLAG("--tsv"), FLAG("--csv"), TIME("--ttl"), ACK, VALUE("--skip"),
	    VALUE("--delimiter"), DATA("--key"), DATA("--value"), FLAG("--header"), FLAG("--no-header"),
	    CHOICE("--encoding", "utf-8 utf-16le utf-16be windows-1252 bytes"), VALUE("--database"), YES },
	  FACTS(TO_CLUSTER, WRITES_QUIETLY, TXN_REFUSED_FILE, TAB_FILES) },
	{ "dump", "[FILE] [--csv | --json | --tsv] [--prefix P] [--start S] [--end E]", "write keys and values to a file",
	  "dump writes the records in the order of their keys, as of one moment, in a format that load reads. They go to\n"
	  "FILE, or to standard output if FILE is left out or -. FILE appears under its name when it is complete.\n"
	  "The end of the name tells the format: .csv (for spreadsheets), .json, .jsonl or .ndjson; any other is TSV.\n"
	  "dump fails rather than lose data: at a TTL or a collection, which only JSON can hold; at a key on a lease;\n"
	  "and if other databases than 0 have such keys, unless --database chooses one.\n"
	  RANGE_HELP
	  "  --strings-only     leave out hashes, lists, sets, sorted sets and streams, and in TSV and CSV all TTLs\n"
	  "  --skip-leased      leave out the keys that are on leases\n"
	  "  --csv, --json, --tsv    choose the format, whatever the name is\n"
	  "  --delimiter C      CSV: the character between cells (default: comma); some spreadsheets expect ;\n"
	  LOCAL_HELP AT_HELP DATABASE_HELP YES_HELP,
	  run_dump, 0, 1, { RANGE_OPTIONS, FLAG("--json"), FLAG("--tsv"), FLAG("--local"), FLAG("--csv"),
	    VALUE("--delimiter"), FLAG("--strings-only"), MOMENT("--at"), VALUE("--database"), FLAG("--skip-leased"), YES },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_READS_STORED, TAB_FILES) },
	{ "import", "FILE | FOLDER | redis://HOST [--follow] | --finish", "copy the data of a Redis or Valkey",
	  "import stores the keys, deadlines and functions of a running server, an RDB file, an append-only file (-:\n"
	  "standard input) or the folder appendonlydir. It replaces keys of the same names. A server is\n"
	  "redis://USER:PASSWORD@HOST:PORT, or rediss:// for TLS; with /N at its end, only database N is imported. The\n"
	  "password may be in REDISCLI_AUTH instead. A Unix socket is its path, or unix://USER:PASSWORD@/PATH?db=N.\n"
	  "The address may be a sentinel's, with ?master=NAME if it watches several. See doc/coming-from-redis.md.\n"
	  "  --skip-unsupported    leave out the keys that kvd cannot take, instead of failing; both list them\n"
	  "  --follow           then apply the server's writes as they come, and show the lag. Stop its writers, wait for\n"
	  "                     lag 0, and press Ctrl-C. Until then no imported key expires in kvd\n"
	  "  --finish           let the keys expire again after --follow has failed or was killed\n"
	  "  --scan             if the server refuses to send a snapshot, read it key by key; stop its writers first\n"
	  "  --yes              import what may be only a part, such as one node of a cluster, a dump beside a newer\n"
	  "                     append-only file, or a file that ends inside a command\n"
	  "  --database N       import only this database\n"
	  "  --into M           and store its keys in database M\n"
	  "  --source-ca FILE   trust this CA for rediss:// instead of the system's\n"
	  "  --source-cert FILE, --source-key FILE    the client certificate for rediss://, and its private key\n"
	  "  --ignore-checksum  take a snapshot whose checksum is wrong, as Redis does with rdbchecksum no\n"
	  "  --refuse-truncated    even with --yes, fail if a file ends inside a command, as with aof-load-truncated no\n"
	  "  --corrupt-tail BYTES  leave out the damaged end of an append-only file if it is shorter than this size,\n"
	  "                     such as 64kB, as with aof-load-corrupt-tail-max-size\n",
	  run_import, 0, 1, { FLAG("--follow"), SOME_DATABASE, VALUE("--into"), PATH("--source-ca"),
	    PATH("--source-cert"), PATH("--source-key"), FLAG("--finish"), FLAG("--skip-unsupported"),
	    FLAG("--ignore-checksum"), FLAG("--refuse-truncated"), VALUE("--corrupt-tail"), FLAG("--scan"), YES },
	  FACTS(TO_CLUSTER, WRITES, TXN_REFUSED_FILE, TAB_FILES) },
	{ "export", "FILE | redis://HOST [--follow] [--prefix P]", "copy the data to a Redis or Valkey",
	  "export writes the keys, TTLs and functions of all databases to an RDB file (-: standard output), or into a\n"
	  "running server, where it replaces keys of the same names. A server is named as for import. With /N at its end,\n"
	  "the keys of one database go into its database N. See doc/coming-from-redis.md.\n"
	  "Keys on leases cannot be exported. Unless --yes accepts that, a script's export fails at the first.\n"
	  "  --follow           keep the server a few seconds behind kvd, until Ctrl-C. After a kill, the same command\n"
	  "                     continues. It ends with exit code 4 if anybody else writes there. Not with shards\n"
	  "  --replace          with --follow: if it cannot continue, first delete the chosen keys of that server.\n"
	  "                     A person is asked. A script is refused if the server has the key kvd:export\n"
	  "  --prefix P         export only the keys that begin with P, and no functions\n"
	  "  --database N       export only this database\n"
	  "  --for SERVER       write the file for this server, such as redis-6, redis-8 or valkey-9 (default: redis-7).\n"
	  "                     Of a list such as redis-7,redis-7.4, the first one that can take all the data counts\n"
	  "  --compress         compress the file as Redis does\n"
	  "  --note TEXT        put this text into the file's header, where servers ignore it\n"
	  "  --keep-free SIZE   fail before the file leaves less than this free on its disk\n"
	  "  --snapshot VERSION    export what was written below this recent version; not with shards\n"
	  "  --target-ca FILE   trust this CA for rediss:// instead of the system's\n"
	  "  --target-cert FILE, --target-key FILE    the client certificate for rediss://, and its private key\n" YES_HELP,
	  run_export, 1, 1, { PREFIX("--prefix"), SOME_DATABASE, VALUE("--for"), PATH("--target-ca"),
	    PATH("--target-cert"), PATH("--target-key"), VALUE("--snapshot"), SIZE("--keep-free"),
	    FLAG("--follow"), FLAG("--replace"), FLAG("--compress"), DATA("--note"), YES },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_READS_STORED, TAB_FILES) },
	{ "backup", "FOLDER [--node NAME] [--rate SIZE] | FOLDER --list | --verify | --expire AGE",
	  "copy everything to a folder of backups while the server runs",
	  "backup adds a backup to FOLDER, which it makes if it does not exist. Each backup is a whole one, but only what\n"
	  "is new since the one before is copied. If backup is interrupted, run it again: it goes on with what is there.\n"
	  "In a cluster it copies from a follower. To restore: kvd -D NEW --restore FOLDER. See doc/backup.md.\n"
	  "For an object store such as S3, FOLDER is rclone:REMOTE:PATH, with a remote of the program rclone.\n"
	  "  --node NAME        copy from this node of the cluster\n"
	  "  --rate SIZE        copy at most this much per second, such as 50MB\n"
	  "  --secret-file FILE    the secret of the cluster (peer_secret_file), instead of a login; -D DIR finds it\n"
	  "  --drill DIR        then restore it into DIR, compare it with what the server has, and remove DIR\n"
	  YES_HELP
	  "Without a server:\n"
	  "  --list             the backups in FOLDER, and which moments can be restored\n"
	  "  --verify           read all of it and report damage\n"
	  "  --tar FILE         write the newest backup to a tar archive; -: to standard output\n"
	  "  --expire AGE       remove what only older moments need (14d: older than 14 days); never the last backup\n",
	  run_backup, 1, 1, { VALUE("--node"), SIZE("--rate"), PATH("--secret-file"), FLAG("--list"), FLAG("--verify"),
	    AGE("--expire"), PATH("--drill"), PATH("--tar"), YES },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_READS_STORED, TAB_FILES) },
	{ "archive", "FOLDER [--every TIME]", "keep copying new writes to a folder of backups",
	  "With the archive, you can restore every moment since the first backup: kvd -D NEW --restore FOLDER --time T.\n"
	  "archive runs until you end it, and makes a backup when there is none, when one is due, and after a gap. It may\n"
	  "be killed at any time. See doc/backup.md.\n"
	  "  --every TIME       how often it copies (default: 10s); you lose at most the writes of this time\n"
	  "  --backup-every TIME    make a backup when the newest is older (default: 1d)\n"
	  "  --once             copy what there is, then end\n"
	  "  --node NAME        copy from this node of the cluster\n"
	  "  --secret-file FILE    as with backup\n" YES_HELP,
	  run_archive, 1, 1, { VALUE("--node"), FLAG("--once"), TIME("--every"), TIME("--backup-every"),
	    PATH("--secret-file"), YES },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_READS_STORED, TAB_FILES) },
	{ "restore", "--at MOMENT | --before VERSION | FOLDER --prefix P [--as P2] [--time MOMENT]",
	  "bring keys back, from history or from a backup",
	  "With --at, restore gives keys the values and deadlines that they had at that moment, in all Redis databases.\n"
	  "It first shows what it would change, and asks on a terminal. Keys that were added since then stay. See\n"
	  "doc/watch.md.\n"
	  "  --at MOMENT        a version, or a time such as '5min ago' or '2026-12-18 14:59:07'\n"
	  "  --before VERSION   instead of --at: just before the request that wrote this version; see kvctl history\n"
	  RANGE_HELP
	  "  --missing          bring back only the keys that are gone, and leave the others as they are\n"
	  "  --replace          also delete the keys that were added since then\n"
	  "  --database N       only this Redis database\n"
	  "  --shard NAME       only the keys of this shard; a version belongs to one shard\n"
	  "  --dry-run          list all keys that would change, and change nothing\n"
	  "  --yes              do not ask; also take an empty prefix, or one with a *, as it is, and leave out keys\n"
	  "                     on leases\n"
	  "With FOLDER, restore reads the keys that begin with P from a backup, and writes them to the server. For\n"
	  "that it makes a copy in FOLDER, which may need room for all of the data, and removes it at the end. To restore\n"
	  "everything: kvd -D NEW --restore FOLDER.\n"
	  "  --prefix P         only keys that begin with P; '' with --yes means all keys\n"
	  "  --database N       this Redis database; needed if the backup has such keys in others than 0, except with\n"
	  "                     --missing\n"
	  "  --as P2            write them with P2 instead of P, and keep the existing keys\n"
	  "  --time MOMENT      as they were then, such as '2026-12-18 14:59:07'; without it, the newest that FOLDER has\n"
	  "  --lsn N            as the writes with versions below N had left them\n"
	  "  --backup ID        as of the end of this backup; the first digits are enough\n"
	  "  --replace          delete the keys that the server has there, first\n"
	  "  --missing          write only the keys that the server lacks, and leave the others as they are\n"
	  "  --work-dir DIR     make the copy in DIR, for a FOLDER that is read-only or no local disk\n",
	  run_restore, 0, 1, { PREFIX("--prefix"), PREFIX("--as"), VALUE("--time"), VALUE("--lsn"), FLAG("--replace"),
	    VALUE("--backup"), PATH("--work-dir"), FLAG("--missing"), MOMENT("--at"), BOUND("--start"), BOUND("--end"),
	    SOME_DATABASE, VALUE("--shard"), FLAG("--dry-run"), FLAG("--yes"), VALUE("--before") },
	  FACTS(TO_CLUSTER, WRITES_QUIETLY, TXN_REFUSED, TAB_FILES) },
	{ "trial", "redis://HOST [--dump FILE | --snapshot] [--watch TIME]",
	  "say what kvd would not do for a running Redis",
	  "trial only reads from Redis, and needs no running kvd: it starts a temporary one, and removes it again.\n"
	  "Without options it checks the settings, and the commands since Redis' start. That costs Redis nothing.\n"
	  "It prints no value or password. The server is named as for import. See doc/coming-from-redis.md.\n"
	  "  --dump FILE        also check the keys, by importing this RDB file, append-only file or appendonlydir\n"
	  "  --snapshot         the same with a new snapshot. Redis forks for it, which takes time and memory\n"
	  "  --watch TIME       also check the requests of this time, up to 100,000, and find clients that wait for each\n"
	  "                     write. It uses MONITOR, which slows Redis down. Ctrl-C ends that early\n"
	  "  --for TARGET       cluster (default; also for one node), or launcher for kvd-redis-server, which reads\n"
	  "                     redis.conf and syncs less\n"
	  "  --work-dir DIR     the folder for the temporary kvd, whose disk is measured (default: TMPDIR or /var/tmp)\n"
	  "  --source-ca FILE   trust this CA for rediss:// instead of the system's\n"
	  "  --source-cert FILE, --source-key FILE    the client certificate for rediss://, and its private key\n"
	  "The exit code is 0 if all is well, 1 with problems or warnings, and 4 if there are none but something was not\n"
	  "checked.\n",
	  run_trial, 1, 1, { PATH("--dump"), FLAG("--snapshot"), TIME("--watch"), CHOICE("--for", "cluster launcher"),
	    PATH("--work-dir"), PATH("--source-ca"), PATH("--source-cert"), PATH("--source-key") },
	  FACTS(TO_NO_SERVER, ONLY_READS, TXN_BESIDE, TAB_NOTHING) },
	{ "journal", "FILE [--duration TIME] [--keep] | FILE --check", "see whether failures lose an acknowledged write",
	  "journal writes unique keys, one at a time, and lists each acknowledged one in FILE, which must be new.\n"
	  "Run it on another machine than the nodes, and cut their power or their network. After each pause above a\n"
	  "second it reads the last 10,000 keys back. At Ctrl-C it reads all of them, and deletes them if none is lost.\n"
	  "It stops at the first loss, with exit code 1, and then keeps the keys. See doc/production.md.\n"
	  "  --duration TIME    stop after this time, as at Ctrl-C\n"
	  "  --rate N           write at most N keys a second (default: 1000)\n"
	  "  --prefix P         begin the keys with P instead of kvd:journal:. A random part follows in any case\n"
	  "  --keep             do not delete the keys, so that --check can follow\n"
	  "  --check            only read back the keys of FILE, such as on a later day or from a restored backup\n"
	  YES_HELP,
	  run_journal, 1, 1, { FLAG("--check"), FLAG("--keep"), VALUE("--rate"), TIME("--duration"),
	    PREFIX("--prefix"), YES },
	  FACTS(TO_CLUSTER, WRITES, TXN_REFUSED, TAB_FILES) },
	{ "ping", "[--count N]", "test whether the server answers, and how fast",
	  "  --count N          send N pings, one a second\n",
	  run_ping, 0, 0, { VALUE("--count") },
	  FACTS(TO_NAMED_NODE, ONLY_READS, TXN_BESIDE, TAB_NOTHING) },
	{ "stats", "[PREFIX]", "print the server's metrics", "With PREFIX, only those whose names begin with it.\n",
	  run_stats, 0, 1, NO_OPTIONS,
	  FACTS(TO_NAMED_NODE, ONLY_READS, TXN_BESIDE, TAB_NOTHING), NAMES(1) },
	{ "disk", "[--all]", "show what fills this node's disk, and what gives way next",
	  "disk divides the node's volume into its parts, and lists who keeps how much log, in the order of giving way.\n"
	  "It needs the permission --monitor. kvctl usage lists the largest prefixes and keys. See doc/production.md.\n"
	  "  --all              show every node of every shard\n",
	  run_disk, 0, 0, { FLAG("--all") },
	  FACTS(TO_NAMED_NODE, ONLY_READS, TXN_BESIDE, TAB_NOTHING) },
	{ "clients", "[list | kill ID | kill --user NAME]", "list or end the connections of this node",
	  "With --monitor you see all connections, and an administrator ends any. Other users see and end their own.\n"
	  "  list               user, address, protocol, last command, what it waits for, requests and bytes\n"
	  "  kill ID            end this connection\n"
	  "  kill --user NAME   end all connections of this user, except that of kvctl\n",
	  run_clients, 0, 2, { VALUE("--user") },
	  FACTS(TO_NAMED_NODE, WRITES_QUIETLY, TXN_BESIDE, TAB_ACTIONS), NAMES(2),
	  ACTIONS(SHOWS("list", TAB_NOTHING), CHANGES("kill", TAB_NOTHING)) },
	{ "hotkeys", "[--limit N]", "list the keys that are read and written most",
	  "The numbers are estimated from a sample of the last minute, at the leader of each shard. You see only keys\n"
	  "that you may read.\n"
	  "  --limit N          list N keys (default: 20)\n",
	  run_hotkeys, 0, 0, { VALUE("--limit") },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_BESIDE, TAB_NOTHING) },
	{ "top", "[--interval TIME] [--once]", "show the busiest connections and the hottest keys, live",
	  "q ends it. Requests that take long come first. In a pipe, top prints one frame with all connections.\n"
	  "  --interval TIME    the time between two frames (default: 1s)\n"
	  "  --once             print one frame, also on a terminal\n",
	  run_top, 0, 0, { TIME("--interval"), FLAG("--once") },
	  FACTS(TO_NAMED_NODE, ONLY_READS, TXN_BESIDE, TAB_NOTHING) },
	{ "doctor", "[--skip CHECK]...", "check whether a cluster is fit for production",
	  "Asks all nodes of all shards, and prints each finding with a command that mends it. It changes nothing,\n"
	  "and needs the permission --monitor.\n"
	  "  --skip CHECK       leave out a check whose findings you accept, such as voters\n"
	  "The exit code is 0 if all is well, 1 with findings, and 4 if there are none but something was not checked.\n"
	  "Mere advice does not change it, and nor does what the other shards say of one that is down.\n",
	  run_doctor, 0, 0, { LIST_OF("--skip", TAB_CHOICES, CHECKLIST_NAMES) },
	  FACTS(TO_CLUSTER, ONLY_READS, TXN_BESIDE, TAB_NOTHING) },
	{ "slow", "[--count N | --reset | --trace ID]", "show the slow requests of a node, and where their time went",
	  "The newest come first. A request is slow from slow_request_us on (10 ms). Its time goes to:\n"
	  "  cpu                computing, or waiting for a free processor\n"
	  "  disk               reading files, or waiting for compaction\n"
	  "  sync               waiting until its write is on the disks of a majority\n"
	  "  conflicts          attempts that were repeated, because other clients changed its keys\n"
	  "  other              other waits, mostly for the leader or another shard\n"
	  "\"+3\" after a command: so many further requests shared that time. --format json gives all times.\n"
	  "  --count N          show at most N requests (default 20)\n"
	  "  --reset            forget all of them\n"
	  "  --trace ID         ask all nodes for one request. ID is its trace, or the trace id of its traceparent\n",
	  run_slow, 0, 0, { VALUE("--count"), FLAG("--reset"), VALUE("--trace") },
	  FACTS(TO_NAMED_NODE, WRITES_QUIETLY, TXN_BESIDE, TAB_NOTHING),
	  ACTIONS(CHANGES("--reset", TAB_NOTHING)) },
	{ "limit", "[list | set PREFIX --cache SIZE | remove PREFIX]", "make a prefix a cache, or give it a quota",
	  "A key belongs to the limit with the longest prefix. Sizes count keys and values. See doc/caches.md.\n"
	  "  list               all limits, with their sizes, hits and evictions\n"
	  "  set PREFIX         add or change a limit\n"
	  "  remove PREFIX      remove a limit; the keys stay\n"
	  "  --cache SIZE       above SIZE, evict the keys that are used least\n"
	  "  --quota SIZE       above SIZE, refuse writes that add data\n"
	  "  --no-sync          with --cache: answer Redis' SET before the sync; a crash may lose it\n"
	  "  --database N       the database (default: 0); without PREFIX, all of its keys\n"
	  "  --database all     one cache for the keys of all databases that no other limit has\n"
	  "  --yes              do not ask before a cache evicts keys that are there\n"
	  "Example: kvctl limit set cache: --cache 2GB\n",
	  run_limit, 0, 2, { SIZE("--cache"), SIZE("--quota"), VALUE("--database"), FLAG("--no-sync"), FLAG("--yes") },
	  FACTS(TO_CLUSTER, WRITES_QUIETLY, TXN_BESIDE, TAB_ACTIONS),
	  ACTIONS(SHOWS("list", TAB_NOTHING), CHANGES("set remove", TAB_KEY)) },
	{ "config", "[list [NAME] | get NAME | set NAME VALUE | reset NAME | reload] [--all]",
	  "show or change the server's settings",
	  "  list [NAME]        all settings, or one, with source, default and meaning\n"
	  "  get NAME           only the value\n"
	  "  set NAME VALUE     change a setting, also for later starts (the server writes it to kvd.auto.conf)\n"
	  "  reset NAME         undo what set has changed\n"
	  "  reload             read the settings files again\n"
	  "  --all              on every node of every shard. The cluster stores what set says of a setting that all\n"
	  "                     nodes share, so it also holds on nodes that are down or join later, and after a restore\n"
	  "  --yes              with --all: also set what usually describes a single node\n",
	  run_config, 0, 3, { FLAG("--all"), YES },
	  FACTS(TO_NAMED_NODE, WRITES, TXN_BESIDE, TAB_ACTIONS), NAMES(2),
	  ACTIONS(SHOWS("list get", TAB_SETTINGS), CHANGES("set reset", TAB_SETTINGS), CHANGES("reload", TAB_NOTHING)) },
	{ "checkpoint", "[--compact]", "write the data in memory to tables on disk",
	  "  --compact          then compact all tables, which frees the space of deleted and overwritten data\n",
	  run_checkpoint, 0, 0, { FLAG("--compact") },
	  FACTS(TO_NAMED_NODE, WRITES_QUIETLY, TXN_BESIDE, TAB_NOTHING) },
	{ "cluster", "[ACTION [NAME] [HOST:PORT]] [--dry-run]", "show or change the nodes of a cluster",
	  "You can send a change to any node; it forwards the change to the leader. The leader refuses an unsafe change\n"
	  "and says why (exit code 4).\n"
	  "  status                  the leader and the state of each node, as seen by the node that answers\n"
	  "  add NAME@HOST:PORT      add an empty node; PORT is its peer_port. It copies the data first, then it votes\n"
	  "  remove NAME             remove a node for good\n"
	  "  promote NAME            let a learner or a standby that has caught up vote now\n"
	  "  demote NAME             make a member a standby, which does not vote (doc/cluster.md)\n"
	  "  transfer [NAME]         make another node the leader: NAME, or the one with the newest data\n"
	  "  replace NAME HOST:PORT  put an empty node in the place of a lost one\n"
	  "  check                   compare the data of all nodes; status shows the result. A node that runs alone\n"
	  "                          prints the hash of its data\n"
	  "  repair NAME             replace the data of a node that differs, or of a full standby\n"
	  "  upgrade                 raise the feature level that the setting feature_level holds. There is no way back\n"
	  "  --dry-run               print what the command would do, or why it would be refused, and change nothing\n"
	  "  --standby               add: the node becomes a standby\n",
	  run_cluster, 0, 3, { FLAG("--dry-run"), FLAG("--standby") },
	  FACTS(TO_CLUSTER, WRITES, TXN_BESIDE, TAB_ACTIONS), NAMES(3),
	  ACTIONS(SHOWS("--dry-run status", TAB_NOTHING), CHANGES("add", TAB_NOTHING),
	    CHANGES("remove promote demote transfer replace repair", TAB_MEMBERS),
	    CHANGES("check upgrade", TAB_NOTHING)) },
	{ "user", "[ACTION [NAME] [PREFIX=RIGHTS...]] [OPTIONS]", "show or change users and their permissions",
	  "RIGHTS are r (read), w (write), rw, or nothing: the longest prefix that fits a key decides. So app:=rw with\n"
	  "app:secret:= allows all keys that begin with app:, but not those that begin with app:secret:.\n"
	  "'&news:=r' is a grant for the Redis channels that begin with news:. Other channels count as keys.\n"
	  "  list                    all users\n"
	  "  show [NAME]             one user; without NAME yourself\n"
	  "  add NAME [RIGHTS...]    make a user; a random password is printed once\n"
	  "  grant NAME [RIGHTS...]  give permissions, or replace those for the same prefix\n"
	  "  revoke NAME [PREFIX...] remove permissions; when this returns, nothing more is written with them\n"
	  "  set NAME                change only what the options say\n"
	  "  passwd                  change your own password, which you type\n"
	  "  passwd NAME             set a new random password and print it\n"
	  "  del NAME                delete a user\n"
	  "  import SOURCE           copy the users of redis://USER:PASSWORD@HOST:PORT, or of an ACL file (-: input)\n"
	  "  --grant PREFIX=RIGHTS   the same as RIGHTS after the name, but always for keys; may be repeated\n"
	  "  --admin, --monitor, --backup    permission to do everything, to see metrics and settings, to copy all data\n"
	  "  --script                permission to run Lua scripts as a Redis client\n"
	  "  --group NAME            also give the permissions of this other user; may be repeated\n"
	  "  --from NETWORK          only from there, such as 10.0.0.0/8; may be repeated; anywhere lifts all limits\n"
	  "  --valid TIME            only for this time from now on, such as 90d; 0 means always\n"
	  "  --connections N         at most N connections to each node at a time; 0 means any number\n"
	  "  --password-file FILE    take the password from the first line of FILE (-: type it, or standard input)\n"
	  "  --no-password           give it no password: for a group, or a user with a certificate or tokens\n"
	  "  --add                   passwd: the older password stays valid, too\n"
	  "  --drop-old              passwd: only the newest password stays valid\n"
	  "  --disable, --enable     disable a user, or enable it again\n"
	  "  --tls-only              only by encrypted connections, until user revoke NAME --tls-only\n"
	  "  --no-flush              deny flushes, SWAPDB and deletions of ranges, until user revoke NAME --no-flush\n"
	  "  --deny COMMAND          deny keys, restore, sort or sort_ro, until user revoke NAME --deny COMMAND\n"
	  "  --confined              store data only within quotas and caches, until user revoke NAME --confined\n"
	  "  --certificate           a certificate with this name (CN) logs in, too: see the setting tls_ca_file\n"
	  "  --accept-more NAME      import: take this user although it gets more than in Redis; may be repeated\n"
	  "  --dry-run               import: only say what would happen; no kvd is needed\n"
	  "  --source-ca FILE        import: trust this CA for rediss:// instead of the system's\n"
	  "  --source-cert FILE, --source-key FILE    import: show this certificate to Redis\n"
	  "  --yes                   take a * in a prefix as the character that it is; \\x2a with -e does that, too\n",
	  run_user, 0, -1, { LIST("--grant"), LIST_OF("--group", TAB_USERS, NULL), LIST("--from"),
	    FLAG("--admin"), FLAG("--monitor"),
	    FLAG("--backup"), LIFETIME("--valid"), PATH("--password-file"), FLAG("--no-password"), FLAG("--add"),
	    FLAG("--drop-old"), FLAG("--disable"), FLAG("--enable"), FLAG("--tls-only"),
	    FLAG("--certificate"), VALUE("--connections"), FLAG("--script"), FLAG("--no-flush"), FLAG("--confined"),
	    LIST("--deny"), LIST("--accept-more"), FLAG("--dry-run"), PATH("--source-ca"), PATH("--source-cert"),
	    PATH("--source-key"), YES },
	  FACTS(TO_CLUSTER, WRITES, TXN_BESIDE, TAB_ACTIONS), NAMES(2),
	  ACTIONS(SHOWS("list", TAB_NOTHING), SHOWS("show", TAB_USERS), CHANGES("add", TAB_NOTHING),
	    CHANGES("grant revoke set passwd del", TAB_USERS), CHANGES("import", TAB_FILES)) },
	{ "token", "[ACTION [NAME] [ID]] [--valid TIME]", "show or change tokens, with which programs log in",
	  "A program logs in with a token as that token's user. HTTP clients send it as: Authorization: Bearer TOKEN\n"
	  "  list               the IDs of all tokens; the server does not know the tokens themselves\n"
	  "  add NAME           make a token for this user; it is printed once, and its ID on standard error\n"
	  "  del NAME [ID]      delete one token of this user, or all. The token itself serves as ID, too\n"
	  "  del TOKEN          delete this token, whoever its user is\n"
	  "  --valid TIME       only for this time from now on, such as 90d\n",
	  run_token, 0, 3, { LIFETIME("--valid") },
	  FACTS(TO_CLUSTER, WRITES, TXN_BESIDE, TAB_ACTIONS), NAMES(3),
	  ACTIONS(SHOWS("list", TAB_NOTHING), CHANGES("add del", TAB_USERS)) },
	{ "auth", "[open | local | required]", "show or change who has to log in",
	  "  open               nobody: whoever reaches the server may do everything\n"
	  "  local              clients on other machines\n"
	  "  required           everybody; refused as long as no administrator could log in\n",
	  run_auth, 0, 1, NO_OPTIONS,
	  FACTS(TO_CLUSTER, WRITES, TXN_BESIDE, TAB_ACTIONS),
	  ACTIONS(CHANGES("open local required", TAB_NOTHING)) },
	{ "shard", "[ACTION [ARGUMENT]...] [OPTION]...", "show or change the shards of the data",
	  "Without an action, shard prints a row for each shard: how many nodes it has and how many of them are up, the\n"
	  "address of its leader, the slots that it has, and an estimate of its keys and of their bytes. You can send a\n"
	  "change to any node of any shard. doc/shards.md explains shards.\n"
	  "  add NAME HOST:PORT      make an empty server or cluster a shard; PORT is for clients. It gets no data yet\n"
	  "  remove NAME             move a shard's data to the others; when it has none left, remove the shard\n"
	  "  remove NAME... --force  give up lost shards with their keys; the coordinator shard serves their ranges empty\n"
	  "  rejoin NAME HOST:PORT   make this server the lost shard NAME again; HOST:PORT is a shard that still runs\n"
	  "  dismiss [NAME]          accept the ranges that a recovery has left empty; the doctor then stops naming them\n"
	  "  advise                  list the large prefixes, how clients use them, and whether they can be spread\n"
	  "  spread [PREFIX]         let a rebalance divide the keys with PREFIX ('' --yes: all); alone: list the rules\n"
	  "  rebalance               move slots, or the keys of spread prefixes, until each shard has its share\n"
	  "  refusals                list recent requests whose keys were apart, and the command that cures each\n"
	  "  gather PREFIX           end the spreading of PREFIX, and return its keys to their neighbours' shard\n"
	  "  gather --rest           unite all keys that are not spread\n"
	  "  move NAME --prefix P    move all keys with the prefix P to the shard NAME, where they stay\n"
	  "  move NAME SLOTS         move slots, like 0-99, to the shard NAME. If keys are ordered: move NAME FIRST END\n"
	  "  pin PREFIX...           keep the ordered keys with these prefixes in one shard; unpin PREFIX ends that\n"
	  "  pins                    list the prefixes that are pinned, or that clients have lately used together\n"
	  "  moves                   list the running and the waiting moves\n"
	  "  pause, resume           pause all moves, including running ones; continue them\n"
	  "  cancel [NUMBER]         cancel all moves, or the one with this number, as far as that is still possible\n"
	  "  --independent           spread: MSET, and MULTI with simple commands, are atomic only per shard\n"
	  "  --by CHAR               spread: keys that are equal up to the first CHAR after the prefix stay together\n"
	  "  --force                 spread or rebalance against the advice; gather or move without space or keys\n"
	  "  --database N            advise, spread, gather, move and cancel: in this Redis database\n"
	  "  --no-wait               gather and move --prefix: return before the keys have moved\n"
	  "  --weight N              of a shard that is added: 200 gets twice as much data as 100, the usual weight\n"
	  "  --dry-run               print what the command would do, or why it would be refused, and change nothing\n"
	  "  --yes                   go on although something looks like a mistake; a script needs it for rejoin\n",
	  run_shard, 0, -1, { FLAG("--dry-run"), VALUE("--weight"), FLAG("--independent"), FLAG("--force"),
	                      SOME_DATABASE, VALUE("--by"), FLAG("--rest"), KEY("--prefix"), FLAG("--no-wait"), YES },
	  FACTS(TO_CLUSTER, WRITES_QUIETLY, TXN_BESIDE, TAB_ACTIONS),
	  ACTIONS(SHOWS("--dry-run status moves advise refusals pins", TAB_NOTHING), CHANGES("spread gather", TAB_KEY),
	    CHANGES("add remove rebalance move pin unpin pause resume cancel rejoin dismiss", TAB_NOTHING)) },
	{ "start", "-D DIR [-p PORT] [--wait TIME] [-c NAME=VALUE]...", "start a server in the background",
	  "start creates DIR if it does not exist, and waits until the server is ready. If the server ends instead, start\n"
	  "prints the last lines of its log, DIR/kvd.log.\n"
	  "  -p PORT            listen on this port in this run; with 0 the system chooses one\n"
	  "  --wait TIME        stop waiting after this time (default: 60s); the server goes on starting\n"
	  "  -c NAME=VALUE      use this setting for this run; may be repeated\n",
	  run_start, 0, 0, { TIME("--wait"), SETTINGS },
	  FACTS(TO_NO_SERVER, WRITES_QUIETLY, TXN_BESIDE, TAB_NOTHING) },
	{ "stop", "-D DIR [-m MODE] [--wait TIME]", "stop a server and wait until it has ended",
	  "  -m smart           wait until all clients have disconnected\n"
	  "  -m fast            disconnect the clients (default)\n"
	  "  -m immediate       stop at once; the next start takes longer, because it replays the log\n"
	  "  --wait TIME        stop waiting after this time (default: 60s)\n", run_stop, 0, 0,
	  { STOP_MODE, TIME("--wait") },
	  FACTS(TO_NO_SERVER, WRITES_QUIETLY, TXN_BESIDE, TAB_NOTHING) },
	{ "restart", "-D DIR [-p PORT] [-m MODE] [--wait TIME] [-c NAME=VALUE]...", "stop a server, then start it again",
	  "The options are those of stop and start. Without -p the server keeps its port, and without -c the settings\n"
	  "that it got with -c when it was started. restart makes no data directory, and stops no server whose\n"
	  "settings would be refused.\n",
	  run_restart, 0, 0, { TIME("--wait"), SETTINGS, STOP_MODE },
	  FACTS(TO_NO_SERVER, WRITES_QUIETLY, TXN_BESIDE, TAB_NOTHING) },
	{ "reload", "-D DIR", "make the server read its settings files again", "", run_reload, 0, 0, NO_OPTIONS,
	  FACTS(TO_NO_SERVER, WRITES_QUIETLY, TXN_BESIDE, TAB_NOTHING) },
	{ "status", "-D DIR", "show whether a server is running",
	  "The exit code is 0 if it is running, 3 if it is not, and 2 if DIR is no data directory.\n",
	  run_status, 0, 0, NO_OPTIONS,
	  FACTS(TO_NO_SERVER, ONLY_READS, TXN_BESIDE, TAB_NOTHING) },
	{ "setup", "new | install | add | replace | renew | promote ...", "set up a cluster with TLS and logins",
	  "  setup new FOLDER HOST...          write a bundle for each machine, and a folder for clients\n"
	  "  setup install BUNDLE [-D DIR]     on that machine: install and start the node; without -D, as the service\n"
	  "  setup add FOLDER HOST...          write the bundle of a further node\n"
	  "  setup replace FOLDER NODE [HOST]  write a new bundle for a node whose data is lost\n"
	  "  setup renew FOLDER                write bundles with new certificates\n"
	  "  setup promote [-D DIR]            on a standby, after the voters are lost: continue alone (doc/recovery.md)\n"
	  "  setup promote SHARD=HOST...       the same with shards: name the standby of each shard that is lost\n"
	  "HOST is a name or an address, perhaps with :PORT (default: 7400) or :PORT/PEER_PORT. See doc/setup.md.\n"
	  "  --name NAME        put this name, such as a load balancer's, into the certificates; may be repeated\n"
	  "  -c NAME=VALUE      give new nodes this setting; may be repeated\n"
	  "  --valid TIME       how long the nodes' certificates are valid (default: as before, or 730d)\n"
	  "  --ca FILE          new: use this CA instead of making one\n"
	  "  --ca-key FILE      the key of that CA, which is not copied\n"
	  "  --shard-of FOLDER  new: use the CA, secret and administrator of that cluster, to become its shard\n"
	  "  --restore FOLDER   install: begin with the newest data of these backups; the other nodes then join\n"
	  "  --time MOMENT      with --restore: the data as it was then, such as '2026-12-18 14:59:07'\n"
	  "  --lsn N            with --restore: as the writes with versions below N had left it\n"
	  "  --backup ID        with --restore: as of the end of this backup\n"
	  "  --no-start         install: only make the data directory\n"
	  "  --any-host         install: do not check that this machine has the node's address\n"
	  "  --without NODE     install, at n1: found the cluster without this missing node; may be repeated\n"
	  "  --standby          add: the node is a standby, such as in another region\n"
	  "  --yes              promote: do not ask. Clients must be unable to reach the old voters\n",
	  run_setup, 1, -1, { LIST("--name"), SETTINGS, AGE("--valid"), PATH("--ca"), PATH("--ca-key"),
	    VALUE("--shard-of"), VALUE("--restore"), MOMENT("--time"), VALUE("--lsn"), VALUE("--backup"),
	    FLAG("--no-start"), FLAG("--any-host"), FLAG("--standby"), FLAG("--yes"), LIST("--without") },
	  FACTS(TO_NO_SERVER, WRITES_QUIETLY, TXN_BESIDE, TAB_ACTIONS), NAMES(INT32_MAX),
	  ACTIONS(CHANGES("new install add replace renew promote", TAB_NOTHING)) },
	{ "help", "[COMMAND]", "list the commands, or explain one", "", run_help, 0, 2, NO_OPTIONS,
	  FACTS(TO_NO_SERVER, ONLY_READS, TXN_BESIDE, TAB_COMMANDS) },
};
const int command_count = (int) (sizeof command_table / sizeof command_table[0]);

/* A group is the rows of the table from its first command to the next group. */
typedef struct CommandGroup {
	CommandFn first;
	const char *title;
	bool administers; /* its commands are short, and may take the server's reserved connections */
} CommandGroup;

static const CommandGroup groups[] = {
	{ run_put, "Keys and values", false },
	{ run_begin, "Transactions, in the shell and in scripts", false },
	{ run_lock, "Locks and leases", false },
	{ run_load, "Files", false },
	{ run_backup, "Backups", false },
	{ run_trial, "Before you rely on kvd", false },
	{ run_ping, "Administration", true },
	{ run_start, "The server process on this machine", true },
	{ run_help, "Help", false },
};

static const CommandGroup *
group_of(const Command *c)
{
	size_t g = 0;

	for (const Command *row = command_table; row <= c; row++)
		g += g + 1 < sizeof groups / sizeof groups[0] && row->run == groups[g + 1].first;
	return &groups[g];
}

const Command *
command_find(const char *name)
{
	for (int i = 0; i < command_count; i++)
		if (strcasecmp(name, command_table[i].name) == 0)
			return &command_table[i];
	return NULL;
}

bool
command_administers(const Command *c)
{
	return group_of(c)->administers;
}

const CommandAction *
command_action(const Command *c, const char *word)
{
	for (const CommandAction *row = c->actions; row != NULL && row->names != NULL; row++)
		if (words_contain(row->names, word))
			return row;
	return NULL;
}

int
command_unknown(Ctl *ctl, const char *typed, bool is_of_redis)
{
	Nearest n = { .name = command_synonym(typed) };
	char of_redis[64];

	if (n.name == NULL && is_of_redis)
		return ctl_usage(ctl, "unknown command \"%s\"; it is a command of Redis, so write: redis %s", typed, typed);
	for (int i = 0; i < command_count; i++)
		nearest_consider(&n, typed, command_table[i].name);
	if (ctl_is_interactive(ctl) && redis_docs_nearest(ctl, typed, of_redis, sizeof of_redis))
		n.name = of_redis;
	if (n.name != NULL)
		return ctl_usage(ctl, "unknown command \"%s\"; did you mean %s?", typed, n.name);
	if (ctl_is_interactive(ctl))
		return ctl_usage(ctl, "unknown command \"%s\"; help lists the commands", typed);
	return ctl_usage(ctl, "unknown command \"%s\"; %shelp lists the commands. Write redis before a command of Redis",
					 typed, ctl->shell ? "" : "kvctl ");
}

void
command_list(FILE *f)
{
	for (const Command *c = command_table; c < command_table + command_count; c++) {
		if (c == command_table || group_of(c) != group_of(c - 1))
			fprintf(f, "%s %s\n", c == command_table ? "" : "\n", group_of(c)->title);
		fprintf(f, "  %-12s %s\n", c->name, c->summary);
	}
}

void
command_help_list(FILE *f)
{
	Fold fold;

	f = fold_begin(&fold, f);
	fputs("usage: kvctl [OPTION...] COMMAND [ARGUMENT...]\n"
	      "       kvctl [OPTION...]                 interactive shell, or a script from standard input\n"
	      "\ncommands:\n", f);
	command_list(f);
	fputs("\noptions:\n", f);
	options_help(f);
	fputs("\nkvctl help COMMAND explains a command and its options.\n"
	      "The pages doc/*.md are installed in /usr/share/doc/kvd, or in PREFIX/share/doc/kvd.\n"
	      "To log in, set KVD_USER and KVD_PASSWORD_FILE, or write ~/.kvpass; at a terminal kvctl asks. With -D,\n"
	      "whoever may read the data directory is an administrator.\n"
	      "TIME is a number with ms, s, min, h, d or w (500ms, 5s, 1d12h); only 0 needs no unit.\n"
	      "SIZE is a number with kB, MB, GB or TB. doc/kvctl.md has all forms, also those of MOMENT.\n"
	      "On a terminal, kvctl shows a result that is longer than the window in a pager (PAGER; default: less -S).\n"
	      "It cuts a table that is wider than the window; --expanded shows everything.\n"
	      "exit codes: 0 done, 1 key absent or condition false, 2 wrong usage or problem with a local file,\n"
	      "3 cannot connect, 4 refused by the server, 5 outcome of a write unknown\n", f);
	fold_end(&fold);
}

void
command_help(FILE *f, const Command *c)
{
	Fold fold;

	f = fold_begin(&fold, f);
	fprintf(f, "%s - %s\n\nusage: %s %s\n", c->name, c->summary, c->name, c->arguments);
	if (c->help[0] != '\0')
		fprintf(f, "\n%s", c->help);
	fold_end(&fold);
}

bool
command_explain(Ctl *ctl, FILE *f, const char *name)
{
	const Command *c = command_find(name);

	if (c == NULL)
		return ctl_is_interactive(ctl) && redis_docs_print(ctl, f, name);
	command_help(f, c);
	return true;
}

int
run_help(Ctl *ctl, const Args *a)
{
	const Command *c;
	const char *name;

	if (a->n == 0) {
		command_help_list(ctl->out.file);
		if (ctl->shell)
			shell_meta_help(ctl->out.file);
		return EXIT_DONE;
	}
	name = a->positional[0].data;
	c = command_find(name);
	if (c != NULL && c->completes == TAB_REDIS && a->n == 2 && ctl->out.tty &&
		redis_docs_print(ctl, ctl->out.file, a->positional[1].data))
		return EXIT_DONE;
	return command_explain(ctl, ctl->out.file, name) ? EXIT_DONE
		: command_unknown(ctl, name, redis_docs_find(ctl, name) == ST_OK);
}
