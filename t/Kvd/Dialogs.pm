package Kvd::Dialogs;

=head1 NAME

Kvd::Dialogs - plays the recorded dialogs of three Redis clients, F<t/data/dialogs_*.txt>

=head1 SYNOPSIS

  compare_dialog('on a single node', $path, $port, 3, sub { });     # in RESP3; this is one test
  record_dialog($path, start_redis());

=head1 DESCRIPTION

The last argument of C<compare_dialog> waits until the clients' server knows of all writes. A file has these lines:

  > a GET k ; GET l      client a sends these requests at once. $b stands for the id of client b
  < a +OK\r\n            what client a gets, in both versions of the protocol
  2 b ...   3 b ...      what client b gets in RESP2, and in RESP3

=cut

use strict;
use warnings;
use Exporter 'import';
use Test::More;
use Kvd::Redis;
use Kvd::Test;

our @EXPORT = qw(compare_dialog record_dialog);

my @CLIENTS = qw(a b c);
# Redis sends some of these before the answer to the command that has caused them, and kvd after it.
my $UNASKED = qr/\A[*>]\d\r\n\$\d+\r\n(?:[ps]?message|invalidate)\r\n/;

# { line, text, 2 => { client => bytes }, 3 => ... } for each step.
sub read_steps
{
	my ($path) = @_;
	my ($line, @steps);
	for (split /\n/, slurp($path)) {
		$line++;
		push @steps, { line => $line, text => $1, 2 => {}, 3 => {} } if /\A> (.*)/;
		my ($version, $client, $bytes) = /\A([<23]) (\w) (.*)/ or next;
		$steps[-1]{$_}{$client} = $bytes for $version eq '<' ? (2, 3) : $version;
	}
	return @steps;
}

# Waits until the events of all earlier writes have come to the server at this port. A node needs no such wait.
our $deliver = sub { };
# How long a recorded message may come after that wait. A gateway fetches each kind of event by itself.
our $lag_s = 0;

sub bytes_of { my (@came) = @_; return shown(join '', grep({ !/$UNASKED/ } @came), grep {/$UNASKED/} @came) }

# What the clients get in each step. $settle waits until their node has applied all writes.
sub play
{
	my ($port, $version, $settle, @steps) = @_;
	my %client = map { ($_ => Kvd::Redis->new($port)) } @CLIENTS;
	my %id = map { ('$' . $_ => $client{$_}->call(qw(CLIENT ID))) } @CLIENTS;
	$_->call('HELLO', $version) for values %client;
	$client{b}->call('FLUSHALL');
	$settle->();
	$deliver->($port);
	my @results;
	for my $step (@steps) {
		my ($name, $text) = split / /, $step->{text}, 2;
		my @requests = map { [ map { $id{$_} // $_ } Kvd::Redis::words($_) ] } split / ; /, $text;
		$client{$name}->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } @requests);
		my %came = ($name => [ $client{$name}->pending ]);
		$settle->();
		$deliver->($port);
		push @{ $came{$_} }, $client{$_}->pending for @CLIENTS; # c is last: a may redirect to it
		my $until = Kvd::Test::now() + scaled_timeout($lag_s);
		for my $other (@CLIENTS) {
			push @{ $came{$other} }, $client{$other}->pending
				while length bytes_of(@{ $came{$other} }) < length($step->{$version}{$other} // '')
				&& Kvd::Test::now() < $until;
		}
		push @results, { map { ($_ => bytes_of(@{ $came{$_} })) } grep { @{ $came{$_} } } @CLIENTS };
	}
	my $watcher = $client{b};
	%client = ();
	$watcher->call('RESET');
	poll_until(sub { !@{ $watcher->call(qw(PUBSUB CHANNELS)) } && !$watcher->call(qw(PUBSUB NUMPAT)) }, 60,
		'the subscribers to leave');
	return @results;
}

sub record_dialog
{
	my ($path, $port) = @_;
	my %results = map { ($_ => [ play($port, $_, sub { }, read_steps($path)) ]) } 2, 3;
	my $text = '';
	for my $line (grep { !/\A[<23] / } split /^/, slurp($path)) {
		$text .= $line;
		next if $line !~ /\A> /;
		my ($two, $three) = map { shift @{ $results{$_} } } 2, 3;
		for my $client (@CLIENTS) {
			my %of = (2 => $two->{$client} // '', 3 => $three->{$client} // '');
			%of = ('<' => $of{2}) if $of{2} eq $of{3};
			$text .= "$_ $client $of{$_}\n" for grep { $of{$_} ne '' } sort keys %of;
		}
	}
	spew($path, $text);
	return;
}

sub compare_dialog
{
	my ($where, $path, $port, $version, $settle) = @_;
	my ($list) = $path =~ /dialogs_(\w+)/;
	my @steps = read_steps($path);
	my @results = play($port, $version, $settle, @steps);
	my @wrong;
	for my $step (@steps) {
		my $result = shift @results;
		for my $client (@CLIENTS) {
			my ($got, $wanted) = map { $_->{$client} // '' } $result, $step->{$version};
			push @wrong, "$list:$step->{line}: $step->{text}\n  $client wanted $wanted\n  $client got    $got\n"
				if $got ne $wanted;
		}
	}
	ok(!@wrong, "$list in RESP$version, $where") or diag(@wrong);
	return;
}

1;
