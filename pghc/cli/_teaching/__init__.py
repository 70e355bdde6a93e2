"""What a teacher needs around nbgrader. Only `marking` and `downloads` import it.

===============  ===================================================================
``questions``    gives each written question a cell for its answer
``assignments``  makes the teacher's version of a lesson
``course``       makes and updates the course's directory
``file_names``   recognizes the files of a course website
``downloads``    the steps of nbgrader that use it
``exchange``     the folders through which a hub's students fetch and submit
``attempts``     runs a check, and only the code that it needs, in a new kernel
``verdicts``     decides whether a failed check is the answer's fault
``container``    does that in a container without a network
``marking``      the steps that nbgrader's configuration names
``commands``     release, mark and return
===============  ===================================================================
"""
