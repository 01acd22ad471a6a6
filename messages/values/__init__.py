"""Check and read single values: DEA, NPI, NCPDP and NDC numbers, phones, ZIP codes and dates."""
