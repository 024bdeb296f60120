import { expect, test } from 'vitest'
import { scheduleRow } from '../../blocks/schedule/schedule-rows.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { runInProcess } from '../testing/run-in-process.ts'

test('a run that waits for its retry is listed with its error', async () => {
  const { clock, timer } = nodeTime
  const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
  const store = () => new ReferenceStore(model)
  const attempts = { counted: 2, error: 'no printer' }
  const state = { when: 'every 3600000 ms', dueAt: 0, count: 0, attempts, retryAt: 60_000 }
  await store().commit({ operations: [scheduleRow('report', state)] })
  const list = (...args: readonly string[]) =>
    runInProcess(['--connect', '127.0.0.1:7001', 'schedule', 'list', ...args], { store })

  const { stdout, stderr } = await list()
  expect(stdout).toContain('retry at 1970-01-01 00:01:00Z')
  expect(stderr).toContain('is being retried: no printer')
  expect(JSON.parse((await list('--json')).stdout)).toMatchObject({ attempts: 2, error: 'no printer' })
})
