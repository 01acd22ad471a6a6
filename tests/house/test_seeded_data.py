"""A test's made-up data depends only on its own ID."""

from tests.helpers.seeds import SerialNumbers, use_seed
from tests.portal.people import made_up

_NUMBERS = SerialNumbers()


def draw():
    person = made_up()
    return [next(_NUMBERS), person.id, person.email, person.name, person.form["dea_number"], person.form["npi"]]


def test_a_test_gets_the_same_data_whatever_ran_before(request):
    first = draw()
    use_seed("another test")
    draw()
    use_seed(request.node.nodeid)
    assert draw() == first


def test_tests_that_share_a_site_get_different_data():
    values = []
    for number in range(50):
        use_seed(f"test {number}")
        values += draw() + draw() + draw()
    assert len(set(values)) == len(values)
