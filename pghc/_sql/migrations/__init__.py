"""What migration tools would apply, and in which order. docs/database.md has a table of them.

folders.py      the files of a folder, in their tool's order
flyway.py, sqitch.py, liquibase.py      the tools whose order is not that of the files' names
marks.py        the parts of one file that run, and whether in a transaction
sections.py     such a part
settings.py     the settings that one migration leaves to the next
tools.py        the tools' names, and a file with its tool
"""
