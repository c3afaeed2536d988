"""A small fake of AWS. It behaves as the documentation says; it cannot show that AWS does."""
