const { join } = require('node:path')

exports.root = join(__dirname, '../..')
exports.builds = join(exports.root, 'dist/builds')
exports.entries = join(exports.root, 'dist/entries')
