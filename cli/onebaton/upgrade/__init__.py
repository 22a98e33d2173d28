"""The way from an adopted zone to the next release, and back."""
