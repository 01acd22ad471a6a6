-- Rule 98: An import could set has_type_none beside a facility type. Repeating that type would then end a protection.
UPDATE dispensers SET has_type_none = 0 WHERE has_type_none = 1 AND facility <> '';
