-- Every message that was received before this upgrade may still have the old sealing, or a reply queue that RabbitMQ named.
INSERT INTO earlier_messages (last_seq)
SELECT seq FROM inbox WHERE seq > (SELECT coalesce(max(last_seq), 0) FROM earlier_messages) ORDER BY seq DESC LIMIT 1;
