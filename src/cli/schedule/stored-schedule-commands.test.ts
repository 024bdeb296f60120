import { expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { runInProcess } from '../testing/run-in-process.ts'

test('stored schedules are listed, paused, run and removed', async () => {
  const { clock, timer } = nodeTime
  const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
  const run = (...args: readonly string[]) =>
    runInProcess(['--connect', '127.0.0.1:7001', 'schedule', ...args, '--queue', 'digests'], {
      store: () => new ReferenceStore(model),
    })
  expect((await run('list')).stderr).toContain('has no stored schedules')
  const digests = new Dure(new ReferenceStore(model)).queue<string>('digests')
  await digests.schedules.put('alice', { cron: '0 9 * * *', timeZone: 'Asia/Seoul' }, 'hello', {
    name: 'daily',
  })

  const withoutQueue = await runInProcess(['--connect', '127.0.0.1:7001', 'schedule', 'list'], {
    store: () => new ReferenceStore(model),
  })
  expect(withoutQueue.stderr).toBe(
    'the queue digests has stored schedules: list them with dure schedule list --queue digests\n',
  )
  expect((await run('list')).stdout).toMatch(
    /^SCHEDULE .*\nalice +daily +0 9 \* \* \* Asia\/Seoul +\S+ 00:00:00Z +0 +0\s*$/,
  )
  expect((await run('pause', 'alice')).stderr).toContain('paused the schedule alice')
  expect(JSON.parse((await run('list', 'alice', '--json')).stdout)).toMatchObject({
    isPaused: true,
    nextAt: null,
  })
  const { stdout } = await run('run-now', 'alice')
  expect(await digests.get(stdout.trim()).state()).toMatchObject({ data: 'hello' })
  await run('resume', 'alice')
  expect(await digests.schedules.get('alice')).toMatchObject({ isPaused: false })
  expect((await run('remove', 'alice', '--yes')).code).toBe(0)
  for (const verb of ['remove --yes', 'list', 'pause']) {
    const { code, stderr } = await run(...verb.split(' '), 'alice')
    expect([code > 0, stderr]).toEqual([true, expect.stringContaining('has no schedule')])
  }
})
