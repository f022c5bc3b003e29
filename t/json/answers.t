#!/usr/bin/perl
#
# answers.t - the JSON commands answer as RedisJSON 8.8 did, and leave the same documents.
#
# Why so: no Redis with that module is packaged, so its answers are recorded in t/data/json_answers.txt. They are
# compared with their types. JSON::PP takes 2.0 for 2, so each number is read as an object that keeps its text.
#
use strict;
use warnings;
use Test::More;
use JSON::PP;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;

my $json = JSON::PP->new->canonical->allow_nonref;

sub decode
{
	my ($text) = @_;
	return $json->decode($text =~ s/("(?:[^"\\]|\\.)*")|(-?\d[\d.e]*)/$1 \/\/ qq({"number":"$2"})/ger);
}

# An answer in the form that decode() gives for a recorded one. Of an error, only the expected beginning is kept.
sub as_recorded
{
	my ($bytes, $expected) = @_;
	my ($type, $value) = (substr($bytes, 0, 1), value_of($bytes));
	return [ map { as_recorded($_) } elements($bytes) ] if ref $value;
	return { error => substr $value, 0, ref $expected eq 'HASH' ? length $expected->{error} : 200 } if $type eq '-';
	return $type eq ':' ? { number => $value } : $type eq ',' ? { double => { number => $value } } : $value;
}

my ($document, @lines) = grep { !/\A#/ } split /\n/, slurp("$FindBin::Bin/../data/json_answers.txt");
my $before = decode($document);

sub document_after
{
	my (@change) = @_;
	return $before if !@change;
	return $change[0] if ref $change[0] ne 'HASH' || $change[0]{number};
	my %after = (%$before, %{ $change[0]{set} || {} });
	delete @after{ @{ $change[0]{unset} || [] } };
	return \%after;
}

my $node = Kvd::Test->new('main')->init->start;
my %client = map { ($_ => Kvd::Redis->new($node->port)) } 2, 3;
$client{3}->call(qw(HELLO 3));

my %wrong;
for my $line (@lines) {
	my ($version, $words, $expected, @change) = @{ decode($line) };
	my (undef, $answer, $text) =
		$client{ $version->{number} }->ask([ qw(JSON.SET k $), $document ], $words, [qw(JSON.GET k)]);
	my $got = $json->encode([ as_recorded($answer, $expected), decode(value_of($text) // 'null') ]);
	$wrong{ $words->[0] } //= '';
	$wrong{ $words->[0] } .= "$line\n  but " . shown($answer . $text) . "\n"
		if $got ne $json->encode([ $expected, document_after(@change) ]);
}
cmp_ok(scalar @lines, '>', 600, 'there are answers');
is($wrong{$_}, '', "$_ answers as recorded") for sort keys %wrong;
is($node->stop, 0, 'stops');
done_testing;
