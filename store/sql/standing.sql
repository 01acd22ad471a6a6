-- name: begin
-- An account has one open suspension for each cause. A second one for the same cause only changes the end.
INSERT INTO suspensions (account_id, cause, until_on, since_at) VALUES (:account_id, :cause, :until_on, :since_at)
ON CONFLICT (account_id, cause) WHERE ended_at IS NULL DO UPDATE SET until_on = excluded.until_on

-- name: end
UPDATE suspensions SET ended_at = :ended_at WHERE account_id = :account_id AND cause = :cause AND ended_at IS NULL

-- name: causes
-- Why the account is suspended now.
SELECT cause FROM suspensions WHERE account_id = :account_id AND ended_at IS NULL ORDER BY cause

-- name: over
-- Temporary suspensions that are over, page by page.
SELECT no, until_on, account_id, cause FROM suspensions
WHERE ended_at IS NULL AND until_on IS NOT NULL AND until_on <= :today
    AND until_on >= :after_on AND (until_on > :after_on OR no > :after_no)
ORDER BY until_on, no LIMIT :limit

-- name: over_for
-- The temporary suspensions of an account that are over.
SELECT cause FROM suspensions WHERE account_id = :account_id AND ended_at IS NULL AND coalesce(until_on, '9999') <= :today ORDER BY cause

-- name: record
INSERT INTO account_history (account_id, what, ground, actor, reason, changed_at)
VALUES (:account_id, :what, :ground, :actor, :reason, :changed_at)

-- name: withdrawals_after
SELECT what FROM account_history
WHERE account_id = :account_id AND what IN ('suspended', 'deactivated', 'revoked') AND changed_at > :moment

-- name: change_during_absence
-- If several restrictions began without one ending in between, the absence began with the first of them.
SELECT 1 AS found FROM account_history
WHERE account_id = :account_id AND what IN ('suspended', 'deactivated', 'revoked', 'reinstated', 'suspension_ended')
    AND no > (
        SELECT max(began.no) FROM account_history AS began
        WHERE began.account_id = :absent_id AND began.what IN ('suspended', 'deactivated', 'revoked')
            AND coalesce((
                SELECT previous.what FROM account_history AS previous
                WHERE previous.account_id = :absent_id AND previous.no < began.no
                    AND previous.what IN ('suspended', 'deactivated', 'revoked', 'reinstated', 'suspension_ended')
                ORDER BY previous.no DESC LIMIT 1
            ), 'reinstated') IN ('reinstated', 'suspension_ended'))
LIMIT 1

-- name: linked_delegates
-- Rule 23: Active delegates with an approved link to a supervisor in any state, page by page.
SELECT delegate_links.no, delegates.account_id, delegates.email, delegates.first_name, delegates.last_name
FROM delegate_links
JOIN accounts AS delegates ON delegates.account_id = delegate_links.delegate_id AND delegates.state = 'active'
WHERE delegate_links.supervisor_id = :supervisor_id AND delegate_links.state = 'approved' AND delegate_links.no > :after_no
ORDER BY delegate_links.no LIMIT :limit

-- name: report_eligibility
-- An account has one open report. A second one replaces its reason.
INSERT INTO eligibility_reports (account_id, why, state, reported_at) VALUES (:account_id, :why, 'open', :reported_at)
ON CONFLICT (account_id) WHERE state = 'open' DO UPDATE SET why = excluded.why

-- name: decide_eligibility
UPDATE eligibility_reports SET state = :state, decided_at = :decided_at, decided_by = :decided_by
WHERE account_id = :account_id AND state = 'open'

-- name: eligibility_to_look_at
-- Open reports, oldest first, page by page.
SELECT no, account_id, why, reported_at FROM eligibility_reports
WHERE state = 'open' AND no > :after_no ORDER BY no LIMIT :limit

-- name: reported_changes
-- Rule 22: What users changed in their accounts between two moments.
SELECT account_id, what, reason FROM account_history
WHERE actor = 'user' AND changed_at >= :since AND changed_at < :until AND what IN ('profile', 'email') ORDER BY changed_at, no
