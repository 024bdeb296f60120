import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'

const POLL_MS = 100

/**
 * Blocks until this process has created `file`, and returns the function that removes it. A lock that is older than
 * `holdMaxMs` is abandoned, even if another process has reused the id of its holder.
 */
export function takeLock(file, holdMaxMs) {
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

function isRunning(pid) {
  try {
    return process.kill(Number(pid), 0)
  } catch (error) {
    // EPERM means that the process belongs to another user.
    return error.code === 'EPERM'
  }
}
