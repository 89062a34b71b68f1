# Usage: worker.pl PORT JOBS RESULTS. Answers one job with its body and its `path` header, using default settings.
use strict;
use warnings;
use Net::Stomp;

my ($port, $jobs, $results) = @ARGV;
my $client = Net::Stomp->new({hostname => '127.0.0.1', port => $port});
$client->connect({login => 'guest', passcode => 'guest'});
$client->subscribe({destination => $jobs, ack => 'client', 'activemq.prefetchSize' => 1});
my $job = $client->receive_frame;
my $result = {destination => $results, body => $job->body, bytes_message => 1, path => $job->headers->{path}};
$client->send_with_receipt($result) or die 'no receipt for the result';
$client->ack({frame => $job});
$client->unsubscribe({destination => $jobs, receipt => 'done'});
$client->receive_frame->command eq 'RECEIPT' or die 'no receipt for UNSUBSCRIBE';
$client->disconnect;
