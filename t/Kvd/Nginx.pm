package Kvd::Nginx;

=head1 NAME

Kvd::Nginx - a real nginx in front of a node, for tests

=head1 SYNOPSIS

  skip 'no nginx here', 1 if !Kvd::Nginx->program;
  my $nginx = Kvd::Nginx->start('location / { proxy_pass http://127.0.0.1:' . $node->port . '; }');
  my $r = Kvd::Http->new($nginx->port)->ask(GET => '/v1/kv/a');

=head1 DESCRIPTION

C<start> takes the contents of a C<server> block, without C<listen>. nginx runs as one process on 127.0.0.1, keeps its
files in the suite's directory, and ends with its object. C<errors> is its error log.

=cut

use strict;
use warnings;
use IO::Socket::INET;
use Kvd::Test;

sub program { return (grep {-x} map {"$_/nginx"} split(/:/, $ENV{PATH}), '/usr/sbin')[0] }

sub start
{
	my ($class, $server) = @_;
	my $port = keep_port();
	my $dir = test_dir() . "/nginx-$port";
	mkdir $dir or die "cannot make $dir: $!\n";
	my $paths = join '', map {"${_}_temp_path $dir/$_;\n"} qw(client_body proxy fastcgi uwsgi scgi);
	spew("$dir/nginx.conf", <<"END");
daemon off;
master_process off;
pid $dir/pid;
error_log stderr warn;
events {}
http {
access_log off;
$paths
server {
listen 127.0.0.1:$port;
$server
}
}
END
	my $pid = start_command({ out => "$dir/out", err => "$dir/errors" }, program(), '-p', $dir, '-c', 'nginx.conf');
	my $self = bless { pid => $pid, port => $port, dir => $dir, owner => $$ }, $class;
	poll_until(sub { IO::Socket::INET->new("127.0.0.1:$port") }, 30, sub { 'nginx to listen: ' . $self->errors });
	return $self;
}

sub port { return $_[0]{port} }
sub errors { return slurp("$_[0]{dir}/errors") }

sub DESTROY
{
	my ($self) = @_;
	return if $$ != $self->{owner};
	local $?;
	kill 'KILL', $self->{pid};
	waitpid $self->{pid}, 0;
	return;
}

1;
