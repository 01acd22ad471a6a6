-- Rule 43: earlier releases also exempted the records whose own location or days' supply contradicts the exemption.
UPDATE dispenser_exemptions SET is_unchecked = 1, is_repair = 1 WHERE reason IN ('inpatient', 'short_supply') AND is_shortened = 0;
