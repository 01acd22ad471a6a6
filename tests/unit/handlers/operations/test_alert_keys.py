"""The identity of a failure keeps the spelling that every release has stored."""

import pytest

from handlers.operations.alert_keys import AlertKey, build_server_exit_key, parse_alert_key

STORED = {
    "disk_full mail on app1:7": AlertKey("disk_full", "mail", "app1:7"),
    "disk_full mail (broker user sftp)": AlertKey("disk_full", "mail (broker user sftp)"),
    "queue_stalled pmp.review on app1:7": AlertKey("queue_stalled", "pmp.review", "app1:7"),
    "intake broker on app1:7": AlertKey("intake_blocked", "broker", "app1:7"),
    "intake unchecked on app1:7": AlertKey("queues_unchecked", "unchecked", "app1:7"),
    "replicas_missing app1:7": AlertKey("replicas_missing", "", "app1:7"),
    "replicas_missing journal on app1:7": AlertKey("replicas_missing", "journal", "app1:7"),
    "journal_unconfirmed on app1:7": AlertKey("journal_unconfirmed", "", "app1:7"),
    "clock_wrong app1:7": AlertKey("clock_wrong", "", "app1:7"),
    "clock_wrong app1:7, by the database's clock": AlertKey("clock_wrong", "by the database's clock", "app1:7"),
    "key_unusable on app1": AlertKey("key_unusable", "", "app1"),
    "server_fails ended: console [::1]:8470 on app1": AlertKey("server_fails", "ended: console [::1]:8470", "app1"),
    "uploads_wait sftp1 (broker user sftp)": AlertKey("uploads_wait", "sftp1 (broker user sftp)"),
    "bulk process on app1:7": AlertKey("part_fails", "bulk process", "app1:7"),
    "service check of the console on app1:7": AlertKey("part_fails", "service check of the console", "app1:7"),
    "sweep retention": AlertKey("part_fails", "sweep retention"),
}


@pytest.mark.parametrize(("text", "key"), STORED.items(), ids=list(STORED))
def test_a_key_is_read_from_its_text_and_written_back(text, key):
    assert parse_alert_key(text) == key
    assert key.text == text


def test_only_the_exit_of_a_server_is_read_as_one():
    text = build_server_exit_key("sftp1 (broker user sftp)").text

    assert text == "server_fails ended: sftp1 (broker user sftp)"
    assert parse_alert_key(text).is_server_exit
    assert parse_alert_key(text).exited_server == "sftp1 (broker user sftp)"
    assert not parse_alert_key("server_fails sftp1 (broker user sftp)").is_server_exit
