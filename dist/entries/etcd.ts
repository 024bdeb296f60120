// Bun loads this file if the build has not written the .js file beside it.
module.exports = require('../../bin/not-built.cjs')
