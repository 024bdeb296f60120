// Loaded in place of a file of dist/ that is missing.
const { dirname } = require('node:path')

throw new Error(
  `The copy of Dure in ${dirname(__dirname)} is not built, because it was installed from its sources without its ` +
    '`prepare` script, as `bun add git+…` and `--ignore-scripts` do. Install a tarball instead: download ' +
    'dure-<version>.tgz from a release, or run `npm pack` in a clone. If this copy is your clone, run `npm install` in it.',
)
