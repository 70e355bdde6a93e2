"""Derives a course and mutants from the lessons."""
