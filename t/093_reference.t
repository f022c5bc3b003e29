#!/usr/bin/perl
#
# 093_reference.t - doc/reference has each command, option and error of today's programs.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib $FindBin::Bin;
use Kvd::Test;

my $tree = "$FindBin::Bin/..";
my $copy = test_dir() . '/reference';
my $kvcommands = ($ENV{KVD_BUILD} || "$tree/build") . '/test/kvcommands';

# Runs the tool on a copy of the reference, in which $edit has changed the page.
sub update_after
{
	my ($page, $edit) = @_;
	system('cp', '-R', "$tree/doc/reference/.", $copy) == 0 or die "cannot copy the reference\n";
	local $_ = slurp("$copy/$page");
	$edit->() or die "$page lacks the text to change\n";
	open my $out, '>', "$copy/$page" or die "cannot write $page: $!\n";
	print {$out} $_;
	close $out or die "cannot write $page: $!\n";
	my $r = run_command("$tree/src/tools/reference", kvd_bin('kvctl'), $kvcommands, $copy);
	return "$r->{out}$r->{err}";
}

is(update_after('keys.md', sub {1}), '', 'the pages are current; if not, run make reference');
is(update_after('keys.md', sub {s/^    DEL key.*/    DEL key/m}), "keys.md\n", 'an outdated syntax is noticed');
is(slurp("$copy/keys.md"), slurp("$tree/doc/reference/keys.md"), '... and corrected, and the notes stay');
is(update_after('kvctl.md', sub {s/--if-absent//}), "kvctl.md\n", 'so is a missing option of kvctl');
is(update_after('settings.md', sub {s/`7400`/`7401`/}), "settings.md\n", 'so is the wrong default of a setting');
like(update_after('settings.md', sub {s/^### port$/### harbour/m}), qr/needs the heading "### port"/,
	'each has an entry');
like(update_after('keys.md', sub {s/^- \*\*Cost.*//m}), qr/needs the heading "## COPY"/, 'each command needs a cost');
like(update_after('keys.md', sub {s/\z/## MIGRATE\n/}), qr/has MIGRATE/, 'a page names only commands that exist');

# What the page of errors says was done, by the name of the error.
my %done;
for (grep {/^\| `/} split /\n/, slurp("$tree/doc/reference/errors.md")) {
	my @cells = split / \| /;
	$done{$_} = $cells[-2] for $cells[0] =~ /`([A-Z_]+)`/g;
}
my ($statuses) = slurp("$tree/src/interfaces/libkv/kv.h") =~ /^\tKV_OK = 0(.*?)^}/ms;
my @statuses = $statuses =~ /^\tKV_(\w+) =/mg;
cmp_ok(scalar @statuses, '>', 30, 'libkv has errors');
is(join(' ', grep { !$done{$_} } @statuses), '', '... and errors.md has each');
is_deeply([ sort grep { $done{$_} ne 'nothing' } @statuses ],
	[ sort +(slurp("$tree/doc/dev/protocol.md") =~ /^\| \d+ \| (\w+) \|.*\| in doubt \|$/mg) ],
	'... with the outcome that the protocol promises');

my $sources = join '', map { slurp($_) } glob "$tree/src/backend/resp/{,*/}*.c";
my %code = map { $_ => 1 } $sources =~ /(?:resp_error\(\s*k,|\{ ST_\w+,)\s*"([A-Z]+)[ "]/g;
cmp_ok(scalar keys %code, '>', 15, 'the Redis protocol has errors');
is(join(' ', grep { !$done{$_} } sort keys %code), '', '... and errors.md has each');

done_testing();
