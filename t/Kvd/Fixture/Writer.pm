package Kvd::Fixture::Writer;

=head1 NAME

Kvd::Fixture::Writer - writes all kinds of data to a server of some release, and notes what it has to contain then

=head1 DESCRIPTION

C<new(SERVER, LEVEL, %options)> takes the feature level of the release. Options are C<databases =E<gt> 0> for a server
that has only database 0, and C<redis_only =E<gt> 1> for the launcher.

C<round(N)> writes a set of keys with the prefix C<rN:>, and changes the set of the round before. So a recipe that
flushes between the rounds gets new data, and changes of older data, in each layer. C<administer> adds users and limits.
C<put>, C<remove>, C<redis> and C<kvctl> are single steps for special recipes.

C<contents> is the L<Kvd::Fixture::Contents>. It follows from the requests alone, and never from what a server returns.

=cut

use strict;
use warnings;
use Digest::SHA qw(sha1_hex sha256);
use Kvd::Fixture::Contents;
use Kvd::Redis;
use Kvd::Test;

use constant {
	FAR_MS => 4_102_444_800_000,    # the year 2100
	DECADES_MS => 2_000_000_000_000,    # 63 years
	SLACK_MS => 60_000,
	SMALL => 5,
	LARGE => 300,    # A collection is inline up to 128 elements.
};

sub new
{
	my ($class, $server, $level, %options) = @_;
	return bless { server => $server, level => $level, databases => 1, contents => Kvd::Fixture::Contents->new,
		%options }, $class;
}

sub contents { return $_[0]{contents} }
sub entry { my ($self, $key) = @_; return $self->{contents}{keys}{0}{$key} }

# This text compresses well, but a piece of it that is lost or misplaced still shows.
sub text
{
	my ($name, $length) = @_;
	return substr join('', map { "$name/$_" . '.' x 2000 } 0 .. $length / 2000), 0, $length;
}

sub redis_in
{
	my ($self, $db, @request) = @_;
	my ($answer) = Kvd::Fixture::Contents::ask($self->{server}{port}, $db, \@request);
	die "$request[0] " . shown($request[1]) . ": $answer" if $answer =~ /\A-/;
	return;
}

sub redis { my ($self, @request) = @_; return $self->redis_in(0, @request) }

sub kvctl
{
	my ($self, @command) = @_;
	my $r = $self->{server}->kvctl(@command);
	die "kvctl @command: $r->{out}$r->{err}" if $r->{code} != 0;
	return $r->{out};
}

sub binary
{
	my ($self, $method, @arguments) = @_;
	my $answer = $self->{server}->client->$method(@arguments);
	die "$method: $answer->{status} $answer->{text}\n" if $answer->{code} != 0;
	return;
}

sub put
{
	my ($self, $key, $value, $ttl) = @_;
	my @deadline = $ttl ? (deadline => 1000 * time + $ttl, slack => SLACK_MS) : ();
	$self->{level} == 1 ? $self->binary(put => $key, $value, ttl => $ttl)
		: $self->redis('SET', $key, $value, $ttl ? ('PX', $ttl) : ());
	return $self->{contents}->expect(0, $key, string => $value, @deadline);
}

sub remove
{
	my ($self, $key) = @_;
	$self->{level} == 1 ? $self->binary(delete => $key) : $self->redis('DEL', $key);
	delete $self->{contents}{keys}{0}{$key};
	return;
}

sub remove_prefix
{
	my ($self, $prefix) = @_;
	my $keys = $self->{contents}{keys}{0};
	$self->kvctl(qw(del --prefix), $prefix);
	delete @$keys{ grep { index($_, $prefix) == 0 } keys %$keys };
	return;
}

sub expire_at
{
	my ($self, $key, $deadline) = @_;
	$self->redis('PEXPIREAT', $key, $deadline);
	return $self->entry($key)->{deadline} = $deadline;
}

# A later answer to the same request takes the place of the earlier one.
sub answers
{
	my ($self, $request, $words) = @_;
	my $all = $self->{contents}{answers};
	@$all = ((grep { "@{ $_->[0] }" ne "@$request" } @$all), [ $request, $words ]);
	return;
}

sub lists { my ($self, $command, $pattern) = @_; return push @{ $self->{contents}{listings} }, [ $command, $pattern ] }

# For each type: the words of element i, and the requests that add elements and remove the first one.
my %COLLECTION = (
	hash => [ sub { ("f$_[0]", "v$_[0]") }, sub { [ 'HSET', @_ ] }, sub { [ 'HDEL', @_ ] } ],
	set => [ sub {"m$_[0]"}, sub { [ 'SADD', @_ ] }, sub { [ 'SREM', @_ ] } ],
	list => [ sub {"e$_[0]"}, sub { [ 'RPUSH', @_ ] }, sub { [ 'LPOP', $_[0] ] } ],
	zset => [ sub { ("z$_[0]", $_[0] - 2.5) }, sub { [ 'ZADD', shift, reverse @_ ] }, sub { [ 'ZREM', @_ ] } ],
	stream => [ sub { ("$_[0]-1", 'f', "v$_[0]") },
		sub { my $key = shift; map { [ 'XADD', $key, splice @_, 0, 3 ] } 1 .. @_ / 3 }, sub { [ 'XDEL', @_ ] } ],
);

sub add_elements
{
	my ($self, $key, $type, @words) = @_;
	my $old = $self->entry($key) // { value => [] };
	$self->redis(@$_) for $COLLECTION{$type}[1]->($key, @words);
	$self->{contents}->expect(0, $key, $type, [ @{ $old->{value} }, @words ], deadline => $old->{deadline});
	return;
}

# Each kind of data has the level that it needs, what writes it under a prefix, and what changes it a round later.
my @KINDS = (
	[ 1, sub {
		my ($w, $p) = @_;
		$w->put("${p}key$_", "value $_") for 1 .. 20;
		$w->put("$p\0\xff\r\n binary", join '', map {chr} 0 .. 255);
		$w->put("${p}empty", '');
		$w->put($p . text('long key', 3000), 'short');
		$w->put("${p}large$_", text("$p$_", $_)) for 1023, 1024, 5000, 70_000;
		$w->put("${p}noise", join '', map { sha256($_) } 1 .. 40);
		$w->put("${p}ttl$_", text($p, $_), DECADES_MS) for 10, 20, 2000;
		$w->put("${p}expired", 'gone', 1);
		delete $w->contents->{keys}{0}{"${p}expired"};
		$w->put("${p}counter", 40);
	}, sub {
		my ($w, $p) = @_;
		$w->put("$p$_", "overwritten $_") for qw(key2 large1024 ttl20);
		$w->put("${p}key3", text('grown', 4000));
		$w->remove("$p$_") for qw(key4 large5000);
		$w->remove_prefix("${p}key1");
		$w->put("${p}key15", 'after the deletion of its range');
		$w->{level} == 1 ? $w->binary(incr => "${p}counter", 2) : $w->redis('INCRBY', "${p}counter", 2);
		$w->entry("${p}counter")->{value} += 2;
	} ],
	[ 2, sub {
		my ($w, $p) = @_;
		$w->expire_at("${p}key5", FAR_MS + 5);
		$w->expire_at("${p}key6", FAR_MS + 6);
		for my $db ($w->{databases} ? (1, 15) : ()) {
			for ([ "${p}key5", "in database $db" ], [ "${p}large", text($db, 3000) ], [ "${p}doomed", 1 ]) {
				$w->redis_in($db, 'SET', @$_, 'PXAT', FAR_MS + $db);
				$w->contents->expect($db, $_->[0], string => $_->[1], deadline => FAR_MS + $db);
			}
		}
		$w->redis_in(7, 'SET', "${p}flushed", 1) if $w->{databases};
		$w->redis_in(7, 'FLUSHDB') if $w->{databases};
	}, sub {
		my ($w, $p) = @_;
		$w->redis('PERSIST', "${p}key6");
		delete $w->entry("${p}key6")->{deadline};
		$w->expire_at("${p}large70000", FAR_MS); # The new version refers to the old value.
		$w->redis_in(1, 'DEL', "${p}doomed") if $w->{databases};
		delete $w->contents->{keys}{1}{"${p}doomed"};
	} ],

	# From level 6 on, this string is stored in chunks.
	[ 2, sub {
		my ($w, $p) = @_;
		$w->put("${p}chunks", text('head', 15_000));
		$w->redis('APPEND', "${p}chunks", text('tail', 25_000));
		$w->entry("${p}chunks")->{value} .= text('tail', 25_000);
	}, sub {
		my ($w, $p) = @_;
		$w->redis('SETRANGE', "${p}chunks", $_, 'patch') for 16_382, 60_000;
		substr $w->entry("${p}chunks")->{value}, 16_382, 5, 'patch';
		$w->entry("${p}chunks")->{value} .= "\0" x 20_000 . 'patch';
	} ],
	[ 3, sub {
		my ($w, $p) = @_;
		for my $type (sort keys %COLLECTION) {
			$w->add_elements("$p$type$_", $type, map { $COLLECTION{$type}[0]->($_) } 1 .. $_) for SMALL, LARGE;
			$w->expire_at($p . $type . LARGE, FAR_MS + LARGE);
		}
		$w->add_elements("${p}wide", hash => text('field', 100), text('value', 3000), "\0\xff", '');
		$w->add_elements("${p}doomed set", set => 1 .. LARGE);
	}, sub {
		my ($w, $p) = @_;
		for my $type (sort keys %COLLECTION) {
			my ($element, undef, $remove) = @{ $COLLECTION{$type} };
			for my $size (SMALL, LARGE) {
				my ($key, @first) = ("$p$type$size", $element->(1));
				$w->redis(@{ $remove->($key, $first[0]) });
				splice @{ $w->entry($key)->{value} }, 0, scalar @first;
				$w->add_elements($key, $type, $element->($size + $_)) for 1, 2;
			}
		}
		# At level 8, a change in the middle makes a sorted set lazy.
		$w->redis('ZADD', $p . 'zset' . LARGE, 147.75, 'z150');
		$_ eq '147.5' and $_ = 147.75 for @{ $w->entry($p . 'zset' . LARGE)->{value} };
		$w->remove("${p}doomed set");
	} ],
	[ 3, sub {
		my ($w, $p) = @_;
		$w->add_elements("${p}jobs", stream => map { ("$_-1", job => $_) } 1 .. 4);
		$w->redis(qw(XGROUP CREATE), "${p}jobs", qw(workers 0));
		$w->redis(qw(XREADGROUP GROUP workers anna COUNT 3 STREAMS), "${p}jobs", '>');
		$w->answers([ 'XPENDING', "${p}jobs", 'workers' ], '3 1-1 3-1 anna 3');
	}, sub {
		my ($w, $p) = @_;
		$w->redis('XACK', "${p}jobs", qw(workers 1-1));
		$w->answers([ 'XPENDING', "${p}jobs", 'workers' ], '2 2-1 3-1 anna 2');
	} ],
	[ 3, sub {
		my ($w, $p) = @_;
		my ($script, $name) = ("return '$p'", $p =~ s/\W//gr);
		$w->redis(qw(SCRIPT LOAD), $script);
		$w->answers([ 'EVALSHA', sha1_hex($script), 0 ], $p);
		$w->redis(qw(FUNCTION LOAD), "#!lua name=$name\nredis.register_function('$name', function() $script end)");
		$w->answers([ 'FCALL', $name, 0 ], $p);
	} ],
	[ 3, sub {
		my ($w, $p) = @_;
		return if $w->{redis_only} || $w->{has_shards};
		my ($id) = $w->kvctl(qw(lease grant), DECADES_MS . 'ms') =~ /(\w+)/;
		$w->kvctl('put', "${p}leased", 'held', '--lease', $id);
		$w->contents->expect(0, "${p}leased", string => 'held');
		$w->lists([qw(lease list)], "^$id\\t");
	} ],
	[ 4, sub {
		my ($w, $p) = @_;
		for my $key (map {"${p}hash$_"} SMALL, LARGE) {
			$w->redis('HPEXPIREAT', $key, FAR_MS, qw(FIELDS 2 f2 f3));
			$w->answers([ 'HPEXPIRETIME', $key, qw(FIELDS 3 f2 f3 f4) ], join ' ', FAR_MS, FAR_MS, -1);
		}
	}, sub {
		my ($w, $p) = @_;
		for my $key (map {"${p}hash$_"} SMALL, LARGE) {
			$w->redis('HPERSIST', $key, qw(FIELDS 1 f3));
			$w->answers([ 'HPEXPIRETIME', $key, qw(FIELDS 3 f2 f3 f4) ], join ' ', FAR_MS, -1, -1);
		}
	} ],
	[ 9, sub {
		my ($w, $p) = @_;
		for my $size (10, 40_000) {
			my $document = '{"n":1,"text":"' . text($p, $size) . '","list":[1.5,null,true]}';
			$w->redis('JSON.SET', "${p}json$size", '$', $document);
			$w->contents->expect(0, "${p}json$size", 'ReJSON-RL' => $document);
		}
		$w->expire_at("${p}json10", FAR_MS + 10);
		# Nothing changes these later, so they stay packed.
		for my $type (qw(hash list set zset)) {
			$w->add_elements("${p}packed $type", $type, map { $COLLECTION{$type}[0]->($_) } 1 .. LARGE);
		}
	}, sub {
		my ($w, $p) = @_;
		for my $key (map {"${p}json$_"} 10, 40_000) {
			$w->redis('JSON.NUMINCRBY', $key, '$.n', 2);
			$w->entry($key)->{value} =~ s/"n":1/"n":3/;
		}
	} ],
);

sub round
{
	my ($self, $n) = @_;
	my @kinds = grep { $_->[0] <= $self->{level} } @KINDS;
	$_->[1]->($self, "r$n:") for @kinds;
	$_->[2] && $_->[2]->($self, 'r' . ($n - 1) . ':') for $n > 1 ? @kinds : ();
	return $self;
}

sub administer
{
	my ($self) = @_;
	my $level = $self->{level};
	return $self if $level < 2;
	my @app = ('r1:=rw', 'r1:key8=', 'r2:=r', $level >= 3 ? '--script' : (), $level >= 4 ? '--no-flush' : ());
	$self->kvctl({ stdin => "$_->[0]-password\n" }, qw(user add), @$_, qw(--password-file -))
		for [ 'boss', '--admin' ], [ 'app', @app ], [ 'former', '=r' ];
	$self->kvctl(qw(user del former));
	my ($allowed, $denied) = ('\A\+OK\r\n(?:\$7\r\nvalue|-MOVED)', '\A\+OK\r\n-NOPERM');
	push @{ $self->{contents}{logins} },
		[ 'boss', 'boss-password', [qw(GET r1:key8)], $allowed ],
		[ 'app', 'app-password', [qw(GET r1:key7)], $allowed ],
		[ 'app', 'app-password', [qw(GET r1:key8)], $denied ],
		[ 'app', 'app-password', [qw(DEL r2:absent)], $denied ],
		[ 'app', 'boss-password', ['PING'], '\A-WRONGPASS' ],
		[ 'former', 'former-password', ['PING'], '\A-WRONGPASS' ];
	$self->lists([qw(user show app)], $_) for $level >= 3 ? 'script' : (), $level >= 4 ? 'no.flush' : ();
	return $self if $level < 4;
	$self->kvctl(qw(limit set r1: --quota 100MB));
	$self->kvctl(qw(limit set cache: --cache 50MB));
	$self->put('cache:page', 'cached');
	$self->lists([qw(limit list)], $_) for 'r1:\t.*quota.*\b104857600\b', 'cache:\t.*cache.*\b52428800\b';
	return $level < 9 ? $self : $self->administer_level_9;
}

sub administer_level_9
{
	my ($self) = @_;
	my $line = 'user imported on #' . unpack('H*', sha256('imported-password'))
		. " ~r1:* &news* +\@all -\@admin -keys\n";
	$self->kvctl({ stdin => $line }, qw(user import - --accept-more imported));
	push @{ $self->{contents}{logins} }, map { [ 'imported', 'imported-password', @$_ ] }
		[ [qw(PUBLISH news hello)], '\A\+OK\r\n:0' ], [ [qw(PUBLISH other hello)], '\A\+OK\r\n-NOPERM' ],
		[ [qw(KEYS r1:*)], '\A\+OK\r\n-NOPERM' ];
	$self->kvctl(qw(config set --all slow_log_length 77));
	$self->lists([qw(config list slow_log_length)], '\t77\t.*\tcluster\t');
	return $self if $self->{has_shards};
	$self->kvctl(qw(limit set --database all --cache 1GB));
	$self->lists([qw(limit list)], 'cache.*\b1073741824\b');
	return $self;
}

# The launcher has lines for the users app and former. Only its record keeps the second one deleted.
sub revoke_line
{
	my ($self) = @_;
	$self->kvctl(qw(user del former));
	push @{ $self->{contents}{logins} }, [ 'app', 'app-password', [qw(GET r1:key7)], '\A\+OK\r\n\$7' ],
		[ 'former', 'former-password', ['PING'], '\A-WRONGPASS' ];
	return;
}

1;
