"""Translate between FHIR R4 and our patient reports, for the operation $pdmp-history and for the launch from a chart.

This package only parses and formats. ``frontends.http_api.fhir_routes`` serves the operation, and
``frontends.portal.launch`` the launch.

For example, an EHR posts a Parameters resource with a Patient and a Practitioner. ``parse_request`` takes the patient's current
name, other names, birth date and home ZIP code as the search criteria, and the practitioner's identifiers to find her account.
The route requests a report from the workers. ``build_parameters_response`` converts their reply into a Parameters resource with a
Bundle, in which each fill is a MedicationDispense, and each risk indicator is a DetectedIssue.

Words with a special meaning:

* The *question* is the request (``FhirRequest``), and an *answer* is the workers' reply or our response.
* The *practitioner* is responsible for the request, and a ``delegate`` makes it on that person's behalf. Each is a ``User``.
* ``lists_persons`` says that the client can show a list of possible patients, and send the user's ``Choice`` from it.
* An *issue* is one entry of an OperationOutcome, which carries warnings and errors.
* A ``Resource`` here is any part of a request that we read. An invalid element is left out, so that only a request that needs it
  fails.

Read the modules in this order:

1. ``elements.py`` has FHIR's data types, and ``question.py`` parses a request.
2. ``persons.py`` chooses among a patient's names and addresses, and ``users.py`` among a practitioner's identifiers.
3. ``response.py`` builds the response, and ``bundle.py`` the prescription history in it.
"""
