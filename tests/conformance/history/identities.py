"""The names, addresses and identity documents of made-up patients."""

from handlers.patients.keys import Person, patient_key
from messages.history import IdentityDocument

MARIA = ("Maria", "Olmedo", "1991-05-06")
KEY = patient_key(Person("Olmedo", "Maria", "1991-05-06", "F", ""))
STAMFORD = {"address": "7 OTHER AVE", "city": "STAMFORD", "zip": "06902"}
LICENSE = {"id_qualifier": "06", "id": "555000114"}
PASSPORT = IdentityDocument(kind="passport", sha256="0" * 64)
