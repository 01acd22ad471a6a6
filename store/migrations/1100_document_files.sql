-- Rule 62: The files of registration documents, in encrypted parts. A file is complete once it has its last part.
CREATE TABLE document_parts (
    no {identity},
    sha256 TEXT NOT NULL,
    part BIGINT NOT NULL,
    is_last BIGINT NOT NULL,
    key_id TEXT NOT NULL,
    content {blob} NOT NULL
);
CREATE UNIQUE INDEX document_parts_by_file ON document_parts (sha256, part);
CREATE UNIQUE INDEX document_parts_last ON document_parts (sha256) WHERE is_last = 1;
CREATE INDEX document_parts_by_key ON document_parts (key_id, no);
