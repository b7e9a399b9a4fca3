# Runs several pvesh(1) commands, and loads the API's Perl modules only once: that takes a second
# or more, while a command in a forked process takes a fraction of it.
#
# Arguments: the timeout of each command in seconds, and how many run at once.
# Input:     a line for each command, with its arguments.
# Output:    a line for each command as it ends: index, exit status or "timeout", stdout, stderr.
# Fields are separated by tabs and percent-encoded.
use strict;
use warnings;
use IO::Select;
use POSIX ();

my ($timeout, $parallel) = @ARGV;
my @commands = map { chomp; [map { s/%([0-9A-F]{2})/chr hex $1/ger } split /\t/, $_, -1] } <STDIN>;
my ($pvesh) = grep { -f && -x } map { "$_/pvesh" } split(/:/, $ENV{PATH} // ''), '/usr/bin';
die "pvesh is not installed\n" if !$pvesh;

sub preload {
    open my $file, '<', $pvesh or return 0;
    return 0 if !grep { /^use PVE::CLI::pvesh;/ } <$file>;
    # Not PVE::CLI::pvesh itself: it reads the command line while it is loaded.
    return eval { require PVE::RPCEnvironment; require PVE::CLIHandler; require PVE::API2; 1 };
}
my $preloaded = @commands > 1 && preload();

sub become_pvesh {
    @ARGV = @_;
    if ($preloaded) {
        $0 = $pvesh;
        do $pvesh;    # exits by itself unless it fails
        print STDERR $@;
        exit 255;
    }
    exec {$pvesh} $pvesh, @ARGV or print STDERR "$pvesh: $!\n";
    POSIX::_exit(127);
}

my $pipes = IO::Select->new;
my %running;

sub start {
    my ($index) = @_;
    pipe my $out, my $out_end or die "pipe: $!\n";
    pipe my $err, my $err_end or die "pipe: $!\n";
    my $reads = $commands[$index][0] eq 'get';
    my $pid = fork // die "fork: $!\n";
    if (!$pid) {
        POSIX::setsid();
        $SIG{TERM} = $SIG{HUP} = 'DEFAULT';
        $SIG{PIPE} = $reads ? 'DEFAULT' : 'IGNORE';
        open STDIN, '<', '/dev/null';
        open STDOUT, '>&', $out_end;
        open STDERR, '>&', $err_end;
        close $_ for $out, $err, $out_end, $err_end;
        become_pvesh(@{ $commands[$index] });
    }
    $pipes->add($out, $err);
    $running{$pid} = {
        index => $index, reads => $reads, deadline => time + $timeout,
        pipes => [$out, $err], text => ['', ''],
    };
}

sub report {
    my ($pid, $status) = @_;
    my $job = delete $running{$pid};
    $pipes->remove(@{ $job->{pipes} });
    my @text = map { s/([%\t\r\n])/sprintf '%%%02X', ord $1/ger } @{ $job->{text} };
    print join("\t", $job->{index}, $status, @text), "\n";
}

# A command that changes something, such as the reboot of a guest, always runs to its end.
sub cancel { kill 'KILL', map { -$_ } grep { $running{$_}{reads} } @_ }
$SIG{TERM} = $SIG{HUP} = $SIG{PIPE} = sub { cancel(keys %running); POSIX::_exit(143) };

sub drain {
    my ($job) = @_;
    for my $stream (0, 1) {
        my ($pipe, $text) = ($job->{pipes}[$stream], \$job->{text}[$stream]);
        while ($pipes->exists($pipe) && IO::Select->new($pipe)->can_read(0)) {
            $pipes->remove($pipe) if !sysread $pipe, $$text, 65536, length $$text;
        }
    }
}

$| = 1;
my $next = 0;
while ($next < @commands || %running) {
    start($next++) while $next < @commands && keys %running < $parallel;
    $pipes->count ? $pipes->can_read(0.1) : select undef, undef, undef, 0.005;
    for my $pid (keys %running) {
        my $ended = waitpid($pid, POSIX::WNOHANG()) > 0;
        my $status = $? & 127 ? 128 + ($? & 127) : $? >> 8;
        drain($running{$pid});
        if ($ended) {
            report($pid, $status);
        } elsif (time > $running{$pid}{deadline}) {
            cancel($pid);
            report($pid, 'timeout');
        }
    }
}
