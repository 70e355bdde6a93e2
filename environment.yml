# What a student needs for the lessons: conda env create -f environment.yml, then conda activate pghc, then make lab
# No kubectl, whose version must fit the cluster's. `make kind` fetches it and kind, or says where to get them.
name: pghc
channels:
  - conda-forge
dependencies:
  - python>=3.15
  - pip
  - make
  - postgresql=18
  - openjdk>=25
  - pip:
      - --editable .[lab,test] # with `test`, you can run the lessons under testbook: pytest tests/notebooks
