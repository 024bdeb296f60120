// Whether dist/ was built from the current sources.
import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../paths.js'

const SETTINGS = ['package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json']
/** Hidden files, tests, documents and generated files do not affect a build. */
const IGNORED = /^\.|\.test\.ts$|\.md$|^testdata$|^node_modules$|^page-assets\.ts/
const RECORD = '.fingerprint'

/** A hash of the name, size and modification time of every file that a build depends on. */
export function fingerprint() {
  const lines = [...SETTINGS, ...filesIn('scripts'), ...filesIn('src')].map((path) => {
    const stats = statSync(`${root}/${path}`, { throwIfNoEntry: false })
    return `${path} ${stats?.size} ${stats?.mtimeMs}`
  })
  return createHash('sha256').update(lines.join('\n')).digest('hex').slice(0, 16)
}

export function isBuilt() {
  const record = join(root, 'dist', RECORD)
  return existsSync(record) && readFileSync(record, 'utf8') === fingerprint()
}

/**
 * @param {string} build The folder that becomes dist/.
 * @param {string} sources
 */
export const recordFingerprint = (build, sources) => writeFileSync(join(build, RECORD), sources)

function filesIn(folder, found = []) {
  for (const entry of readdirSync(`${root}/${folder}`, { withFileTypes: true })) {
    if (IGNORED.test(entry.name)) continue
    if (entry.isDirectory()) filesIn(`${folder}/${entry.name}`, found)
    else found.push(`${folder}/${entry.name}`)
  }
  return found
}
