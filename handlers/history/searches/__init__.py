"""Handle users' requests for reports, from the search to the reply (rules 80 to 87, 94 to 101, 112 to 114).

1. ``requests.py`` has the handlers of a search and of a choice among its candidates.
2. ``_search_replies.py`` replies with a report, a list of candidates, or no data.
3. ``investigations.py`` has investigators' requests. An investigator *collects* a report after an administrator's approval, and
   the search runs only then.
4. ``records.py`` lists and reopens earlier requests.
5. ``proposals.py`` shows possible patient matches, and ``cards.py`` answers questions about medical marijuana cards.
"""
