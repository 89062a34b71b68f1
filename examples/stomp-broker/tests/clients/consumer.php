<?php
// Usage: consumer.php PORT QUEUE COUNT. Prints and acknowledges that many messages, using default settings.
[, $port, $queue, $count] = $argv;
$client = new Stomp("tcp://127.0.0.1:$port");
$client->subscribe($queue);
for ($received = 1; $received <= $count && ($message = $client->readFrame()); $received++) {
    echo (int) $message->body, "\n";
    $client->ack($message, $received == $count ? ["receipt" => "done"] : []);
}
