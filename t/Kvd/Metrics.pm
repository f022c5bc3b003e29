package Kvd::Metrics;

=head1 NAME

Kvd::Metrics - /metrics of a server, as Prometheus gets it

=head1 SYNOPSIS

  my ($page, $type) = scrape($node->port, 'application/openmetrics-text');
  my $m = metrics($node->port);                 # { 'kvd_tables{level="0"}' => 3, ... }

=cut

use strict;
use warnings;
use Exporter 'import';
use IO::Socket::INET;
use Kvd::Patience;

our @EXPORT = qw(scrape metrics page);

# A page and its Content-Type; dies if there is none.
sub page
{
	my ($port, $path, $accept) = @_;
	my $s = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $port, Timeout => scaled_timeout(20))
		or die "cannot connect: $@\n";
	print $s "GET $path HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n",
		(defined $accept ? "Accept: $accept\r\n" : ''), "\r\n";
	my ($head, $body) = split /\r\n\r\n/, do { local $/; readline $s } // '', 2;
	defined $head or die "GET $path: the connection has ended\n";
	$head =~ m{\AHTTP/1\.1 200 OK\r\n} or die "GET $path: $head\n";
	my ($type) = $head =~ /^Content-Type: (.*?)\r?$/m;
	return ($body, $type);
}

sub scrape { my ($port, $accept) = @_; return page($port, '/metrics', $accept) }

sub metrics
{
	my ($port) = @_;
	return { map { /\A([^#].*) (\S+)\z/ ? ($1 => $2) : () } split /\n/, (scrape($port))[0] };
}

1;
