import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { skipWithout } from '../../../test/support/system-features.ts'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { childrenOf } from '../../runtime/node/platform/processes.ts'
import { createTemporaryDirectory, removeTemporaryDirectory } from './temporary-directory.ts'

const urlOf = (path: string): string => JSON.stringify(new URL(path, import.meta.url).href)

/** Runs a program in a process group and a temporary directory of its own, until it prints something. */
async function start(source: string) {
  const directory = temporaryDirectory('interrupt')
  const child = spawn(process.execPath, ['--input-type=module', '--eval', source], {
    env: { ...process.env, TMPDIR: directory },
    stdio: 'pipe',
    detached: true,
  })
  onTestFinished(() => {
    child.kill('SIGKILL')
  })
  child.stderr.pipe(process.stderr)
  // The cleaner shares the program's stderr, so `close` also waits for the cleaner.
  const closed = once(child, 'close')
  await once(child.stdout, 'data')
  const entries = (): string[] => readdirSync(directory).filter((name) => name.startsWith('dure-'))
  return { child, closed, entries }
}

test('Ctrl-C still ends a program, and only the directory that it supplied stays', async () => {
  skipWithout('posix')
  const { child, closed, entries } = await start(`
    import { ProcessCluster } from ${urlOf('./processes/process-cluster.ts')}
    await ProcessCluster.start({ nodeCount: 1 })
    const supplied = await ProcessCluster.prepare({ nodeCount: 1, directory: process.env.TMPDIR + '/dure-supplied' })
    await supplied.start(1)
    console.log('ready')
  `)
  expect(entries()).toHaveLength(2)
  process.kill(-child.pid!, 'SIGINT')
  expect(await closed).toEqual([null, 'SIGINT'])
  expect(entries()).toEqual(['dure-supplied'])
})

test('a program that handles Ctrl-C keeps its directory until it ends, and keeps its exit code', async () => {
  skipWithout('posix')
  const { child, closed, entries } = await start(`
    import { createTemporaryDirectory } from ${urlOf('./temporary-directory.ts')}
    createTemporaryDirectory('dure-data-')
    process.on('SIGINT', () => console.log('interrupted'))
    process.exitCode = 7
    process.stdin.resume()
    console.log('ready')
  `)
  process.kill(-child.pid!, 'SIGINT')
  await once(child.stdout, 'data')
  expect(entries()).toHaveLength(1)
  child.stdin.end()
  expect(await closed).toEqual([7, null])
  expect(entries()).toEqual([])
})

test('removing a directory also ends its cleaner', async () => {
  skipWithout('linux')
  const before = childrenOf(process.pid)
  const path = createTemporaryDirectory('dure-data-')
  await Promise.all([removeTemporaryDirectory(path), removeTemporaryDirectory(path)])
  await removeTemporaryDirectory(path)
  expect(existsSync(path)).toBe(false)
  expect(childrenOf(process.pid)).toEqual(before)
})
