"""The quarter's figures for funders and prescribers (rule 126)."""
