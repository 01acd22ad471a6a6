<?php
// Request a patient's prescription history over HTTP, and decrypt the response. Requires PHP 8 with the openssl extension.
// set -a; . .local/env; set +a; php examples/history.php Alder Robin 1980-02-14
function decode(string $text): string { return base64_decode(strtr($text, '-_', '+/')); }
function encode(string $bytes): string { return rtrim(strtr(base64_encode($bytes), '+/', '-_'), '='); }

/** Decrypt a compact JSON Web Encryption value (ECDH-ES, A256GCM) with the request's private key. */
function open(string $sealed, OpenSSLAsymmetricKey $mine): array {
    [$header, , $iv, $text, $tag] = explode('.', $sealed);
    $theirs = json_decode(decode($header), true)['epk'];
    // Convert the workers' public key to DER for OpenSSL: a fixed prefix for P-256, followed by the x and y coordinates.
    $der = hex2bin('3059301306072a8648ce3d020106082a8648ce3d03010703420004') . decode($theirs['x']) . decode($theirs['y']);
    $public = "-----BEGIN PUBLIC KEY-----\n" . chunk_split(base64_encode($der), 64) . "-----END PUBLIC KEY-----\n";
    $shared = str_pad(openssl_pkey_derive($public, $mine), 32, "\0", STR_PAD_LEFT);
    // Derive the AES key as in RFC 7518, section 4.6.2. The hash covers the round number (1), the shared secret, the algorithm's
    // name, the empty PartyUInfo and PartyVInfo fields, and the key length in bits.
    $parts = pack('N', 1) . $shared . pack('N', 7) . 'A256GCM' . pack('NNN', 0, 0, 256);
    $key = hash('sha256', $parts, true);
    $plain = openssl_decrypt(decode($text), 'aes-256-gcm', $key, OPENSSL_RAW_DATA, decode($iv), decode($tag), $header);
    return json_decode($plain, true, flags: JSON_THROW_ON_ERROR);
}

[, $last, $first, $born] = $argv;
// Use a new key pair for each request.
$mine = openssl_pkey_new(['private_key_type' => OPENSSL_KEYTYPE_EC, 'curve_name' => 'prime256v1']);
$point = openssl_pkey_get_details($mine)['ec'];
$id = 'php-' . uniqid();
$response = file_get_contents(getenv('ENTRANCE_URL') . '/messages/history.requested', false, stream_context_create(['http' => [
    'method' => 'POST',
    'ignore_errors' => true, // Read the body of an error response too, because it explains the error.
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
if ($opened['request_id'] !== $id) exit("The response belongs to a different request.\n");
echo $opened['outcome'], "\n";
foreach ($opened['persons'] ?? [] as $person) { // To choose one of these candidates, send history.person_chosen.
    echo "{$person['no']}  {$person['first_name']} {$person['last_name']}, {$person['date_of_birth']}, {$person['town']}\n";
}
foreach ($opened['report']['cautions'] ?? [] as $caution) { // Always show warnings about incomplete data.
    echo "Caution: {$caution['text']}\n";
}
foreach ($opened['report']['fills'] ?? [] as $fill) {
    $days = $fill['days_supply'] ?: 'an unknown number of'; // 0 means unknown.
    echo "{$fill['filled_on']}  {$fill['ndc']}  {$fill['quantity']} for $days days\n";
}
