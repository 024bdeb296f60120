import { expect, test } from 'vitest'
import { inVirtualTime } from '../blocks/core/testing/in-virtual-time.ts'
import { nodeTime } from '../runtime/node/node-time.ts'
import { type Decision, decisionKey, encodeDecision } from '../sql/two-phase/decision-rows.ts'
import { twoPhaseMetrics } from './two-phase-metrics.ts'

const runtime = { ...nodeTime, clock: { ...nodeTime.clock, wallMs: () => 9_000 } }

test('the oldest transaction counts that is not finished', () =>
  inVirtualTime(async ({ start }) => {
    const { store } = start().dure
    const put = (state: Decision['state'], atMs: number) =>
      store.put(decisionKey(`dure-${state}`), encodeDecision({ state, atMs, databases: ['shop'] }))
    await put('done', 1_000)
    expect(await twoPhaseMetrics({ store, runtime }, {})).toEqual([])
    await put('abort', 5_000)
    await put('commit', 2_000)
    expect(await twoPhaseMetrics({ store, runtime }, {})).toMatchObject([{ value: 7 }])
  }))
