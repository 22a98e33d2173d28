"""Each file has one series as ``SERIES``. CONTRIBUTING.md has the steps for a new one.

The removed drivers are from the directories in ``src/*_mad`` of OpenNebula/one, compared between
the first tags of the series. The faults are from the compatibility guides and known issues of 7.0
to 7.4, the resolved issues up to 7.4.2, and the code that they name. The code of 7.0.3 and 7.4.1
was not read for them. Most faults of Sunstone, OneForm, OneKS and OneSwap are left out.
"""
