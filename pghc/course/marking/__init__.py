"""Makes a course and marks it with nbgrader, and lets a student validate a notebook by the same rules.

Read ``commands`` for the teacher's steps, and then ``verdicts`` for the way in which a check earns its point. Only
``nbgrader_steps``, ``downloads``, ``formgrader`` and ``manual_marks`` import nbgrader.

Stored configuration files name some of these modules. Before you rename one, see the migration in ``configuration``.
"""
