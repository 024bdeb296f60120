import type { ChildProcess } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { skipWithout } from '../../../test/support/system-features.ts'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { runProgram } from './run-program.ts'

test('a paused program still receives the signal to terminate', async () => {
  skipWithout('posix')
  const ending = new AbortController()
  let program: ChildProcess | undefined
  const ended = runProgram(['sleep', '60'], {}, { graceful: ending.signal }, (child) => (program = child))
  program!.kill('SIGSTOP')
  ending.abort()
  expect(await ended).toBe(128 + 15)
})

test('a graceful stop outlasts five seconds, unless an urgent one follows', async () => {
  skipWithout('posix')
  const directory = temporaryDirectory('program')
  const SCRIPT = 'trap "" TERM; : > "$BEGUN"; sleep 8'
  const stop = async (isLost: boolean): Promise<number> => {
    const [graceful, urgent] = [new AbortController(), new AbortController()]
    const BEGUN = join(directory, String(isLost))
    const ended = runProgram(
      ['sh', '-c', SCRIPT],
      { BEGUN },
      { graceful: graceful.signal, urgent: urgent.signal },
    )
    await expect.poll(() => existsSync(BEGUN), { timeout: 20_000 }).toBe(true)
    graceful.abort()
    if (isLost) urgent.abort()
    return ended
  }
  expect(await Promise.all([stop(false), stop(true)])).toEqual([0, 128 + 9])
})

test('the command that a script was running is signalled too, and is awaited', async () => {
  skipWithout('posix')
  const directory = temporaryDirectory('program')
  const ending = new AbortController()
  const STEP = 'cd "$DIRECTORY"; trap "sleep 0.2; : > told; exit" TERM; sleep 20 & : > begun; wait'
  const ended = runProgram(
    ['sh', '-c', 'sh -c "$STEP"; true'],
    { STEP, DIRECTORY: directory },
    { graceful: ending.signal },
  )
  await expect.poll(() => existsSync(join(directory, 'begun')), { timeout: 20_000 }).toBe(true)
  ending.abort()
  await ended
  expect(existsSync(join(directory, 'told'))).toBe(true)
})
