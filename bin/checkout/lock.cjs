const { mkdirSync, readFileSync, rmSync, statSync, writeFileSync } = require('node:fs')
const { join } = require('node:path')
const { isRunning } = require('./build-users.cjs')
const { builds } = require('./layout.cjs')

const POLL_MS = 100
const BUILD_MAX_MS = 120_000

/**
 * Runs `work` while other processes wait, so that programs that start together build once. Two processes may both take over
 * an abandoned lock. That only repeats work, because every result is renamed into place.
 */
function withBuildLock(work) {
  mkdirSync(builds, { recursive: true })
  const release = takeLock(join(builds, 'lock'), BUILD_MAX_MS)
  try {
    work()
  } finally {
    release()
  }
}

/**
 * Blocks until this process has created `file`, and returns the function that removes it. A lock that is older than
 * `holdMaxMs` is abandoned, even if another process has reused the id of its holder.
 */
function takeLock(file, holdMaxMs) {
  const release = () => rmSync(file, { force: true })
  while (!tryLock(file)) {
    if (isAbandoned(file, holdMaxMs)) release()
    else Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_MS)
  }
  return release
}

function tryLock(file) {
  try {
    writeFileSync(file, String(process.pid), { flag: 'wx' })
    return true
  } catch (error) {
    if (error.code === 'EEXIST') return false
    throw error
  }
}

function isAbandoned(file, holdMaxMs) {
  try {
    if (Date.now() - statSync(file).mtimeMs > holdMaxMs) return true
    // The file is empty until its creator has written to it.
    const holder = readFileSync(file, 'utf8')
    return holder !== '' && !isRunning(holder)
  } catch (error) {
    // The holder has just released it.
    if (error.code === 'ENOENT') return false
    throw error
  }
}

module.exports = { takeLock, withBuildLock }
