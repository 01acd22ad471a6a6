"""Read and validate ASAP 4.2, 4.2A, 4.2B and 5.0, the file format in which pharmacies report dispensations (rule 45).

A file is a series of segments, such as ``PAT*...~``. A separator (here ``*``) divides a segment into fields, and a
terminator (here ``~``) ends it. PAT07 is the seventh field of a PAT segment. The segments nest as follows:

    TH              transaction header
      IS            information source (the sender)
        PHA         pharmacy
          PAT       patient
            DSP     dispensation, followed by PRE (prescriber), CDI (compound ingredients) and AIR (additional information)
        TP          pharmacy trailer
    TT              transaction trailer

Start with ``reader.py``. ``fields.csv`` defines every field, and ``checks.csv`` every check, such as R17, with its
messages.
"""
