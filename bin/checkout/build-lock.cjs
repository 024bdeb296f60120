const { mkdirSync, readFileSync, rmSync, statSync, writeFileSync } = require('node:fs')
const { join } = require('node:path')
const { isRunning } = require('./build-users.cjs')
const { builds } = require('./layout.cjs')

const LOCK = join(builds, 'lock')
const POLL_MS = 100
/** An older lock is abandoned, even if another process has reused the id of its holder. */
const HOLD_MAX_MS = 120_000

/**
 * Runs `work` while other processes wait, so that programs that start together build once. Two processes may both take over
 * an abandoned lock. That only repeats work, because every result is renamed into place.
 */
exports.withBuildLock = (work) => {
  mkdirSync(builds, { recursive: true })
  while (!tryLock()) {
    if (isAbandoned()) rmSync(LOCK, { force: true })
    else Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_MS)
  }
  try {
    work()
  } finally {
    rmSync(LOCK, { force: true })
  }
}

function tryLock() {
  try {
    writeFileSync(LOCK, String(process.pid), { flag: 'wx' })
    return true
  } catch (error) {
    if (error.code === 'EEXIST') return false
    throw error
  }
}

function isAbandoned() {
  try {
    if (Date.now() - statSync(LOCK).mtimeMs > HOLD_MAX_MS) return true
    // The file is empty until its creator has written to it.
    const holder = readFileSync(LOCK, 'utf8')
    return holder !== '' && !isRunning(holder)
  } catch (error) {
    // The holder has just released it.
    if (error.code === 'ENOENT') return false
    throw error
  }
}
