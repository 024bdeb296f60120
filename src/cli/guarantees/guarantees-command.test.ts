import { PassThrough } from 'node:stream'
import { expect, test } from 'vitest'
import { exitCodes } from '../exit-code.ts'
import { indexCommands, runCommandLine } from '../program.ts'

// Loads every command now, so that the first test does not spend its timeout on it.
await indexCommands()

test('Ctrl-C ends the command, and no unfinished table is printed', async () => {
  const shell = {
    stdin: new PassThrough(),
    stdout: new PassThrough(),
    stderr: new PassThrough(),
    env: {},
    interrupted: AbortSignal.abort(),
    killed: new AbortController().signal,
    connect: () => Promise.reject(new Error('the command needs no cluster')),
  }
  expect(await runCommandLine(['guarantees'], shell, '0.0.0')).toBe(exitCodes.interrupted)
  expect(shell.stdout.read()).toBeNull()
})
