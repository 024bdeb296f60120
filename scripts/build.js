// `npm run build [-- --if-changed]`: writes the published files into dist/.
import './require-node.js'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { ensurePagesBuilt } from './build/ensure-built.js'
import { isBuilt } from './build/fingerprint.js'
import { ensurePackages } from './install/dev-dependencies.js'
import { takeLock } from './lock.js'
import { root } from './paths.js'

const BUILD_MAX_MS = 10 * 60_000
const scratch = join(root, '.cache/build')

ensurePackages()
mkdirSync(scratch, { recursive: true })
// Commands that start together build once.
process.on('exit', takeLock(join(scratch, 'lock'), BUILD_MAX_MS))
if (!(process.argv.includes('--if-changed') && isBuilt())) {
  if (process.stderr.isTTY) process.stderr.write('dure: building the sources …\n')
  ensurePagesBuilt()
  // The bundler may have been installed only just now.
  const { writeDist } = await import('./build/write-dist.js')
  await writeDist(scratch)
}
