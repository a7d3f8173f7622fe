"""Regular expressions that select Swift tests."""

import collections
import re


def pattern_for(names):
    """Matches these test functions. Each suite appears once, because the length of an argument is limited."""
    suites = collections.defaultdict(list)
    for name in names:
        suite, slash, function = name.rpartition("/")
        suites[suite + slash].append(re.escape(function))
    return "|".join(f"{re.escape(suite)}(?:{'|'.join(functions)})" for suite, functions in suites.items())
