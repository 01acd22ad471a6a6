"""The story of the month, made from a seed. It knows nothing of the system."""

import random

from tests.simulation.story.accounts import accounts_of_the_month
from tests.simulation.story.cast import POLICE, Cast
from tests.simulation.story.chance import any_acts_of_the_month
from tests.simulation.story.desk import desk_of_the_month
from tests.simulation.story.filing import filing_of_the_month
from tests.simulation.story.mandates import mandates_of_the_month
from tests.simulation.story.mishaps import mishaps_of_the_month
from tests.simulation.story.people import founding, newcomers
from tests.simulation.story.reviews import reviews_of_the_month
from tests.simulation.story.script import Script


def expect(days: int, seed: int) -> tuple[Script, Cast]:
    """Return the messages of so many days, and the people in them."""
    chance = random.Random(seed)
    script, cast = Script(chance, days), Cast(chance)
    people = founding(script, cast)
    joined = newcomers(script, cast, people)
    accounts_of_the_month(script, cast, people)
    desk_of_the_month(script, cast, people)
    any_acts_of_the_month(script, cast, people)
    filing_of_the_month(script, cast, people)
    officer = next(one for one in joined if one.role == POLICE)
    reviews_of_the_month(script, cast, people, officer)
    mandates_of_the_month(script, cast)
    mishaps_of_the_month(script, cast)
    return script, cast
