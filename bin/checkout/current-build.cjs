// A checkout keeps one build for each state of its sources, in dist/builds. A build never changes, so a running process can load
// more of it later. This folder is synchronous CommonJS, because `require('dure')` runs it on Node 20.
const { spawnSync } = require('node:child_process')
const { existsSync } = require('node:fs')
const { join } = require('node:path')
const { withBuildLock } = require('./lock.cjs')
const { markAsUsed, removeUnusedBuilds } = require('./build-users.cjs')
const { fingerprint } = require('./fingerprint.cjs')
const { needsForwarders, writeForwarders } = require('./forwarders.cjs')
const { builds, root } = require('./layout.cjs')

let chosen

/** Returns the folder of the build of the sources, which is built if necessary. A process keeps its first build, so it has one copy of each class. */
exports.currentBuild = () => {
  chosen ??= findOrBuild()
  return chosen
}

/** Writes the forwarders, even over entries that were just written for packing. */
exports.restoreForwarders = () => {
  const build = exports.currentBuild()
  withBuildLock(() => writeForwarders(build))
}

function findOrBuild() {
  const build = join(builds, fingerprint())
  if (!existsSync(build) || needsForwarders(build)) withBuildLock(() => update(build))
  markAsUsed(build)
  return build
}

/** Checks again, because another process may have done the work while this one waited for the lock. */
function update(build) {
  if (!existsSync(build)) runBundler(build)
  if (!needsForwarders(build)) return
  writeForwarders(build)
  removeUnusedBuilds(build)
}

function runBundler(build) {
  if (process.stderr.isTTY) process.stderr.write('dure: building the sources …\n')
  const node = process.versions.bun || process.versions.deno ? 'node' : process.execPath
  const args = [join(root, 'bin/run.js'), join(__dirname, 'write-build.js'), build]
  const { status, signal, error } = spawnSync(node, args, {
    cwd: root,
    stdio: ['ignore', 2, 2],
    // The caller's options may preload a file that imports 'dure'. bin/prepare.js reads DURE_BUILDING.
    env: { ...process.env, NODE_OPTIONS: '', DURE_BUILDING: '1' },
  })
  if (status === 0) return
  const found = error?.message ?? signal ?? `exit code ${status}`
  throw new Error(
    `the sources in ${root} could not be built (${found}). Fix the error above, then try again.`,
  )
}
