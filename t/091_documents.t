#!/usr/bin/perl
#
# 091_documents.t - what the documents say about the programs is what the programs do.
#
# Why so: a document that lies costs more than none, and nobody notices when a default changes in code. So the settings
# with defaults, bounds and restart, the figures of STATS, the commands and options are asked of the shipped programs
# and looked up in the pages for users, both ways: what is missing there, and what is there but exists no more. The log
# lines that troubleshooting.md explains must be ones that the sources can print. Paths and links must lead somewhere,
# also where they are installed. The limits are compared with the constants of the sources.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib $FindBin::Bin;
use Cwd qw(abs_path);
use File::Basename qw(dirname);
use File::Find qw(find);
use Kvd::Http;
use Kvd::Test;

my $tree = abs_path("$FindBin::Bin/..");
my $dir = test_dir();
my $readme = slurp("$tree/README.md");
my %page = map { $_ => slurp("$tree/doc/$_.md") } qw(install kvctl metrics troubleshooting);
my %man = map { $_ => slurp("$tree/doc/man/$_") } qw(kvctl.1 kvd.8);
$man{'kvd.conf.5'} = slurp(($ENV{KVD_BUILD} || "$tree/build") . '/man/kvd.conf.5');

# 1. Settings. t/093_reference.t checks their entries in the reference.
delete local @ENV{ grep { /^KVD_/ && !/^KVD_(?:BIN|BUILD|SEED|KEEP)$/ } keys %ENV };
my $r = run_command(kvd_bin('kvd'), '--config');
is($r->{code}, 0, 'kvd --config');
my (undef, @lines) = split /\n/, $r->{out};
cmp_ok(scalar @lines, '>', 20, 'there are settings');
is(run_command(kvd_bin('kvd'), '-D', "$dir/sample", '--init-only')->{code}, 0, 'a directory for the sample file');
my $sample = slurp("$dir/sample/kvd.conf");
my %in_man = $man{'kvd.conf.5'} =~ /^\.It Ic (\w+)\n(.*?)\n(?=\.It|\.El)/msg;
for my $line (@lines) {
	my ($name, undef, undef, undef, $default) = split /\t/, $line, -1;
	my ($help, $range, $restart) = $sample =~ /^# (.*)\n# (.*)\.( \(restart\))?\n#$name = /m;
	ok(defined $range, "$name is in the sample file") or next;
	my $entry = (delete $in_man{$name} // 'no entry') =~ s/\\&//gr =~ s/\n\.Pp\n|\n/ /gr =~ s/\\e/\\/gr;
	$default = 'empty' if $default eq '';
	is($entry, "$help Default: $default. Allowed: \l$range. Takes effect at " . ($restart ? 'restart.' : 'reload.'),
		"$name: its entry in the manual page");
}
is_deeply([ sort split ' ', slurp("$FindBin::Bin/../contrib/helm/settings.txt") ],
	[ sort 'core_dumps', map {/\A(\w+)/} @lines ], 'contrib/helm/settings.txt names each setting');
is_deeply([ sort keys %in_man ], [], 'the manual page names no setting that does not exist');

# 2. Figures: families are level.N, command.NAME, latency.NAME, error.NAME, process.NAME.
my $node = Kvd::Test->new('main')->init->start;
sub family
{
	my ($name) = @_;
	$name =~ s/^level\.\d/level.N/;
	$name =~ s/^(command|error)\.\w+$/$1.NAME/;
	$name =~ s/^space\.(keeps|turn|set_aside)\.\w+$/space.$1.CLAIM/;
	$name =~ s/^limit\..*\./limit.NAME./;
	$name =~ s/^etcd\.call\.\w+$/etcd.call.NAME/;
	$name =~ s/^etcd\.error\.\d+$/etcd.error.N/;
	$name =~ s/^latency\.(?!commit_|log_sync_)\w+?_(count|ns_\w+)$/latency.NAME_$1/;
	return $name =~ s/^process\.\w+\.(pid|cpu_ms)$/process.NAME.$1/r;
}
my %figure = map { family($_) => 1 } map { /`([a-z_]+\.[\w.]+)`/g } map { /^\| (.*?) \| / } split /\n/, $page{metrics};
is($node->kvctl('get', 'absent')->{code}, 1, 'an answer that is an error');
is(Kvd::Http->new($node->port)->ask(POST => '/v3/kv/put', body => '{}')->{code}, 400, "... also in etcd's API");
$node->kvctl(qw(limit set c: --cache 1MB));
poll_until(sub { $node->kvctl(qw(stats limit))->{out} =~ /used_bytes/ }, 60, 'the size of a cache');
my %stats = map { /^(\S+)\s+(\d+)$/ } split /\n/, $node->kvctl('--format', 'tsv', 'stats')->{out};
cmp_ok(scalar keys %stats, '>', 50, 'there are figures');
ok($stats{'error.NOT_FOUND'}, 'the error is counted');
my %printed;
for my $name (sort keys %stats) {
	like($page{metrics}, qr/^The commands of `command\.NAME` (?:.+\n)*.*\b\Q$1\E\b/m,
		"command $1 is in doc/metrics.md")
		if $name =~ /^command\.(\w+)$/;
	$name = family($name);
	ok($figure{$name}, "figure $name is in doc/metrics.md") if !$printed{$name}++;
}
is_deeply([ grep { !$printed{$_} } sort keys %figure ], [], 'doc/metrics.md explains no figure that is not printed');

# 3. Commands of kvctl.
my ($list, $options) =
	run_command(kvd_bin('kvctl'), 'help')->{out} =~ /^commands:\n(.*?)\n\noptions:\n(.*?)\n\n/ms;
my @commands = map { /^  (\w+)/ } split /\n/, $list;
cmp_ok(scalar @commands, '>', 15, 'there are commands');
for my $command (@commands) {
	like($page{kvctl}, qr/`$command\b/, "command $command is in doc/kvctl.md");
	is(run_command(kvd_bin('kvctl'), 'help', $command)->{code}, 0, "... and has a page") if $command ne 'help';
}
is_deeply([ $man{'kvctl.1'} =~ /^\.It Ic (\w+)$/mg ], \@commands, 'doc/man/kvctl.1 has every command');
is_deeply([ $man{'kvctl.1'} =~ /^\.It .*Fl -(\w[\w-]*)/mg ], [ $options =~ /--([\w-]+) .*$/mg ],
	'... and every option');
for my $option (run_command(kvd_bin('kvd'), '--help')->{out} =~ /^  (-\S+)/mg) {
	like($page{install}, qr/\Q$option\E/, "option $option of kvd is in doc/install.md");
	like($man{'kvd.8'}, qr/^\.It Fl @{[ substr $option, 1 ]}\b/m, '... and in doc/man/kvd.8');
}

# Files that a path, perhaps with *, names. "t/400" is the suite of that number.
sub matches { my ($path) = @_; return grep { -e } glob $path =~ m{/t/\d+$} ? "${path}_*" : $path }

# Is there a heading for "FILE#ANCHOR", or "#ANCHOR" of the document itself? Anchors are made as code hosts make them.
sub has_heading
{
	my ($document, $link) = @_;
	my ($file, $anchor) = split /#/, $link;
	my $text = slurp($file eq '' ? "$tree/$document" : "$tree/" . dirname($document) . "/$file");
	return grep { (lc) =~ s/[^\w\- ]//gr =~ tr/ /-/r eq $anchor } $text =~ /^#+ (.*)$/mg;
}

# 4. Every path and link leads somewhere; every page is in the index.
my @documents = ('README.md', 'CHANGELOG.md', 'CONTRIBUTING.md', 't/README', 't/promises',
	map { s{^\Q$tree\E/}{}r } glob "$tree/doc/{,*/}*.md");
find({ no_chdir => 1, wanted => sub { push @documents, s{^\Q$tree\E/}{}r if m{/README(?:\.md)?$} } }, "$tree/src",
	"$tree/contrib");
for my $document (@documents) {
	my $text = slurp("$tree/$document");
	my %named = map { $_ => 1 } $text =~ m{(?<![\w/.*-])((?:src|doc|t|contrib)/[\w./*-]*\w)}g;
	# Names such as src/test/unit/ROOM stand for many.
	my @missing = grep { !matches("$tree/$_") } grep { !m{/[A-Z]{4,}} || /README/ } sort keys %named;
	is_deeply(\@missing, [], "$document: the paths it names exist");
	my @dead = grep { !-e "$tree/" . dirname($document) . "/$_" } map { s/#.*//r } $text =~ /\]\(([^):]+)\)/g;
	is_deeply(\@dead, [], "$document: its links lead somewhere");
	my @lost = grep { !has_heading($document, $_) } $text =~ /\]\(([^):]*#[^)]+)\)/g;
	is_deeply(\@lost, [], "$document: the headings that its links name exist");
	unlike($text, qr{(?<![-\w:])/(?:work|tmp|home|root|mnt)/}, "$document: no path of somebody's machine");
	unlike($text, qr/config set \w+=/, "$document: config set takes NAME VALUE");
}
unlike(slurp("$tree/src/backend/http/console/settings.js"), qr/config set \S+=/, 'so says the console');
my $index = slurp("$tree/doc/README.md");
ok(index($index, "($_)") >= 0, "doc/README.md lists $_")
	for grep { $_ ne 'README.md' } map { s{.*/doc/}{}r } glob "$tree/doc/{,dev/}*.md";
ok(index($readme, '(doc/README.md)') >= 0, 'README leads to that index');
is(readlink "$tree/README", 'README.md', 'README is README.md');
my @rooms = map { s{^\Q$tree\E/}{}r } grep { matches("$_/*.c") } glob "$tree/src/{*,*/*}";
ok(matches("$tree/$_/README*"), "$_ has a README, as CONTRIBUTING.md says") for @rooms;
like(slurp("$tree/$_"), qr{`(?:t|src/test)/\w}, "$_ names the suites that test its folder")
	for grep { m{^src/(?!test/|tools/)} && matches("$tree/" . dirname($_) . '/*.c') } @documents;
my $kvctl_readme = slurp("$tree/src/bin/kvctl/README");
is_deeply([ grep { $kvctl_readme !~ m{^\Q$_\E +`t/\w}m } map {s{.*/kvctl/}{}r} glob "$tree/src/bin/kvctl/*/" ],
	[], "kvctl's README names the suites of each of its folders");

# 5. Log lines: what is constant in them stands in a source. Numbers, names and texts that are put in are left out.
my ($log) = $page{troubleshooting} =~ /^## What the log says\n(.*?)^## /ms;
my $sources = '';
find({ no_chdir => 1, wanted => sub { $sources .= slurp($_) if /\.[ch]$/ && !m{/src/test/} } }, "$tree/src");
# Rules that the sources cite by number are explained in doc/dev/rules.md.
my %rule;
$rule{$_}++ for slurp("$tree/doc/dev/rules.md") =~ /^\| ([A-Z]\d+) \|/mg;
is_deeply([ grep { $rule{$_} > 1 } sort keys %rule ], [], 'no two rules have the same number');
my %cited = map { $_ => 1 } map { /\b([LGAXTHRCP]\d+)\b/g } $sources =~ /\brules? ((?:[LGAXTHRCP]\d+(?:, | and )?)+)/g;
cmp_ok(scalar keys %cited, '>', 20, 'the sources cite rules');
is_deeply([ grep { !$rule{$_} } sort keys %cited ], [], 'doc/dev/rules.md explains each');
# The tour leads through functions that exist.
my %defined = map { $_ => 1 } $sources =~ /^(\w+)\(/mg;
my @visited = slurp("$tree/doc/dev/tour.md") =~ /`(\w+)\(\)`/g;
cmp_ok(scalar @visited, '>', 40, 'the tour names functions');
is_deeply([ grep { !$defined{$_} } @visited ], [], 'each of them is defined');
$sources =~ s/"\s*PRI\w+\s*"/0/g;
$sources =~ s/(?<!\\)"\s*"//g;    # one text in several lines
$sources =~ s/\\"/"/g;
my $put_in = qr/\b(?:[A-Z]|KIND|COMMAND|FILE|LINE|\d+|backend|compaction)\b|\.\.\.|; | inside a critical section /;
my @said = map { /`([^`]+)`/g } map { (split / \| /)[0] } grep { /^\| `/ } split /\n/, $log;
cmp_ok(scalar @said, '>', 20, 'there are log lines');
for my $line (@said) {
	my @parts = grep { length > 3 } map { s/^\W+|\W+$//gr } split $put_in, $line;
	is_deeply([ grep { index($sources, $_) < 0 } @parts ], [], "the log can say: $line");
	ok(@parts > 0, '... and there was something to look for');
}

# 6. Installed documents: their links lead to what is installed beside them.
$r = run_command('make', '-C', $tree, 'install-documents', "DESTDIR=$dir/root", 'PREFIX=/usr');
is($r->{code}, 0, 'they are installed') or diag $r->{err};
my $installed = "$dir/root/usr/share/doc/kvd";
my @pages = map { s{^\Q$installed\E/}{}r } glob "$installed/{,doc/,doc/*/,contrib/*/}*.md";
cmp_ok(scalar @pages, '>', 10, 'there are installed documents');
for my $page (@pages) {
	my @dead = grep { !-e "$installed/" . dirname($page) . "/$_" } map { s/#.*//r }
		slurp("$installed/$page") =~ /\]\(([^):]+)\)/g;
	is_deeply(\@dead, [], "installed $page: its links lead somewhere");
}

# 7. Limits: rows "| what | number; number | remark |". Each number is a constant, as "FILE CONSTANT" below src.
my %constants = (
	'key' => ['include/common/limits.h KV_KEY_MAX'],
	'key of a collection; key on a lease' =>
		[ 'include/types/collection.h COLLECTION_KEY_MAX', 'include/storage/lease_format.h LEASE_KEY_MAX' ],
	'string, element or message' => ['include/common/limits.h KV_VALUE_MAX'],
	'time to live' => ['include/common/proto.h PROTO_TTL_MAX'],
	"name of a lock; of a stream's group or consumer" =>
		[ 'include/common/lock_key.h LOCK_NAME_MAX', 'include/types/stream.h STREAM_NAME_MAX' ],
	'a batch or an HTTP transaction: keys; size' =>
		[ map {"include/common/limits.h $_"} qw(KV_BATCH_OPS_MAX KV_RECORD_MAX) ],
	'what a script, a MULTI or another Redis command writes' => ['include/storage/chain.h CHAIN_BYTES_MAX'],
	'range deletions in one batch; not yet compacted' =>
		[ 'include/common/limits.h KV_BATCH_RANGES_MAX', 'include/storage/kvstore.h KVSTORE_RANGES_MAX' ],
	'elements that one command or transaction copies' => ['backend/ops/txn_stage.c COPIED_BYTES_MAX'],
	'commands and watched keys of a MULTI' => ['backend/resp/commands/resp_cmd_multi.c QUEUE_BYTES_MAX'],
	'answer of a Redis command, a script or a transaction' => ['include/backend/txn.h TXN_ANSWERS_MAX'],
	'requests that a client sends while it reads no answer' => ['backend/client_io.c AHEAD_BYTES_MAX'],
	'head of an HTTP request; its headers' => [ map {"backend/http/http_head.h $_"} qw(HTTP_HEAD_MAX HTTP_FIELDS_MAX) ],
	'conditions and steps of an HTTP transaction' => ['backend/http/http_txn_parse.c ITEMS_MAX'],
	'nesting of JSON' => ['common/json.c DEPTH_MAX'],
	'text of a script or library' => ['include/script/script.h SCRIPT_TEXT_MAX'],
	'nested tables of a script' => ['script/interpreter.h DEPTH_MAX'],
	'characters `( ) ? * + -` in a Lua pattern' => ['script/pattern.c NESTS_MAX'],
	'request; response' => [ map {"include/backend/call.h $_"} qw(CALL_REQUEST_MAX CALL_REPLY_MAX) ],
	'operations of a Txn; their nesting' =>
		[ 'include/common/limits.h KV_BATCH_OPS_MAX', 'backend/etcd/txn.h TXN_DEPTH_MAX' ],
	'header fields of a call' => ['include/backend/h2.h H2_FIELDS_MAX'],
	'calls under way on a connection; its watches; their keys' =>
		[ 'include/backend/calls.h CALLS_MAX', map {"backend/etcd/watch.h $_"} qw(WATCHERS_MAX WATCHERS_BYTES_MAX) ],
	'unfinished requests of a connection; its unsent responses' =>
		[ map {"backend/calls/task_messages.c $_"} qw(UNFINISHED_MAX REPLIES_MAX) ],
	'calls before a required login; the size of each' =>
		[ map {"include/backend/calls.h $_"} qw(CALLS_BEFORE_LOGIN_MAX CALL_BEFORE_LOGIN_BYTES) ],
	'caches and quotas; the prefix of one' =>
		[ map {"include/storage/size_limit.h $_"} qw(SIZE_LIMITS_MAX SIZE_LIMIT_PREFIX_MAX) ],
	'JSON document; its nesting' => [ 'include/types/json_document.h KV_VALUE_MAX - JSON_HEAD_BYTES',
		'include/types/json_value.h JSON_DEPTH_MAX' ],
	'JSON path; its steps; its nested filters; its regular expressions' =>
		[ map {"include/types/json_path.h JSON_PATH_${_}_MAX"} qw(BYTES STEPS NESTING PATTERNS) ],
	'parts of a regular expression in a JSON path' => ['include/types/regex.h REGEX_PROGRAM_MAX'],
	'nodes of a cluster' => ['include/replication/membership.h MEMBERSHIP_NODES_MAX'],
	'ranges of a shard' => ['include/shard/ownership.h OWNERSHIP_RANGES_MAX'],
	'times that data moves back to a shard' => ['include/shard/ownership.h OWNERSHIP_BASES_MAX - 16'],
	'grants of a user; a prefix' => [ map {"include/common/user.h $_"} qw(USER_GRANTS_MAX USER_PREFIX_MAX) ],
	'networks of a user' => ['include/common/user.h USER_NETWORKS_MAX'],
	"keys and ranges that a user's clients wait for on a node" => ['storage/notify/notifier.c INTERESTS_MAX / 2'],
	'log, over the lifetime of a directory' => ['include/storage/wal.h WAL_LSN_MAX + 8'],
);

# The value of an expression of C. Its constants are those of this file, or else of any source.
sub value_in
{
	my ($file, $expression) = @_;
	my $text = slurp("$tree/src/$file") . $sources;
	$expression =~ s/\(size_t\)|UINT64_C//g;
	$expression =~ s{\b([A-Z]\w+)}{
		my $name = $1;
		my ($definition) = $text =~ m{^#define $name (.*?)\s*(?:/\*.*)?$}m or die "no constant $name for $file\n";
		value_in($file, $definition);
	}ge;
	return eval($expression) // die "cannot compute $expression: $@";
}

sub number_in
{
	my ($text) = @_;
	my %unit = ('' => 1, bytes => 1, ms => 1, KiB => 1 << 10, MiB => 1 << 20, GiB => 1 << 30);
	my ($power, $number, $unit) = $text =~ /^(2\^)?([\d,.]+) ?(\w*)$/ or return $text;
	return ($power ? 1 << $number : $number =~ tr/,//dr) * $unit{$unit};
}

my %limit = slurp("$tree/doc/limits.md") =~ /^\| ([^|]+) \| (?!at most )([^|]+) \|[^|]+\|$/mg;
is_deeply([ sort keys %limit ], [ sort keys %constants ], 'each row of doc/limits.md has its constants here');
for my $what (sort keys %constants) {
	is_deeply([ map { number_in($_) } split /; /, $limit{$what} // '' ],
		[ map { value_in(split ' ', $_, 2) } @{ $constants{$what} } ], "limit: $what");
}

# 8. README's ratios are those of doc/benchmarks.md. It names the command that costs most, compared with Valkey.
my $benchmarks = slurp("$tree/doc/benchmarks.md");
my @ratios = $readme =~ /\| ([\d.]+) \|$/mg;
cmp_ok(scalar @ratios, '>=', 5, 'README has ratios');
is_deeply([ grep { index($benchmarks, "| $_ |") < 0 } @ratios ], [], '... that were measured');
my ($costs) = $benchmarks =~ /^## The cost of one command(.*?)^## /ms;
my %ratio_of = reverse $costs =~ /^\| `(\w+)[^|]+\| [\d.]+ \| ([\d.]+) \|/mg;
my $worst = $ratio_of{ (sort { $b <=> $a } keys %ratio_of)[0] };
like($readme, qr{The worst cost:.* \Q$worst\E\b}, "README names $worst as the worst cost");
unlike($readme, qr/^\|.* time \|/m, '... and its table has no times, of which less is better');

my ($promises) = $readme =~ /^## What it promises\n(.*?)^#/ms;
like(slurp("$tree/t/promises"), qr{^# \Q$_\E\nt/}m, "make check has a suite for: $_")
	for $promises =~ /^- \*\*(.*?)\.?\*\*/mg;
my $suites = slurp("$tree/t/README");
is_deeply([ grep { $suites !~ /^\Q$_\E /m } map {s{.*/t/}{}r} glob "$tree/t/*/" ], [], 't/README has each folder');

# 9. Bounds: rows "| `NAME`, `NAME` | `file` | ...". A name is a constant or a setting.
my @bounds = grep {/^\| (?!bound )/} split /\n/, slurp("$tree/doc/dev/bounds.md");
cmp_ok(scalar @bounds, '>', 30, 'there are bounds');
for my $row (@bounds) {
	my ($names, $file) = $row =~ /^\| (`[^|]+`) \| `(\S+)` \|/ or die "doc/dev/bounds.md has the row $row\n";
	my $source = slurp("$tree/$file");
	ok(scalar($source =~ /^(?:#define $_ |\tX\(\w+, $_,)/m), "the bound $_ is in $file") for $names =~ /`(\w+)`/g;
}

# 10. A table is for looking things up, so an explanation belongs in the text. A cell of nothing but links is an index.
for my $document (grep { m{^(?:doc/(?!dev/)|contrib/)} } @documents) {
	my @cells = map { split /(?<!\\)\|/ } slurp("$tree/$document") =~ /^ *\|(.*)/mg;
	my @long = grep { (() = /\S+/g) > 40 && s/\[[^]]*\]\([^)]*\)//gr =~ /\w/ } @cells;
	is_deeply(\@long, [], "$document: no cell of a table has more than 40 words");
}

# 11. The table of formats has the control file's format, which rises with each feature level.
my $level = (sort { $b <=> $a } slurp("$tree/src/include/storage/level.h") =~ /^\tLEVEL_\w+ = (\d+)/mg)[0];
my $formats = slurp("$tree/doc/dev/formats.md");
like($formats, qr/^\| `kvd\.control` \| offset 8 \| $level \| 1 to ${\ ($level - 1) } \|/m,
	"kvd.control has format $level");
like($formats, qr/^\| `kvd\.control` $_ .* \| [0-9a-f]{7,}\b/m, "format $_ names its commit") for 2 .. $level;

$node->stop;
done_testing();
