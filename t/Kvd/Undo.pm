package Kvd::Undo;

=head1 NAME

Kvd::Undo - what the tests of restore --at share

=head1 SYNOPSIS

  fill_all_types($redis, 'app:');
  my $before = contents($redis, 0, 3);       # of these databases, with types and deadlines
  my @commands = undo_commands($node, $log_size);
  my $r = run_as_printed($node, $commands[0]);

=cut

use strict;
use warnings;
use Exporter 'import';
use File::Basename qw(dirname);
use Kvd::Test;

our @EXPORT = qw(fill_all_types contents undo_commands run_as_printed);

# The large hash does not fit into one record of the log if $fields is large.
sub fill_all_types
{
	my ($r, $p, $fields) = @_;
	$r->call(@$_) for [ SET => "${p}string", 'text' ], [ SET => "${p}ttl", 'v', EX => 3600 ],
		[ HSET => "${p}hash", a => 1, b => 2 ], [ EXPIRE => "${p}hash", 7200 ], [ RPUSH => "${p}list", 1 .. 2000 ],
		[ SADD => "${p}set", 1 .. 3 ], [ ZADD => "${p}zset", map { ($_, "m$_") } 1 .. 500 ],
		[ XADD => "${p}stream", '1-1', f => 'v' ], [ XGROUP => 'CREATE', "${p}stream", 'g', 0 ],
		[ XREADGROUP => 'GROUP', 'g', 'c', 'STREAMS', "${p}stream", '>' ];
	for (my $i = 0; $i < ($fields // 300); $i += 10_000) {
		$r->call(HSET => "${p}large", map { ("f$_", $_) } $i .. $i + ($fields ? 9_999 : 299));
	}
	return;
}

sub contents
{
	my ($r, @databases) = @_;
	my %all;
	for my $db (@databases) {
		$r->call(SELECT => $db);
		$all{"$db $_"} = [ $r->call(TYPE => $_), $r->call(PEXPIRETIME => $_), unpack '%32N*', $r->call(DUMP => $_) ]
			for @{ $r->call(KEYS => '*') };
	}
	$r->call(SELECT => 0);
	return \%all;
}

sub undo_commands { my ($node, $from) = @_; return $node->log($from) =~ /; to undo it: (.*)/g }

sub run_as_printed
{
	my ($node, $command) = @_;
	local @ENV{qw(KVD_HOST KVD_PORT PATH)} = ('127.0.0.1', $node->port, dirname(kvd_bin('kvctl')) . ":$ENV{PATH}");
	return run_command('sh', '-c', $command);
}

1;
