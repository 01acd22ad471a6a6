"""What `test_query_plans.py` accepts, and why. An exception that no plan needs fails that test."""

NARROW = {
    "one user": "account_id author_id contact contact_email delegate_id destination email_key address_key holder_id new_email "
    "on_behalf_of prescriber registration_id requester_email requester_id supervisor_id dea_number institution_dea_number "
    "npi number_key match_key prescriber_numbers.dea",
    "one patient": "also_key from_patient_id other_id patient_id patient_key clue",
    "one pharmacy, gateway or agency": "agency_key dispenser dispenser_submitters.sender open_errors.sender submissions.sender",
    "one message, file, case or other record": "case_no file_name message_id no object record request_id seq ticket_no "
    "superseded_by_seq transaction_control waits_for",
    "people who may be the patient who is searched for": "born_on date_of_birth last_sound sounds",
}
"""Columns that select the rows of one owner. An index that is searched by one of them reads nobody else's rows."""

SMALL_TABLES = {
    "a fixed number of rows, or one for each process, part or release": "alarms audit_heads drug_changes earlier_messages "
    "interval_runs journal_coverage journal_head migrations oldest_release paused processes projection_late troubles",
    "a few rows a day, month or year": "agency_lists inbox_tally record_months recovery_findings sweep_runs terms",
    "one row for each sender or queue": "backlog_turns queue_marks",
    "at most 50,000 rows a queue, and mostly none": "backlog",
    "catalogs, which do not grow with use": "covered_drugs drugs other_products publishers unmonitored_products",
    "emptied within seconds or days": "flow journal_changes journal_notes sign_ins sweeps_begun",
}

OPEN_WORK = {
    "rows leave the index when they are sent, decided or closed": "conduct_cases_unclosed dead_letters_causes "
    "history_requests_waiting outbox_due outbox_due_by_name outbox_leased outbox_wanting registrations_waiting "
    "ticket_targets_running ticket_targets_speaking tickets_open open_errors_unregistered open_errors_unreported",
}
"""Partial indexes that may be read whole."""

BOUNDED = {
    "only staff roles are asked for": "addresses.of_role:accounts",
    "the ids that begin with one patient's key": "releases.of_keys:history_releases sharing.merged:patient_aliases "
    "searches.offers_of:history_offers searches.releases_of:history_releases "
    "sharing.standing:clinical_alerts sharing.standing:patient_aliases sharing.standing:treatments",
    "what the projection has not reached, up to a limit": "fills.unread:dispensations unread.beyond:dispensations "
    "unread.born_on:dispensations unread.persons:dispensations fills.unread_messages:inbox",
    "the states of open registrations": "lists_registrations.waiting:registrations",
    "stops at the first row, or reads none": "inbox.claim:deferred patients.decide:patient_aliases unread.beyond:inbox "
    "unread.beyond:origins unread.born_on:inbox unread.born_on:origins unread.persons:inbox unread.persons:origins",
    "the parts of the messages of one turn": "backlog.bodies:backlog_bodies",
    "the few messages that reused an id": "overview.messages:dead_letters",
    "the console reads what waits or is open now": "deferred.causes:deferred overview.deferred:deferred "
    "overview.messages_about:deferred submissions.count_uncorrected:open_errors dispensers.reporting:dispensers",
    "the bounces of one day, and the addresses that are stopped now": "bounces.recipients:bounce_history "
    "bounces.of_site:bounce_history bounces.acquit:bounced_addresses bounces.stopped:bounced_addresses "
    "bounces.stopped_with_accounts:bounced_addresses",
    "the cases that were closed since the last daily email": "conduct.closed_between:conduct_cases",
    "one page in the order of the index, which begins at the name of the last row": "lists_dispensers.all:dispensers",
    "the cards that are valid today, for an administrator's page": "cards.unlisted:cards cards.end_unlisted:cards",
    "who is late now, and the errors that are open now": "lists_dispensers.late:dispensers "
    "lists_dispensers.errors:open_errors lists_dispensers.errors_of_all:open_errors",
    "no index finds the middle of a name": "lists_accounts.found:accounts lists_registrations.found:registrations "
    "lists_dispensers.found:dispensers",
}
"""Reads behind requests, as `statement:table`, whose plan does not show their bound."""

JOBS = {
    "export, proof, recovery, key rotation and checks of the whole store": "every.* count.* exports.* key_uses.* audit.chains "
    "audit.changes dead_letters.counts deferred.count factors.per_key factors.with_key inbox.counts outbox.hold_mails "
    "overview.offending overview.unlike_trail treatments.counts",
    "an operator's command that filters a listing": "alerts.listed audit.of_actor dead_letters.listed drugs.dispensed "
    "outbox.listed submissions.listed",
    "a quarter's figures": "measures.accounts measures.records measures.unread",
    "an operator's repair": "clocks.forget_sections",
    "an operator's import": "invitations.count_in_line snapshots.imported snapshots.older",
    "the relay": "clocks.waiting_ahead deferred.lease deferred.overdue deferred.postpone",
    "the projection": "clues.records proposals.shared_prescriptions rekeying.records stream.changed stream.late stream.reviews "
    "stream.without_effect treatments.drop_month treatments.drop_page treatments.drop_unfounded treatments.next_untreated "
    "unread.forget_read unread.inner_rows",
    "sweeps": "accounts.passwords_expiring alerts.noticed credentials.lapsed_unnoticed credentials.lapsing_on "
    "credentials.unregistered dead_letters.unauthorised delegates.rosters_unconfirmed dispensers.behind invitations.count_on "
    "figures.recipients invitations.forget_waiting invitations.in_line invitations.line_up invitations.waiting standing.over "
    "registrations.waiting_on_applicants retention.* reviews.prescribers submissions.uncorrected treatments.due",
    "the administrators' digest": "agencies.dropped alerts.posted bounces.marked_count credentials.suspended_since "
    "history.between history.looks history.page_between numbers.repeated proposals.counts proposals.mixes reviews.refusals "
    "standing.eligibility_to_look_at standing.reported_changes submissions.told_nobody treatments.missed_counts "
    "follow_ups.done",
}
"""Statements that no user's request runs."""
