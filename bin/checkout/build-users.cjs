// Each process that uses a build leaves a file named after its id in the build's `users` folder.
const { existsSync, readdirSync, rmSync, statSync, writeFileSync } = require('node:fs')
const { join } = require('node:path')
const { builds } = require('./layout.cjs')

function markAsUsed(build) {
  try {
    writeFileSync(join(build, 'users', String(process.pid)), '')
  } catch (error) {
    // A checkout that is already built also works for a user who can only read it.
    if (!['EACCES', 'EPERM', 'EROFS'].includes(error.code)) throw error
  }
}

/** Also keeps the build before `current`, which a starting process may have chosen but not yet marked. */
function removeUnusedBuilds(current) {
  const [_previous, ...older] = readdirSync(builds)
    .map((name) => join(builds, name))
    .filter((build) => build !== current && existsSync(join(build, 'users')))
    .sort((a, b) => lastUsedMs(b) - lastUsedMs(a))
  for (const build of older) {
    if (!readdirSync(join(build, 'users')).some(isRunning)) rmSync(build, { recursive: true, force: true })
  }
}

const lastUsedMs = (build) => statSync(join(build, 'users')).mtimeMs

function isRunning(pid) {
  try {
    return process.kill(Number(pid), 0)
  } catch (error) {
    // EPERM means that the process belongs to another user.
    return error.code === 'EPERM'
  }
}

module.exports = { isRunning, markAsUsed, removeUnusedBuilds }
