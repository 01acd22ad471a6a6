<?php
// Ask for a patient's prescription history over HTTP, and open the encrypted answer. This needs PHP 8 with openssl.
// set -a; . .local/env; set +a; php examples/history.php Alder Robin 1980-02-14
function decode(string $text): string { return base64_decode(strtr($text, '-_', '+/')); }
function encode(string $bytes): string { return rtrim(strtr(base64_encode($bytes), '+/', '-_'), '='); }

/** Open a JWE in compact form (ECDH-ES, A256GCM) with the private key of the question. */
function open(string $sealed, OpenSSLAsymmetricKey $mine): array {
    [$header, , $iv, $text, $tag] = explode('.', $sealed);
    $theirs = json_decode(decode($header), true)['epk'];
    // Their public key in the form that openssl reads: a fixed beginning for P-256, then the point.
    $der = hex2bin('3059301306072a8648ce3d020106082a8648ce3d03010703420004') . decode($theirs['x']) . decode($theirs['y']);
    $public = "-----BEGIN PUBLIC KEY-----\n" . chunk_split(base64_encode($der), 64) . "-----END PUBLIC KEY-----\n";
    $shared = str_pad(openssl_pkey_derive($public, $mine), 32, "\0", STR_PAD_LEFT);
    // RFC 7518, section 4.6.2: round 1, the shared secret, the algorithm, two empty parties, the length of the key in bits.
    $parts = pack('N', 1) . $shared . pack('N', 7) . 'A256GCM' . pack('NNN', 0, 0, 256);
    $key = hash('sha256', $parts, true);
    $plain = openssl_decrypt(decode($text), 'aes-256-gcm', $key, OPENSSL_RAW_DATA, decode($iv), decode($tag), $header);
    return json_decode($plain, true, flags: JSON_THROW_ON_ERROR);
}

[, $last, $first, $born] = $argv;
$mine = openssl_pkey_new(['private_key_type' => OPENSSL_KEYTYPE_EC, 'curve_name' => 'prime256v1']); // new for each question
$point = openssl_pkey_get_details($mine)['ec'];
$id = 'php-' . uniqid();
$response = file_get_contents(getenv('ENTRANCE_URL') . '/messages/history.requested', false, stream_context_create(['http' => [
    'method' => 'POST',
    'ignore_errors' => true, // the body of an error says what is wrong
    'header' => [
        'Authorization: Basic ' . base64_encode(getenv('RABBITMQ_USER') . ':' . getenv('RABBITMQ_PASSWORD')),
        'Content-Type: application/json',
        "Idempotency-Key: $id",
    ],
    'content' => json_encode([
        'request_id' => $id, 'requester' => getenv('TEST_ACCOUNT'), 'is_current_patient' => true,
        'patient' => ['last_name' => $last, 'first_name' => $first, 'date_of_birth' => $born],
        'period' => ['from_on' => date('Y-m-d', strtotime('-2 years')),
            'to_on' => date_create('now America/New_York')->format('Y-m-d')], // today in the program's time zone
        'answer_key' => ['kty' => 'EC', 'crv' => 'P-256', 'x' => encode(str_pad($point['x'], 32, "\0", STR_PAD_LEFT)),
                         'y' => encode(str_pad($point['y'], 32, "\0", STR_PAD_LEFT))],
    ]),
]]));
$answer = json_decode($response, true);
if (!isset($answer['result']['sealed'])) exit(($answer['title'] ?? $response) . "\n");
$opened = open($answer['result']['sealed'], $mine);
if ($opened['request_id'] !== $id) exit("This is the answer to another question.\n");
echo $opened['outcome'], "\n";
foreach ($opened['persons'] ?? [] as $person) { // choose one with history.person_chosen
    echo "{$person['no']}  {$person['first_name']} {$person['last_name']}, {$person['date_of_birth']}, {$person['town']}\n";
}
foreach ($opened['report']['cautions'] ?? [] as $caution) { // always show what the report does not know
    echo "Caution: {$caution['text']}\n";
}
foreach ($opened['report']['fills'] ?? [] as $fill) {
    echo "{$fill['filled_on']}  {$fill['ndc']}  {$fill['quantity']} for {$fill['days_supply']} days\n";
}
