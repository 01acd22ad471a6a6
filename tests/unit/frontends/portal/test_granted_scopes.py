"""The advice about the scopes that an EHR did not grant."""

from frontends.portal.launch.oauth import describe_missing_scopes


def test_a_patient_scope_does_not_include_the_practitioner():
    assert "scopes: user/Practitioner.read." in describe_missing_scopes("launch openid fhirUser patient/*.read")


def test_a_user_scope_includes_the_patient():
    assert describe_missing_scopes("launch openid fhirUser user/*.rs") == ""
