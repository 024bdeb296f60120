import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { open } from '../../../src/entries/index.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { eventually } from '../../support/waiting.ts'
import { BLOCKS, startWork } from './reopened-program.ts'

test('after kill -9 the next process resumes all work at once, and leases of the application remain', {
  timeout: 60_000,
}, async () => {
  const directory = temporaryDirectory('reopen')
  const program = join(import.meta.dirname, 'reopened-program.ts')
  const child = spawn(process.execPath, [program, directory], { stdio: ['ignore', 'pipe', 'inherit'] })
  onTestFinished(() => {
    child.kill('SIGKILL')
  })
  await once(child.stdout, 'data')
  child.kill('SIGKILL')
  await once(child, 'exit')
  await using dure = await open({ directory })
  const resumed = new Set<string>()
  await startWork(dure, false, (block) => void resumed.add(block))
  await eventually(() => [...resumed].sort()).toEqual(BLOCKS)
  expect((await dure.keyspace('own').get('leased')).value).toBe(1)
})
