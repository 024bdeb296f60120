import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { skipWithout } from '../../../../test/support/system-features.ts'
import { temporaryDirectory } from '../../../../test/support/temporary-directory.ts'
import { DirectoryLock } from './directory-lock.ts'

let parent: string
let directory: string
const lock = new DirectoryLock()
const children: ChildProcess[] = []

beforeEach(() => {
  parent = temporaryDirectory('lock')
  directory = join(parent, 'data')
  mkdirSync(directory)
})
afterEach(async () => {
  lock.release()
  for (const child of children.splice(0)) await kill(child)
})

async function kill(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const exit = once(child, 'exit')
  child.kill('SIGKILL')
  await exit
}

/**
 * Runs `code` in a child process that stays alive afterwards. The code can call `attempt(promise)`, which prints `held`
 * if locking succeeded, and otherwise the error.
 */
async function elsewhere(code: string): Promise<{ readonly said: string; readonly child: ChildProcess }> {
  const module = (path: string): string => JSON.stringify(pathToFileURL(join(import.meta.dirname, path)).href)
  const script = `
    import fs from 'node:fs'
    import { DirectoryLock } from ${module('directory-lock.ts')}
    import { lockOnWindows } from ${module('lock/windows-lock.ts')}
    const directory = ${JSON.stringify(directory)}
    const lock = new DirectoryLock()
    const attempt = (locking) =>
      locking.then(() => console.log('held'), ({ reason, message }) => console.log(reason, message))
    ${code}
    setInterval(() => {}, 60_000)`
  const child = spawn(process.execPath, ['--input-type=module', '--eval', script], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  children.push(child)
  const [said] = await once(child.stdout, 'data')
  return { said: String(said).trim(), child }
}

describe('the lock of a directory', () => {
  test.each([
    ['copied the directory', `fs.cpSync(directory, directory + '-copy', { recursive: true })`],
    ['removed the lock file', `fs.rmSync(directory + '/lock')`],
  ])('is held after its holder %s, until that process is killed', async (_, action) => {
    // Windows does not let the holder remove the file.
    if (action.includes('rmSync')) skipWithout('posix')
    const { said, child } = await elsewhere(`await lock.acquire(directory); ${action}; console.log('done')`)
    expect(said).toBe('done')
    await expect(lock.acquire(directory)).rejects.toMatchObject({
      reason: 'locked',
      message: expect.stringContaining('another process is using this data directory'),
    })
    await kill(child)
    await lock.acquire(directory)
  })

  test('keeps out another process until it is released', async () => {
    await lock.acquire(directory)
    expect((await elsewhere('attempt(lock.acquire(directory))')).said).toMatch(/^locked /)
    lock.release()
    expect((await elsewhere('attempt(lock.acquire(directory))')).said).toBe('held')
  })

  test('is refused to the process that holds it already, with an error that says so', async () => {
    await lock.acquire(directory)
    await expect(new DirectoryLock().acquire(directory)).rejects.toMatchObject({
      reason: 'locked',
      message: expect.stringContaining('or this one has it open already'),
    })
  })

  test.runIf(process.getuid?.() === 0).each([
    ['here', 'lock.acquire(directory)'],
    ['on Windows', 'lockOnWindows(directory)'],
  ])('is refused %s when its file is read-only', async (_, locking) => {
    chmodSync(parent, 0o755)
    writeFileSync(join(directory, 'lock'), '', { mode: 0o444 })
    // Lock once as root to load the modules. Then switch to the user `nobody`, who cannot write to the lock file.
    const code = `await lock.acquire(directory); lock.release(); process.seteuid(65534); attempt(${locking})`
    expect((await elsewhere(code)).said).toMatch(
      /^read-only cannot lock .*lock: this process has no write permission \(EACCES\)/,
    )
  })
})
