"""Maintain the table of monitored drugs, and compute a fill's daily dose (rules 29, 44).

For example, an operator loads the FDA's directory with `pmp drugs load`. One row is a tablet with 10 mg of oxycodone and 325 mg
of acetaminophen. ``classify_product`` finds oxycodone among the monitored substances, and derives that the product is an oral
opioid in Schedule II. Later a pharmacy dispenses 120 tablets for 30 days. Oxycodone has the factor 1.5, so ``daily_dose`` returns
10 * 1.5 * 120 / 30 = 60 morphine milligram equivalents (MME). If a dose cannot be computed, it is unknown, not 0.

Words with a special meaning:

* A full NDC names a *package*. Without its last two digits it names a *product*, and its first digits name the *labeler*.
* A ``Composition`` is a drug's ingredients, strength and dosage form as text, and its ``amounts`` are the strength as numbers.
* A *form* is a dosage form, such as "ER tablet", and a ``route`` is the way into the body.
* An entry's ``source`` says where it came from. An ``operator``'s entry is a *correction*, and overrides the FDA's ``directory``.
  The entry that it replaces is ``covered``, and applies again when the correction is removed.
* A ``bulk`` product is an ingredient for compounding, from the FDA's list of unfinished drugs.
* A product is ``unjudged`` if it could not be classified as monitored or not. It must not be treated as harmless.
* A *suspect word* is a brand, a word stem or a substance's name that suggests a monitored substance.
* A ``Remark`` or a ``ProductNote`` tells the operator what a load has completed, corrected or left out.
* A substance ``is_any_supply`` if every fill must be reported, and not only a supply for more than 48 hours. It
  ``is_decontrolled`` if it is no longer controlled, although older listings may give it a schedule.

Read the main modules in this order:

1. ``substances.toml`` lists the monitored substances, and ``substances.py`` finds them in a name.
2. ``amounts.py``, ``ingredients.py`` and ``forms.py`` parse strengths, ingredients and dosage forms.
3. ``table.py`` reads the files, ``products.py`` and ``derived_fields.py`` classify each row, and ``changes.py`` stores the
   result.
4. ``doses.py`` computes daily doses with the factors in ``mme.toml``, and ``plausibility.py`` recognizes likely typos.
"""
