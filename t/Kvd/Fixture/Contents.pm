package Kvd::Fixture::Contents;

=head1 NAME

Kvd::Fixture::Contents - what a fixture has to contain, and how a server differs from that

=head1 DESCRIPTION

C<keys> has an entry for each database, and in it one for each key: its C<type>, its C<value>, and perhaps a C<deadline>
in milliseconds since 1970. A value is a string, or a list of strings in the order of C<%READ>. A deadline that came
from a relative TTL has some C<slack>.

C<answers> are Redis requests with the words of their answers, for what is not a value: TTLs of fields, groups of
streams, scripts. C<listings> are commands of kvctl with a pattern for their output. C<logins> are users with their
passwords, each with requests and patterns for the answers.

C<differences(SERVER...)> returns a line for each thing that is missing, extra or different. The servers are one
L<Kvd::Test> or L<Kvd::Launcher>, or all shards. After a write, tell C<expect(DB, KEY, TYPE, VALUE)> of it.
C<login_differences(SERVER)> tries the logins. That is a call of its own, because hashing passwords takes long.

=cut

use strict;
use warnings;
use List::Util qw(pairs);
use Kvd::Redis;
use Kvd::Test;

use constant DATABASES => 16;

# How each type is read, and how the answer is put into a defined order.
my %READ = (
	string => [ ['GET'] ],
	'ReJSON-RL' => [ ['JSON.GET'] ],
	list => [ [qw(LRANGE 0 -1)] ],
	zset => [ [qw(ZRANGE 0 -1 WITHSCORES)] ],
	stream => [ [qw(XRANGE - +)] ],
	set => [ ['SMEMBERS'], sub { sort @_ } ],
	hash => [ ['HGETALL'], sub { map {@$_} sort { $a->[0] cmp $b->[0] } pairs @_ } ],
);

sub new { return bless { keys => {}, answers => [], listings => [], logins => [] }, $_[0] }

sub expect
{
	my ($self, $db, $key, $type, $value, %more) = @_;
	$value = [ $READ{$type}[1]->(@$value) ] if $READ{$type}[1];
	return $self->{keys}{$db}{$key} = { type => $type, value => $value, %more };
}

sub words { return map { ref ? words(@$_) : $_ // 'null' } @_ }
sub brief { my ($text) = @_; return shown(substr $text, 0, 80) . (length $text > 80 ? '...' : '') }

# Sends requests to a database, and returns the bytes of the answers. Shards may name another port for a key.
sub ask
{
	my ($port, $db, @requests) = @_;
	my $c = Kvd::Redis->new($port);
	my ($selected) = $db ? $c->ask([ 'SELECT', $db ]) : "+OK\r\n";
	return ($selected) x @requests if $selected ne "+OK\r\n";
	my @unsent = @requests;
	my @answers;
	push @answers, $c->ask(splice @unsent, 0, 50) while @unsent; # A long pipeline could block both sides.
	my %moved;
	$answers[$_] =~ /\A-MOVED \d+ \S+:(\d+)/ and push @{ $moved{$1} }, $_ for 0 .. $#answers;
	@answers[ @{ $moved{$_} } ] = ask($_, $db, @requests[ @{ $moved{$_} } ]) for keys %moved;
	return @answers;
}

sub values_at { return map { scalar value_of($_) } ask(@_) }

sub keys_at
{
	my ($port, $db) = @_;
	my ($keys) = values_at($port, $db, [qw(KEYS *)]);
	return @$keys if ref $keys;
	return if $keys =~ /SELECT/; # Shards with slots have no other databases.
	die "KEYS: $keys\n" if $keys !~ /use kvctl/; # Below level 5, only kvctl lists the ordered keys of all shards.
	my $r = run_command(kvd_bin('kvctl'), '-p', $port, qw(--format tsv scan --keys));
	return map { Kvd::Redis::meant($_) } split /\n/, $r->{out};
}

sub read_database
{
	my ($db, @ports) = @_;
	my %found = map { $_ => {} } map { keys_at($_, $db) } @ports;
	my @keys = sort keys %found or return {};
	my @heads = values_at($ports[0], $db, map { ([ 'TYPE', $_ ], [ 'PEXPIRETIME', $_ ]) } @keys);
	@{ $found{$_} }{qw(type deadline)} = splice @heads, 0, 2 for @keys;
	my @read = map { $READ{ $found{$_}{type} } // $READ{string} } @keys;
	my @values = values_at($ports[0], $db,
		map { my ($command, @rest) = @{ $read[$_][0] }; [ $command, $keys[$_], @rest ] } 0 .. $#keys);
	for my $i (0 .. $#keys) {
		my ($order, @words) = ($read[$i][1], words($values[$i]));
		$found{ $keys[$i] }{value} = [ $order ? $order->(@words) : @words ];
	}
	return \%found;
}

# The first release has only the binary protocol.
sub read_binary
{
	my ($node) = @_;
	my $now = 1000 * time;
	my %found;
	$found{ $_->{key} } = { type => 'string', value => $_->{value}, deadline => $_->{ttl} ? $now + $_->{ttl} : -1 }
		for @{ $node->client->scan_all };
	return \%found;
}

sub key_difference
{
	my ($want, $got) = @_;
	return 'is missing' if !$got;
	return 'is extra' if !$want;
	return "is a $got->{type}, not a $want->{type}" if $got->{type} ne $want->{type};
	my $deadline = $want->{deadline} // -1;
	return "has the deadline $got->{deadline}, not $deadline"
		if abs($got->{deadline} - $deadline) > ($want->{slack} // 0);
	my ($is, $should) = map { [ words($_->{value}) ] } $got, $want;
	return 'has ' . @$is . ' words, not ' . @$should if @$is != @$should;
	my ($i) = grep { $is->[$_] ne $should->[$_] } 0 .. $#$is;
	return defined $i ? "has as word $i " . brief($is->[$i]) . ', not ' . brief($should->[$i]) : ();
}

sub database_differences
{
	my ($self, $db, $got) = @_;
	my $want = $self->{keys}{$db} // {};
	my %all = (%$want, %$got);
	my @lines;
	for my $key (sort keys %all) {
		push @lines, "database $db: " . brief($key) . " $_" for key_difference($want->{$key}, $got->{$key});
	}
	return @lines;
}

sub differences
{
	my ($self, @servers) = @_;
	my @ports = map { $_->{port} } @servers;
	my @lines = map { $self->database_differences($_, read_database($_, @ports)) } 0 .. DATABASES - 1;
	for (@{ $self->{answers} }) {
		my ($request, $want) = @$_;
		my $got = join ' ', words(values_at($ports[0], 0, $request));
		push @lines, "@$request answers " . brief($got) . ', not ' . brief($want) if $got ne $want;
	}
	for (@{ $self->{listings} }) {
		my ($command, $pattern) = @$_;
		my $r = $servers[0]->kvctl(qw(--format tsv), @$command);
		push @lines, "kvctl @$command does not match $pattern: $r->{out}$r->{err}" if $r->{out} !~ /$pattern/m;
	}
	return @lines;
}

sub login_differences
{
	my ($self, $server) = @_;
	my (%client, %greeting, @lines);
	for (@{ $self->{logins} }) {
		my ($user, $password, $request, $pattern) = @$_;
		my $login = "$user with $password";
		my $c = $client{$login} //= Kvd::Redis->new($server->{port});
		my $got = join '', $greeting{$login} //= ($c->ask([ 'AUTH', $user, $password ]))[0], $c->ask($request);
		push @lines, "$login gets for @$request: " . shown($got) if $got !~ /$pattern/;
	}
	return @lines;
}

1;
