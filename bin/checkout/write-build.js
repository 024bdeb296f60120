// `write-build.js FOLDER`: bundles the sources, without declarations. The folder appears only when it is complete.
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { bundle } from '../package/bundle.js'
import { markAsUsed } from './build-users.cjs'

const build = process.argv[2]
const temporary = `${build}.${process.pid}`
// If this process is killed, its folder is later removed as an unused build.
mkdirSync(join(temporary, 'users'), { recursive: true })
markAsUsed(temporary)
try {
  await bundle(temporary)
  renameSync(temporary, build)
} catch (error) {
  // Another process may have finished the same build first.
  if (!existsSync(build)) throw error
} finally {
  rmSync(temporary, { recursive: true, force: true })
}
