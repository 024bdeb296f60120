import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { open } from '../../../src/entries/index.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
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
  // These rows would show that recovery had given the killed process time to reconnect, or to finish computing.
  const rows = await Array.fromAsync(dure.store.range(prefixRange(utf8('+'))))
  expect(rows.map(({ key }) => text(key)).filter((key) => /\0(missed|awaited)/.test(key))).toEqual([])
})
