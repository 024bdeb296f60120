const { createHash } = require('node:crypto')
const { readdirSync, statSync } = require('node:fs')
const { root } = require('./layout.cjs')

/** Hidden files, tests, documents and generated files do not affect a build. */
const IGNORED = /^\.|\.test\.ts$|\.md$|^testdata$|^node_modules$|^page-assets\.ts/

/** A hash of the name, size and modification time of every file that a build depends on. */
exports.fingerprint = () => {
  const paths = ['package.json', 'package-lock.json', 'tsconfig.json', ...filesIn('bin'), ...filesIn('src')]
  const lines = paths.map((path) => {
    const stats = statSync(`${root}/${path}`, { throwIfNoEntry: false })
    return `${path} ${stats?.size} ${stats?.mtimeMs}`
  })
  return createHash('sha256').update(lines.join('\n')).digest('hex').slice(0, 16)
}

function filesIn(folder, found = []) {
  for (const entry of readdirSync(`${root}/${folder}`, { withFileTypes: true })) {
    if (IGNORED.test(entry.name)) continue
    if (entry.isDirectory()) filesIn(`${folder}/${entry.name}`, found)
    else found.push(`${folder}/${entry.name}`)
  }
  return found
}
