on: push
jobs:
  bad:
    runs-on: ubuntu-latest
    steps:
      - run: echo "${{ github.missing }}"
