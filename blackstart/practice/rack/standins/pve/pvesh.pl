#!/usr/bin/perl
# pvesh(1) of the stand-in. The API's service does the work (pvesh.py): under emulation Python
# would need seconds to start, and blackstart runs dozens of these commands.
use strict;
use warnings;
use IO::Socket::UNIX;

my $service = IO::Socket::UNIX->new(Peer => '/run/pvesh.sock');
if (!$service) {
    my $reason = $!{EACCES} ? 'Unknown error -1' : 'Connection refused';
    print STDERR "ipcc_send_rec[$_] failed: $reason\n" for 1 .. 3;
    print STDERR "Unable to load access control list: $reason\n";
    exit 255;
}
print $service join "\0", @ARGV;
$service->shutdown(1);
my ($status, $stdout, $stderr) = split /\0/, do { local $/; <$service> // '' }, 3;
print $stdout // '';
print STDERR $stderr // "the API's service has ended\n";
exit($status // 255);
