// Writes the published files into dist/. They replace the forwarders of the checkout, until bin/postpack.js restores those.
import {
  copyFileSync,
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  utimesSync,
} from 'node:fs'
import { join, resolve } from 'node:path'
import { markAsUsed } from './checkout/build-users.cjs'
import { builds } from './checkout/layout.cjs'
import { withBuildLock } from './checkout/lock.cjs'
import { bundle } from './package/bundle.js'
import { writeDeclarations } from './package/declarations.js'
import { dist } from './package/layout.js'
import { writeLicences } from './package/licences.js'

requireDestination()
// Built aside, so that a failed or interrupted build leaves the forwarders in place.
const staging = join(builds, `package.${process.pid}`)
mkdirSync(join(staging, 'users'), { recursive: true })
markAsUsed(staging)
try {
  const output = join(staging, 'dist')
  const [moduleIds] = await Promise.all([bundle(output), writeDeclarations(output)])
  writeLicences(output, moduleIds)
  withBuildLock(() => replaceDist(output))
} finally {
  rmSync(staging, { recursive: true, force: true })
}

function replaceDist(output) {
  // `needsForwarders` leaves recent entries alone.
  utimesSync(join(output, 'entries/index.cjs'), new Date(), new Date())
  // These are in git, for a copy that is not built. package.json keeps them out of the package.
  for (const name of globSync('entries/*.ts', { cwd: dist }))
    copyFileSync(join(dist, name), join(output, name))
  const replaced = readdirSync(dist).filter((name) => name !== 'builds')
  for (const name of replaced) renameSync(join(dist, name), join(staging, `old-${name}`))
  for (const name of readdirSync(output)) renameSync(join(output, name), join(dist, name))
}

/** npm notices a missing folder only after this script, and then does not run `postpack`. */
function requireDestination() {
  const {
    INIT_CWD = '.',
    npm_config_pack_destination: destination = '.',
    npm_config_dry_run: isDry,
  } = process.env
  if (isDry === 'true' || existsSync(resolve(INIT_CWD, destination))) return
  process.stderr.write(
    `dure: cannot pack into ${destination}, which does not exist. Create the folder first.\n`,
  )
  process.exit(1)
}
