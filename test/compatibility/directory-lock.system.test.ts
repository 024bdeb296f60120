import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, expect, test } from 'vitest'
import { open } from '../../src/entries/index.ts'
import { previousRelease } from '../support/releases/release.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

/** The error of both releases for a directory that another process is using. */
const inUse = /another process is using this data directory/

const parent = temporaryDirectory('promises')
const children: ChildProcess[] = []
afterAll(() => killAll())

async function killAll(): Promise<void> {
  for (const child of children.splice(0)) {
    child.kill('SIGKILL')
    await once(child, 'exit')
  }
}

/**
 * Starts a process of the earlier release that keeps the directory open. Returns `held`, or the reason why it cannot
 * open it.
 */
async function earlierRelease(directory: string): Promise<string> {
  const release = pathToFileURL(join(import.meta.dirname, '../support/releases/release.ts')).href
  const script = `
    const { openRelease } = await import(${JSON.stringify(release)})
    const { open } = await openRelease('${previousRelease}').load()
    const opening = open({ directory: ${JSON.stringify(directory)} })
    opening.then(() => console.log('held'), (error) => console.log(error.message))
    setInterval(() => {}, 60_000)`
  const child = spawn(process.execPath, ['--input-type=module', '--eval', script], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  children.push(child)
  const [said] = await once(child.stdout, 'data')
  return String(said).trim()
}

test('the previous release and the current one never have the same directory open at once', async () => {
  const directory = join(parent, 'data')
  expect(await earlierRelease(directory)).toBe('held')
  await expect(open({ directory })).rejects.toThrow(inUse)
  await killAll()

  await using _ = await open({ directory })
  cpSync(directory, join(parent, 'copy'), { recursive: true })
  expect(await earlierRelease(directory)).toMatch(inUse)
})
