<?php
// Open a help desk ticket over HTTP. Requires PHP 8, and no libraries.
// set -a; . .local/env; set +a; php examples/open_ticket.php
$id = 'T-' . uniqid();
$response = file_get_contents(getenv('ENTRANCE_URL') . '/messages/ticket.opened', false, stream_context_create(['http' => [
    'method' => 'POST',
    'ignore_errors' => true, // Read the body of an error response too, because it explains the error.
    'header' => [
        'Authorization: Basic ' . base64_encode(getenv('RABBITMQ_USER') . ':' . getenv('RABBITMQ_PASSWORD')),
        'Content-Type: application/json',
        "Idempotency-Key: $id",
    ],
    'content' => json_encode([
        'ticket_id' => $id, 'category' => 'high', 'requester_name' => 'Bo Example', 'requester_email' => 'bo@example.org',
        'subject' => 'Cannot sign in', 'description' => 'The page stays empty.',
    ]),
]]));
$answer = json_decode($response, true);
echo $answer['title'] ?? "{$answer['status']} {$answer['result']['number']}", "\n";
foreach ($answer['faults'] ?? [] as $fault) {
    echo "- {$fault['field']} {$fault['text']}\n";
}
