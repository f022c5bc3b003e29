#!/usr/bin/perl
#
# site.t - `make html` builds the manual as a site, and no table of it is wider than its column.
#
# Why so: the theme scrolls a wide table sideways, so its last column is out of sight and nothing looks broken. Only a
# browser knows where long words can break.
#
use strict;
use warnings;
use Test::More;
use File::Find;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Browser;
use Kvd::Test;

plan skip_all => Kvd::Browser->missing if Kvd::Browser->missing;
plan skip_all => 'MkDocs is not installed' if !grep { -x "$_/mkdocs" } split /:/, $ENV{PATH};

my $site = test_dir() . '/html';
delete @ENV{qw(MAKEFLAGS MFLAGS MAKELEVEL SANITIZE)};
my $make = run_command(qw(make -s -C), "$FindBin::Bin/../..", 'html', 'BUILD=' . test_dir());
is($make->{code}, 0, 'make html') or diag $make->{err};

my @pages;
find({ no_chdir => 1, wanted => sub { push @pages, $_ if /\.html\z/ && slurp($_) =~ /<table>/ } }, $site);
cmp_ok(scalar @pages, '>', 30, 'many pages have tables');

my $browser = Kvd::Browser->new;
$browser->call('Emulation.setDeviceMetricsOverride',
	{ width => 1280, height => 800, deviceScaleFactor => 1, mobile => JSON::PP::false });
for my $page (sort @pages) {
	$browser->visit("file://$page");
	my $wide = $browser->run(<<'END');
[...document.querySelectorAll('article table')]
	.map(table => [table.rows[0].innerText, table.scrollWidth, table.closest('article').clientWidth])
	.filter(([, width, column]) => width > column + 1)
	.map(([head, width, column]) => `${head.replace(/\s+/g, ' ')}: ${width} of ${column} pixels`)
END
	is(join('; ', @$wide), '', substr($page, length "$site/"));
}
$browser->quit;
done_testing;
