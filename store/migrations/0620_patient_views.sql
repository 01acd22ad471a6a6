-- Views of a patient that are no report (rule 124). Each row has one patient: by patient_key and part, or by the name in
-- ``criteria`` if no record was selected. A command's view has the seq 0.
CREATE TABLE patient_views (
    no {identity},
    patient_key TEXT NOT NULL,
    part TEXT NOT NULL,
    criteria TEXT NOT NULL,
    born_on TEXT NOT NULL,
    kind TEXT NOT NULL,
    viewer_id TEXT NOT NULL,
    on_behalf_of TEXT NOT NULL,
    role TEXT NOT NULL,
    operator TEXT NOT NULL,
    request_id TEXT NOT NULL,
    case_number TEXT NOT NULL,
    reason TEXT NOT NULL,
    viewed_at TEXT NOT NULL,
    seq BIGINT NOT NULL
);
CREATE INDEX patient_views_by_patient ON patient_views (patient_key, viewed_at, no);
CREATE INDEX patient_views_by_birth ON patient_views (born_on, viewed_at) WHERE born_on <> '';
CREATE INDEX patient_views_by_viewer ON patient_views (viewer_id, viewed_at, seq);
CREATE INDEX patient_views_by_supervisor ON patient_views (on_behalf_of, viewed_at, seq) WHERE on_behalf_of <> '';
CREATE INDEX patient_views_of_searches ON patient_views (viewed_at, no) WHERE kind = 'match_search';
CREATE INDEX search_audits_by_time ON search_audits (asked_at, no);

-- What the inbox does not keep about a query: the operator whose command sent it, and the sender of a rejected one.
CREATE TABLE query_origins (
    seq BIGINT PRIMARY KEY,
    sender TEXT NOT NULL,
    operator TEXT NOT NULL,
    operator_id TEXT NOT NULL,
    account_id TEXT NOT NULL,
    asked_at TEXT NOT NULL
);
CREATE INDEX query_origins_by_operator ON query_origins (operator_id, asked_at, seq) WHERE operator_id <> '';
