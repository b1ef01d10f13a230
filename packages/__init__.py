"""The sources of the packages, and the code that assembles them."""
