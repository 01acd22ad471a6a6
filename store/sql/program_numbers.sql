-- name: put
INSERT INTO program_numbers (number, dispenser, is_program) VALUES (:number, :dispenser, :is_program)
ON CONFLICT (number, dispenser) DO UPDATE SET is_program = excluded.is_program, requests = program_numbers.requests + 1, is_pending = 1,
    is_repair = 0
WHERE program_numbers.is_program <> excluded.is_program

-- name: request
INSERT INTO program_numbers (number, dispenser, is_program) VALUES (:number, :dispenser, 0)
ON CONFLICT (number, dispenser) DO UPDATE SET requests = program_numbers.requests + 1, is_pending = 1, is_repair = 0

-- name: request_repair
-- A check that is pending for another reason stays an ordinary one.
INSERT INTO program_numbers (number, dispenser, is_program, is_repair) VALUES (:number, :dispenser, 0, 1)
ON CONFLICT (number, dispenser) DO UPDATE SET requests = program_numbers.requests + 1, is_pending = 1,
    is_repair = CASE program_numbers.is_pending WHEN 1 THEN program_numbers.is_repair ELSE 1 END

-- name: watch
INSERT INTO program_numbers (number, dispenser, is_program) VALUES (:number, :dispenser, 0) ON CONFLICT (number, dispenser) DO NOTHING

-- name: request_if_known
UPDATE program_numbers SET requests = requests + 1, is_pending = 1 WHERE number = :number AND dispenser = :dispenser

-- name: request_all
UPDATE program_numbers SET requests = requests + 1, is_pending = 1

-- name: among
SELECT number, dispenser, is_program, changed_on, changed_seq FROM program_numbers
WHERE number {in texts :numbers}

-- name: pending
SELECT number, dispenser, is_program, requests, is_repair FROM program_numbers WHERE is_pending = 1 ORDER BY number, dispenser

-- name: record_change
UPDATE program_numbers SET changed_on = :changed_on, changed_seq = :changed_seq, needs_recount = 1
WHERE number = :number AND dispenser = :dispenser

-- name: finish
-- A check that has gone by an outdated request leaves the number pending, even if a newer check has finished before it.
UPDATE program_numbers SET is_pending = CASE WHEN requests = :requests THEN 0 ELSE 1 END,
    is_repair = CASE WHEN requests = :requests THEN 0 ELSE is_repair END
WHERE number = :number AND dispenser = :dispenser

-- name: take_recount
UPDATE program_numbers SET needs_recount = 0 WHERE number = :number AND dispenser = :dispenser AND needs_recount = 1
