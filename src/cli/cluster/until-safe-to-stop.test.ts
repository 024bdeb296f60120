import { expect, test } from 'vitest'
import { inVirtualTime } from '../../blocks/core/testing/in-virtual-time.ts'
import type { LaggingReplica, NodeStatus } from '../../cluster/wire/node-status.ts'
import { untilSafeToStop } from './until-safe-to-stop.ts'

const COMMITTED = 50_000

/** Waits on a cluster in which node 3 has the fields that `third` gives for each second. */
async function waitFor(third: (seconds: number) => Partial<NodeStatus>) {
  const result = { shown: new Set<string>(), seconds: 0, error: undefined as unknown }
  await inVirtualTime(async ({ runtime }) => {
    const beganMs = runtime.clock.monotonicMs()
    const seconds = () => Math.floor((runtime.clock.monotonicMs() - beganMs) / 1_000)
    const common = { leader_id: 1, unreachable: [], commit_index: COMMITTED, applied_index: COMMITTED }
    const statuses = async () =>
      [1, 2, 3].map(
        (node_id) => ({ ...common, node_id, ...(node_id === 3 && third(seconds())) }) as NodeStatus,
      )
    const show = (problem: string) => void result.shown.add(problem)
    const { signal } = new AbortController()
    await untilSafeToStop({ nodes: [1, 2, 3], statuses, show, runtime, signal }).catch((error) => {
      result.error = error
    })
    result.seconds = seconds()
  })
  return result
}

const lagging = (fields: Partial<LaggingReplica>): Partial<NodeStatus> => ({
  catching_up: [
    { node: 3, keyspace: 'visits', behind: 4_253, unit: 'entries', stalled_seconds: 0, ...fields },
  ],
})

test('it waits for as long as a snapshot arrives, and shows the progress', async () => {
  const { shown, seconds, error } = await waitFor((second) =>
    second < 200
      ? lagging({ snapshot_bytes: second * 2 ** 20, stalled_seconds: second % 5 })
      : { catching_up: [] },
  )
  expect({ seconds, error }).toEqual({ seconds: 200, error: undefined })
  expect(shown).toContain('node 3 is catching up (4,253 entries behind, 12.0 MiB of a snapshot received)')
})

test('it gives up a minute after the last progress', async () => {
  const { seconds, error } = await waitFor((second) => lagging({ stalled_seconds: Math.max(0, second - 30) }))
  expect(seconds).toBe(90)
  expect(error).toMatchObject({
    code: 'unavailable',
    message: expect.stringContaining('after 60 s without progress, because node 3 is catching up'),
  })
})
