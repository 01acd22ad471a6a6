-- Earlier releases dropped a server's exit after a day. Such an exit must not raise its alert again.
UPDATE troubles SET ended_at = last_at WHERE ended_at IS NULL AND part LIKE 'server_fails ended:%' AND last_at <
    {sqlite_only} strftime('%Y-%m-%dT%H:%M:%S', 'now', '-1 day')
    {postgres_only} to_char((now() AT TIME ZONE 'UTC') - INTERVAL '1 day', 'YYYY-MM-DD"T"HH24:MI:SS')
;
