package Kvd::Crossing::Redis;

# The Redis protocol in the crossing test. Protocols.pm describes the methods.

use strict;
use warnings;
use Kvd::Redis;
use Kvd::Crossing::Data;
use Kvd::Crossing::Draw;
use Kvd::Crossing::Identities;
use Kvd::Crossing::RedisSyntax;
use Kvd::Crossing::Site;

# What COMMAND does not tell: patterns for "NAME" or "@GROUP", and what holds for their requests. Later rows win.
my @TRAITS = (
	[ qr/\A\@(?:cluster|sentinel|server)\z/, compare => 'access', not_redis => 1 ],
	[ qr/\A(?:acl\|whoami|command\b.*)\z/, compare => 'exact' ],
	[ qr/\A(?:client\|(?:id|info|list)|hello|randomkey|wait|waitaof)\z/, compare => 'access' ],
	[ qr/\A(?:auth|client\|.*|object\|encoding|script\|.*|function\|.*|wait|kvd\|verify)\z/, not_redis => 1 ],
	[ qr/\A(?:ttl|expiretime)\z/, tolerance => 1000 ],
	[ qr/\A(?:pttl|pexpiretime)\z/, tolerance => 1_000_000 ],
	[ qr/\A(?:keys|h(?:getall|keys|vals)|[hsz]?scan|s(?:members|inter|union|diff|pop))\z/, unordered => 1 ],
	[ qr/\A(?:hrandfield|[sz]randmember)\z/, compare => 'access' ],
	[ qr/\Aspop\z/, no_mistakes => 1 ],
	[ qr/\Apf(?:add|merge|count)\z/, ends_redis => 1 ], # Redis stores its estimates
	[ qr/\Asort(?:_ro)?\z/, ends_redis => 1 ], # Redis leaves the order of equal weights open
	[ qr/\A(?:select|move|swapdb|copy|cluster\|countkeysinslot|kvd\|versions)\z/, not_with_shards => 1 ],
	[ qr/\A(?:cluster\|.*|asking|readonly|readwrite|kvd\|passed)\z/, asks_for_redirects => 1 ],
	[ qr/\A(?:multi|watch|kvd\|.*)\z/, stays_in_shard => 1 ],
	[ qr/\A(?:kvd\|watched|kvd\|scripts|evalsha)\z/, ends_redis => 1 ],
	[ qr/\A(?:auth|hello|ping|quit|reset|role|client\|set(?:name|info))\z/, before_login => 1 ],
	[ qr/\A(?:\@sentinel|cluster\|(?:nodes|shards|slots)|kvd\|(?:auth|passed|shard))\z/, before_login => 1 ],
	[ qr/\Akvd\|passed\z/, acts_as_node => 1 ],
	[ qr/\Aswapdb\z/, own_error => qr/not allowed inside a transaction/ ],
	[ qr/\A(?:eval|fcall)(?:_ro)?\z/, own_error => qr/this script takes|kvd runs no scripts/ ],
	[ qr/\A(?:fcall.*|script\|kill|function\|(?:dump|kill|list|stats))\z/, needs => 'script' ],
	[ qr/\Afunction\|(?:delete|flush|load|restore)\z/, needs => 'admin' ],
	[ qr/\Aevalsha_ro\z/, not_redis => 1 ],
	[ qr/\Ap?(?:un)?subscribe\z/, before_login => 1 ],
	[ qr/\A\@pubsub\z/, ends_redis => 1 ],
	[ qr/\A(?:s?publish|pubsub\|.*|kvd\|(?:census|changes|publish|written|(?:un)?listen))\z/, compare => 'access' ],
	[ qr/\As(?:un)?subscribe\z/, stays_in_shard => 1, ends_with_move => 1 ],
	[ qr/\Ascan\z/, has_cursor => 1 ],
	[ qr/\Adbsize\z/, compare => 'access' ], # it is an estimate where many deleted keys lie
	[ qr/\A(?:xinfo\|(?:stream|consumers)|xpending)\z/, compare => 'access' ], # their answers have times
	[ qr/\Ax(?:auto)?claim\z/, no_mistakes => 1 ],
	[ qr/\Akvd\|try\z/, ends_redis => 1, stays_in_shard => 0, compare => 'exact' ],
	[ qr/\Adump\z/, compare => 'access' ], # the order of members and the encodings differ
	[ qr/\Akvd\|(?:fill|keep)\z/, ends_redis => 1 ],
	[ qr/\Akvd\|revert\z/, ends_redis => 1, no_mistakes => 1 ],
	[ qr/\Arestore-asking\z/, compare => 'exact', not_redis => 0 ],
	[ qr/\A(?:delex|delifeq|hgetdel|increx|msetex|xackdel|xdelex)\z/, ends_redis => 1 ], # Redis 7.0 lacks them
	[ qr/\A(?:\@json|json\..*)\z/, ends_redis => 1 ],
	[ qr/\A(?:hp?expire(?:at)?|hpersist|hgetex|hsetex|kvd\|shift)\z/, ends_redis => 1 ],
	[ qr/\Ah(?:ttl|expiretime)\z/, not_redis => 1, tolerance => 1000 ],
	[ qr/\Ahp(?:ttl|expiretime)\z/, not_redis => 1, tolerance => 1_000_000 ],
	[ qr/\A(?:digest|waitaof)\z/, not_redis => 1 ],
	[ qr/\Aobject\|(?:idletime|refcount)\z/, compare => 'access', not_redis => 1 ],
	[ qr/\Aquit\z/, closes => 1 ],
	[ qr/\Aclient\|list\z/, needs => undef ],
	[ qr/\Akvd\|(?:clients|hotkeys|hottest|programs|usage)\z/, needs => undef, compare => 'access', not_redis => 1 ],
	[ qr/\Akvd\|limits\z/, needs => 'monitor', compare => 'access', not_redis => 1 ],
	[ qr/\Aobject\|freq\z/, compare => 'access', not_redis => 1 ],
	[ qr/\A(?:lastsave|client\|no-evict|config\|get|module\|list|(?:latency|slowlog)\|(?!reset).*)\z/,
		needs => 'monitor' ],
);

my $CHANGES_CONNECTION = qr/\A(?:auth|hello|select|client\|reply|kvd\|auth)\z/;

my $POLICY = qr/\AX(?:ADD|TRIM) .* (?:KEEPREF|DELREF|ACKED)\b/s;
my $AFTER_REDIS_7 = qr/\ASET .* IFD?(?:EQ|NE)\b|\AZ(?:REV)?RANK \S+ .* |\A[HZ]SCAN .* NO(?:VALUES|SCORES)|$POLICY/s;

my %KINDS = (NOAUTH => 'login', WRONGPASS => 'login', NOPERM => 'denied', MOVED => 'elsewhere', READONLY => 'elsewhere',
	map { ($_ => 'later') } qw(TRYAGAIN MASTERDOWN CLUSTERDOWN LOADING));

sub new
{
	my ($class, $version, $site) = @_;
	my $client = Kvd::Redis->new($site->leader->port);
	$client->call('AUTH', @{ $site->login_of({ user => $site->ADMIN }) }{qw(user password)});
	my %commands = map { ($_->{name} => $_) } Kvd::Crossing::RedisSyntax::read_commands($client);
	delete $commands{monitor}; # its lines answer no request
	delete $commands{'kvd|once'}; # it changes what EXEC does with the other commands
	delete @commands{qw(kvd|caches kvd|settle)}; # they answer once for each shard
	delete $commands{'function|flush'} if !has_lua(); # everybody may flush while there is no library
	return bless { name => "RESP$version", family => 'Redis', version => $version, commands => \%commands }, $class;
}

# The server at this port gets the library that FCALL is drawn for.
sub load_library
{
	my ($port, @login) = @_;
	my $client = Kvd::Redis->new($port);
	return if !has_lua();
	$client->call('AUTH', @login) if @login;
	Kvd::Test::poll_until(
		sub { $client->call(qw(FUNCTION LOAD REPLACE), Kvd::Crossing::RedisSyntax::library()) eq 'crossing' },
		60, 'a library of functions');
	return;
}

# Commands that change the connection affect all that follow, so they are drawn more often.
sub names { return map { ($_) x ($_ =~ $CHANGES_CONNECTION ? 4 : 1) } sort keys %{ $_[0]{commands} } }
sub everyday { return qw(get get get set del mget mset incr exists) }

sub keyed
{
	my ($self) = @_;
	return grep { my $c = $self->{commands}{$_}; ($c->{first} || $c->{movablekeys}) && ($c->{readonly} || $c->{write}) }
		$self->names;
}

# --- requests ---------------------------------------------------------------------------------------

sub request
{
	my ($self, @words) = @_;
	my $command = $self->{commands}{ lc join '|', @words[ 0, 1 % @words ] } // $self->{commands}{ lc $words[0] } // {};
	my $name = $command->{name} // lc $words[0];
	my @keys = Kvd::Crossing::RedisSyntax::keys_in($command, @words);
	my $is_data = $command->{readonly} || $command->{write};
	my %request = (name => $name, text => "@words", bytes => Kvd::Redis::encoded(@words), writes => $command->{write},
		keys => [ $is_data || $name eq 'watch' ? map {s/\A\x01//r} @keys : () ],
		whole_shard => $is_data && !@keys && !$command->{pubsub},
		$command->{admin} ? (needs => 'admin') : ());
	for my $row (@TRAITS) {
		my ($pattern, %traits) = @$row;
		%request = (%request, %traits) if grep { $_ =~ $pattern } $name, '@' . ($command->{group} // '');
	}
	$request{not_with_shards} = 1 if $request{text} =~ /call\W+[gs]et', '\{|\AFCALL\S* f[23]/; # a key that it hides
	# The errors of a built-in script name no line.
	$request{own_error} = qr/$request{own_error}|\A-WRONGTYPE/ if $name eq 'eval' && $words[1] =~ /\Aif redis\.call/;
	$request{logs_in} = $name =~ /\A(?:auth|hello)\z/ && grep { $_ eq 'AUTH' } @words;
	$request{ends_redis} = 1 if $request{logs_in} && $name eq 'hello';
	$request{ends_redis} = 1 if $request{text} =~ $AFTER_REDIS_7;
	# Redis continues in the previous database after a refused SELECT.
	$request{ends_redis} = 1 if $name eq 'select' && $request{text} !~ /\ASELECT \d\z/i;
	$request{once} = 1 if $request{logs_in}; # the answer to a failed login is delayed
	$request{once} = 1 if $name =~ /\Ap?expire\z/ && $words[-1] =~ /\A[GL]T\z/; # the clock would decide the second
	return $name eq 'client|reply' ? with_replies_restored(\%request, $words[2]) : \%request;
}

# CLIENT REPLY is sent with a PING and CLIENT REPLY ON. Together they have one answer if it silences, else three.
sub with_replies_restored
{
	my ($request, $mode) = @_;
	return { %$request, text => "$request->{text}, PING, CLIENT REPLY ON", parts => 3,
		silences => ($mode // '') =~ /\A(?:OFF|SKIP)\z/ ? 1 : 0,
		bytes => $request->{bytes} . Kvd::Redis::encoded('PING') . Kvd::Redis::encoded(qw(CLIENT REPLY ON)) };
}

sub draw
{
	my ($self, $name, %context) = @_;
	my @words = Kvd::Crossing::RedisSyntax::draw($self->{commands}{$name}, %context);
	my $request = $self->request(@words);
	return $request if %context || grep({ $request->{$_} } qw(logs_in parts no_mistakes)) || @words < 3 || !chance(4);
	# A mistake: a word is missing, or two others stand in its place.
	my $wrong = $self->request(@words[ 0 .. $#words - 1 ], chance(50) ? () : (OWN . 'x', OWN . 'y'));
	return $wrong->{needs} ? $request : { %$wrong, keys => [] };
}

# Reads that leave the pool: one that is put back for its size, and one that always borrows a backend.
my @SILENT = ([ 'SRANDMEMBER', OWN . 'set2', -2000 ], ['DBSIZE'], [ 'GET', OWN . 1 ]);
my @CHANGES = ([qw(SELECT 0)], [qw(SELECT 1)], [qw(HELLO 2)], [qw(HELLO 3)], [qw(CLIENT SETNAME one)],
	[qw(CLIENT SETNAME other)], [qw(CLIENT NO-TOUCH ON)], [qw(CLIENT REPLY ON)]);
my @GUEST = (Kvd::Crossing::Identities::GUEST, Kvd::Crossing::Site::first_password(Kvd::Crossing::Identities::GUEST));
my @LAST_CHANGES = ([ 'AUTH', @GUEST ], [ qw(HELLO 3 AUTH), @GUEST ], ['RESET']);

# A request that changes the connection right after a read whose answer is skipped, and requests that show the change.
sub change_connection
{
	my ($self, $may_end_login) = @_;
	my $change = $self->request(@{ pick($may_end_login ? @LAST_CHANGES : @CHANGES) });
	my @silent = ([qw(CLIENT REPLY SKIP)], pick($SILENT[0], @SILENT));
	return { %$change, text => join(' ; ', (map {"@$_"} @silent), $change->{text}),
		bytes => join('', map { Kvd::Redis::encoded(@$_) } @silent) . $change->{bytes} },
		$self->request(qw(CLIENT GETNAME)), $self->request('GET', OWN . 2);
}

# Pipelines that take the shortcuts of this protocol, so that a path with few steps meets them, too.
sub typical_bursts
{
	my ($self) = @_;
	my ($push, $set, $get) = map { $self->request(@$_) } [ 'RPUSH', OWN . 'list', draw_value() ],
		[ 'SET', OWN . 4, draw_value() ], [ 'GET', OWN . 4 ];
	return [ $push, $push ], [ $set, $set, $get, $push ], [ $get, $get ];
}

sub transaction
{
	my ($self, @requests) = @_;
	my @before = chance(35) ? ($self->draw('watch'), chance(30) ? $self->draw('set') : ()) : ();
	return (@before, $self->request('MULTI'), @requests, $self->request(chance(92) ? 'EXEC' : 'DISCARD'));
}

sub greeting
{
	my ($self) = @_;
	return $self->{version} == 2 ? () : $self->request('HELLO', $self->{version});
}

sub probes
{
	my ($self) = @_;
	return map { $self->request(@$_) } [ 'GET', HIDDEN . 1 ], [ 'ACL', 'WHOAMI' ], [ 'GET', OWN . 1 ];
}

sub last_request { return $_[0]->request('QUIT') }
sub bytes { return $_[1]{bytes} }

sub log_in
{
	my ($self, $socket, $login) = @_;
	return if !$login;
	my $client = bless { socket => $socket, in => '', at => 0 }, 'Kvd::Redis';
	my $answer = $client->call('AUTH', @$login{qw(user password)});
	die "AUTH $login->{user}: $answer\n" if $answer ne 'OK';
	return;
}

# Requests that treat all of these keys alike: writers, and one that reads them.
sub wide
{
	my ($self, $value, @keys) = @_;
	my @names = grep { my $c = $self->{commands}{$_}; $c->{write} && $c->{first} == 1 && $c->{last} < 0 } $self->names;
	@names = grep { $self->{commands}{$_}{group} =~ /\A(?:string|generic)\z/ } @names;
	my $next = 0;
	my @context = (key => sub { $keys[ $next++ % @keys ] }, value => sub {$value}, width => scalar @keys);
	return (map({ [ $self->draw($_, @context) ] } @names),
		[ map { $self->request(@$_) } ['MULTI'], (map { [ 'SET', $_, $value ] } @keys), ['EXEC'] ]);
}

# Requests whose answers together have the value of this key so many times.
sub large
{
	my ($self, $key, $times) = @_;
	my @gets = ($self->request('GET', $key)) x $times;
	return (\@gets, [ $self->request('MGET', ($key) x $times) ],
		[ $self->request('MULTI'), @gets, $self->request('EXEC') ]);
}

# --- answers ----------------------------------------------------------------------------------------

# Where the answer ends that begins at $at, or undef if it is not complete.
sub end_of
{
	my ($in, $at) = @_;
	for (my $open = 1; $open > 0; $open--) {
		my $end = index $$in, "\r\n", $at;
		return undef if $end < 0;
		my ($type, $n) = (substr($$in, $at, 1), substr $$in, $at + 1, $end - $at - 1);
		die 'these bytes are no answer: ' . shown(substr $$in, $at, 60) . "\n" if $type !~ /[-+:,#(_\$=*~>%]/;
		$at = $end + 2;
		$at += $n + 2 if $type =~ /[\$=]/ && $n >= 0;
		$open += $type eq '%' ? 2 * $n : $n if $type =~ /[*~>%]/ && $n > 0;
	}
	return $at <= length $$in ? $at : undef;
}

sub answer_of
{
	my ($request, $raw) = @_;
	my ($word) = $raw =~ /\A-(\w+)/;
	my $kind = !defined $word ? 'ok' : $raw =~ /\A-ERR outcome unknown/ ? 'unknown' : $KINDS{$word} // 'error';
	my $text = $request->{unordered} && $raw =~ /\A[*~%]/ ? Kvd::Redis::sorted($raw) : $raw;
	return { kind => $kind, raw => $raw, text => $text,
		partial => $request->{has_cursor} && scalar $raw =~ /\A\*2\r\n\$\d+\r\n[1-9]/ };
}

# As end_of(), but what answers no request is removed first. A slot that moves ends the subscriptions to its channels.
sub end_of_answer
{
	my ($in, $at, $request) = @_;
	while (defined(my $end = end_of($in, $at))) {
		my ($word) = substr($$in, $at, 32) =~ /\A[*>][234]\r\n\$\d+\r\n([ps]?message|invalidate|sunsubscribe)\r\n/;
		return $end if !$word || $word eq ($request->{name} // '');
		substr $$in, $at, $end - $at, '';
	}
	return undef;
}

sub take
{
	my ($self, $in, $request) = @_;
	my $end = end_of_answer($in, 0, $request) // return undef;
	my $parts = $request->{silences} && $$in =~ /\A\+OK/ ? 1 : $request->{parts} // 1;
	$end = end_of_answer($in, $end, $request) // return undef for 2 .. $parts;
	return answer_of($request, substr $$in, 0, $end, '');
}

# A queued request has its outcome in the answer to EXEC. If there is none, it was "dropped".
sub outcomes
{
	my ($self, $requests, $answers) = @_;
	my (@outcomes, @queued);
	for my $i (0 .. $#$answers) {
		my ($request, $answer) = ($requests->[$i], $answers->[$i]);
		$outcomes[$i] = $answer;
		if (my $parts = () = $answer->{raw} =~ /\G\+QUEUED\r\n/g) {
			push @queued, ($i) x $parts;
			$outcomes[$i] = { %$answer, kind => 'dropped' };
		} elsif ($request->{name} eq 'exec' && $answer->{raw} =~ /\A\*(\d+)/) {
			my @results = elements($answer->{raw});
			$outcomes[$i] = { %$answer, text => @results == @queued ? 'committed' : 'results are missing or extra',
				committed => 1, miscounted => @results != @queued };
			$outcomes[$_] = answer_of($requests->[$_], shift(@results) // '') for splice @queued;
		} elsif ($request->{name} =~ /\A(?:exec|discard|reset)\z/ && $answer->{raw} !~ /\A-ERR wrong number/) {
			@queued = ();
		}
	}
	return @outcomes;
}

# A transaction that failed, perhaps for a request that is left out, is discarded by the other server.
sub replay
{
	my ($self, $requests, $outcomes, $is_left_out) = @_;
	my ($has_gap, @replay);
	for my $i (0 .. $#$outcomes) {
		my ($request, $left_out) = ($requests->[$i], $is_left_out->($i));
		$has_gap ||= $left_out;
		if ($request->{name} eq 'exec' && $has_gap && !$outcomes->[$i]{committed}) {
			push @replay, [ undef, $self->request('DISCARD') ];
		} elsif (!$left_out) {
			push @replay, [ $i, $request ];
		}
	}
	return @replay;
}

1;
