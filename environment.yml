# What a student needs for the lessons: conda env create -f environment.yml, then conda activate pghc, then make lab
name: pghc
channels:
  - conda-forge
dependencies:
  - python>=3.11
  - pip
  - make
  - postgresql=18
  - openjdk>=17
  # For `make kind`, which also needs Docker. kubectl has the cluster's minor version
  - kubernetes-kind>=0.31
  - kubernetes-client=1.34
  - pip:
      - --editable .[lab]
