package Kvd::Browser;

=head1 NAME

Kvd::Browser - a Chromium without a window, for tests of the console

=head1 SYNOPSIS

  my $why = Kvd::Browser->missing;                # why there is none; undef: there is
  my $page = Kvd::Browser->new(dark => 1)->visit('http://localhost:7400/');
  $page->wait_for('document.title === "x"', 'the title');
  $page->press('Tab', 'Enter');
  $page->type('text');
  my $value = $page->run('[...document.links].length');
  $page->click('#more');
  $page->tap('#more');                            # with the mouse, when it can be seen; tap(..., 2) is a double click
  $page->fill('#prefix', 'text');                 # taps a field, and types key by key in place of its text
  $page->shows('h1', qr/Keys/, 'name');           # a test that waits for the text
  $page->questions;                               # of confirm(), which are answered with yes
  $page->prompts;                                 # how often the browser itself would have asked for a password
  $page->text('h1');                              # and texts(): of all such elements that can be seen
  $page->log_in('user', 'password');              # for the requests from now on, as a proxy would
  $page->requests;                                # addresses that were asked for, the newest last
  $page->refused;                                 # those that were answered with 403
  $page->complaints;                              # errors that the page has met
  $page->quit;

=head1 DESCRIPTION

It speaks the DevTools protocol over a pair of pipes: JSON, each message ended by a zero byte. C<KVD_BROWSER> names
another program than the first of C<chromium>, C<chromium-browser>, C<google-chrome> on the path. It reaches nothing
but this machine, for which it also has the name C<plain>: to a browser, that one is not as safe as C<localhost>.

=cut

use strict;
use warnings;
use IO::Handle;
use IO::Select;
use JSON::PP ();
use Kvd::Test;
use MIME::Base64 qw(encode_base64);
use POSIX ();
use Test::More ();

use constant PATIENCE_S => 60;

my $json = JSON::PP->new->utf8->allow_nonref;
my $number = 0;

sub program
{
	return $ENV{KVD_BROWSER} if $ENV{KVD_BROWSER};
	for my $name (qw(chromium chromium-browser google-chrome)) {
		for my $dir (split /:/, $ENV{PATH}) {
			return "$dir/$name" if -x "$dir/$name";
		}
	}
	return undef;
}

sub missing { return defined program() ? undef : 'there is no Chromium here; KVD_BROWSER can name one' }

sub new
{
	my ($class, %o) = @_;
	my $base = test_dir() . '/browser.' . ++$number;
	POSIX::mkfifo("$base.$_", 0600) or die "cannot make a pipe: $!\n" for qw(in out);
	my @options = (
		qw(--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking
			--disable-component-update --disable-sync --disable-extensions --disable-dev-shm-usage
			--no-proxy-server --remote-debugging-pipe),
		'--host-resolver-rules=MAP plain 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1',
		"--user-data-dir=$base.profile",
		$> == 0 ? '--no-sandbox' : ());
	my $pid = start_command({ err => "$base.log" }, 'sh', '-c', 'base=$1; shift; exec "$@" 3<"$base.in" 4>"$base.out"',
		'sh', $base, program(), @options, 'about:blank');
	my $self = bless { pid => $pid, next => 0, text => '', requests => [], complaints => [],
		refused => [], questions => [], prompts => 0 }, $class;
	local $SIG{ALRM} = sub { die "the browser does not start:\n" . slurp("$base.log") };
	alarm scaled_timeout(PATIENCE_S);
	open $self->{to}, '>', "$base.in" or die "cannot open $base.in: $!\n";
	open $self->{from}, '<', "$base.out" or die "cannot open $base.out: $!\n";
	alarm 0;
	$self->{to}->autoflush(1);
	my $target = $self->call('Target.createTarget', { url => 'about:blank' })->{targetId};
	my $attached = $self->call('Target.attachToTarget', { targetId => $target, flatten => JSON::PP::true });
	$self->{session} = $attached->{sessionId};
	$self->call("$_.enable") for qw(Page Network Runtime Log);
	$self->call('Emulation.setDeviceMetricsOverride', {
		width => $o{width} || 1200, height => $o{height} || 900, deviceScaleFactor => 1,
		mobile => $o{width} && $o{width} < 600 ? JSON::PP::true : JSON::PP::false });
	$self->dark($o{dark});
	$self->call('Emulation.setTimezoneOverride', { timezoneId => $o{zone} }) if $o{zone};
	return $self;
}

sub dark
{
	my ($self, $on) = @_;
	$self->call('Emulation.setEmulatedMedia',
		{ features => [ { name => 'prefers-color-scheme', value => $on ? 'dark' : 'light' } ] });
	return $self;
}

# The next message; dies when none comes.
sub message
{
	my ($self) = @_;
	my $until = time + scaled_timeout(PATIENCE_S);
	my $end;
	while (($end = index $self->{text}, "\0") < 0) {
		my $left = $until - time;
		die "the browser is silent\n" if $left <= 0;
		next if !IO::Select->new($self->{from})->can_read($left);
		sysread $self->{from}, $self->{text}, 65536, length $self->{text} or die "the browser has ended\n";
	}
	my $m = substr $self->{text}, 0, $end + 1, '';
	chop $m;
	return $json->decode($m);
}

sub note
{
	my ($self, $m) = @_;
	my ($method, $p) = @$m{qw(method params)};
	push @{ $self->{requests} }, $p->{request}{url} if $method eq 'Network.requestWillBeSent';
	push @{ $self->{complaints} }, $p->{exceptionDetails}{exception}{description} || $p->{exceptionDetails}{text}
		if $method eq 'Runtime.exceptionThrown';
	push @{ $self->{complaints} }, "$p->{entry}{source}: $p->{entry}{text}"
		if $method eq 'Log.entryAdded' && $p->{entry}{level} eq 'error' && $p->{entry}{source} ne 'network';
	push @{ $self->{refused} }, $p->{response}{url}
		if $method eq 'Network.responseReceived' && $p->{response}{status} == 403;
	$self->{prompts} += grep { /\Awww-authenticate\z/i && $p->{headers}{$_} =~ /Basic/ } keys %{ $p->{headers} }
		if $method eq 'Network.responseReceivedExtraInfo';
	if ($method eq 'Page.javascriptDialogOpening') {
		push @{ $self->{questions} }, $p->{message};
		$self->post('Page.handleJavaScriptDialog', { accept => JSON::PP::true });
	}
	$self->{loaded} = 1 if $method eq 'Page.loadEventFired';
	return;
}

# Sends a command, and returns its number.
sub post
{
	my ($self, $method, $params) = @_;
	my $id = ++$self->{next};
	my %m = (id => $id, method => $method, params => $params || {});
	$m{sessionId} = $self->{session} if $self->{session};
	print { $self->{to} } $json->encode(\%m), "\0" or die "the browser has ended\n";
	return $id;
}

sub call
{
	my ($self, $method, $params) = @_;
	my $id = $self->post($method, $params);
	while (1) {
		my $m = $self->message;
		if (!$m->{id}) {
			$self->note($m);
		} elsif ($m->{id} == $id) {
			die "$method: $m->{error}{message}\n" if $m->{error};
			return $m->{result};
		}
	}
}

sub visit
{
	my ($self, $url) = @_;
	# A page that reloads itself, as the console does when it loses its login, cancels the way to another one.
	TRY: for (1 .. 3) {
		$self->{loaded} = 0;
		my ($id, $until) = ($self->post('Page.navigate', { url => $url }), time + scaled_timeout(PATIENCE_S));
		while (($id || !$self->{loaded}) && time < $until) {
			my $m = $self->message;
			$self->note($m) if !$m->{id};
			next if !$m->{id} || $m->{id} != $id;
			die "Page.navigate: $m->{error}{message}\n" if $m->{error};
			$id = 0;
			next if $m->{result}{loaderId};
			# Only the fragment differed from the present address, so the browser has loaded nothing.
			$self->visit('about:blank') if $url ne 'about:blank';
			next TRY;
		}
		return $self if !$id && $self->{loaded};
	}
	die "the browser does not go to $url\n";
}

# The value of an expression, or what its promise brings.
sub run
{
	my ($self, $expression) = @_;
	my $r = $self->call('Runtime.evaluate',
		{ expression => $expression, returnByValue => JSON::PP::true, awaitPromise => JSON::PP::true });
	die "$expression: $r->{exceptionDetails}{exception}{description}\n" if $r->{exceptionDetails};
	return $r->{result}{value};
}

sub wait_for
{
	my ($self, $expression, $what) = @_;
	# It may be about to go to another page.
	return poll_until(sub { eval { $self->run($expression) } }, PATIENCE_S,
		sub { "$what; the page says: " . (eval { $self->run('document.body.innerText') } // $@) });
}

my %KEY = (Tab => 9, Enter => 13, Escape => 27, Backspace => 8, ArrowLeft => 37, ArrowRight => 39);

sub press
{
	my ($self, @keys) = @_;
	for my $key (@keys) {
		my %p = (key => $key, code => $key, windowsVirtualKeyCode => $KEY{$key});
		$p{text} = "\r" if $key eq 'Enter';
		$self->call('Input.dispatchKeyEvent', { type => 'keyDown', %p });
		$self->call('Input.dispatchKeyEvent', { type => 'keyUp', %p });
	}
	return $self;
}

sub type
{
	my ($self, $text) = @_;
	$self->call('Input.insertText', { text => $text });
	return $self;
}

sub click
{
	my ($self, $selector) = @_;
	$self->run('document.querySelector(' . $json->encode($selector) . ').click()');
	return $self;
}

# Where to click. The page may move before the mouse is there, so a click that misses is swallowed, and repeated.
my $AIM = <<'END';
(e) => {
	if (!('aim' in window))
		for (const type of ['mousedown', 'click'])
			addEventListener(type, (event) => {
				if (window.aim && !window.aim.contains(event.target)) {
					event.preventDefault();
					event.stopPropagation();
				} else if (type === 'click') {
					window.aim = null;
				}
			}, true);
	window.aim = e;
	e.scrollIntoView({ block: 'nearest' });
	const r = e.getClientRects()[0], x = r.x + r.width / 2, y = r.y + r.height / 2;
	return !e.disabled && e.contains(document.elementFromPoint(x, y)) && { x, y };
}
END

sub tap
{
	my ($self, $selector, $clicks) = @_;
	my $quoted = $json->encode($selector);
	poll_until(sub {
		my $at = $self->wait_for("($AIM)(document.querySelector($quoted))", "$selector to be there");
		$self->call('Input.dispatchMouseEvent', { type => 'mouseMoved', %$at });
		for my $count (1 .. $clicks // 1) {
			$self->call('Input.dispatchMouseEvent', { type => $_, %$at, button => 'left', clickCount => $count })
				for qw(mousePressed mouseReleased);
		}
		return !eval { $self->run('Boolean(window.aim)') };
	}, PATIENCE_S, "a click on $selector");
	return $self;
}

sub fill
{
	my ($self, $selector, $text) = @_;
	$self->tap($selector)->run('document.activeElement.select()');
	$self->press('Backspace');
	for my $key (split //, $text) {
		$self->call('Input.dispatchKeyEvent', { type => 'keyDown', key => $key, text => $key });
		$self->call('Input.dispatchKeyEvent', { type => 'keyUp', key => $key });
	}
	return $self;
}

sub shows
{
	my ($self, $selector, $wanted, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $text;
	eval { poll_until(sub { ($text = eval { $self->text($selector) =~ s/\s+/ /gr } // '') =~ $wanted }, PATIENCE_S) };
	return Test::More::like($text, $wanted, $name);
}

sub texts
{
	my ($self, $selector) = @_;
	return @{ $self->run('[...document.querySelectorAll(' . $json->encode($selector) . ')]'
		. '.filter((e) => e.checkVisibility()).map((e) => e.innerText ?? e.textContent)') };
}

sub text { my ($self, $selector) = @_; return join '|', $self->texts($selector) }

sub log_in
{
	my ($self, $user, $password) = @_;
	$self->call('Network.setExtraHTTPHeaders',
		{ headers => { Authorization => 'Basic ' . encode_base64("$user:$password", '') } });
	return $self;
}

sub requests { return @{ $_[0]{requests} } }
sub questions { return @{ $_[0]{questions} } }
sub prompts { return $_[0]{prompts} }
sub refused { return @{ $_[0]{refused} } }
sub complaints { return @{ $_[0]{complaints} } }

sub quit
{
	my ($self) = @_;
	return if !$self->{pid};
	eval { delete $self->{session}; $self->call('Browser.close'); 1 } or kill 'KILL', $self->{pid};
	poll_until(sub { waitpid($self->{pid}, POSIX::WNOHANG) != 0 }, PATIENCE_S, 'the browser to end');
	$self->{pid} = undef;
	return;
}

sub DESTROY
{
	my ($self) = @_;
	local ($@, $?);
	kill 'KILL', $self->{pid} if $self->{pid};
	return;
}

1;
