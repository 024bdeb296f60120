import { expect, test } from 'vitest'
import { HOUR, MINUTE } from '../../support/virtual-dure.ts'
import { releases } from './releases.ts'

test('a worker whose code holds a run has one entry in health(), which is degraded for that long', async () => {
  const { dure, deploy } = await releases()
  const workers = async () => (await dure.health()).workers.map(({ name, state }) => [name, state])
  const run = await (await deploy((steps) => steps.sleep('wait', HOUR))).start(0, { id: 'a' })
  await dure.advance(MINUTE)
  await deploy(() => 'returns early')
  await dure.advance(HOUR)
  expect(await workers()).toEqual([['order', 'degraded']])
  await run.stop()
  await dure.advance(5 * MINUTE)
  expect(await workers()).toEqual([['order', 'running']])
})
