import { expect, test } from 'vitest'
import { mergedCalls, mergedTraces } from './merge-responses.ts'

const trace = (trace_id: string, spans: number, took_ms: number, error: string | null = null) => ({
  trace_id,
  spans,
  took_ms,
  error,
  started_ms: 1_000 - took_ms,
  service: 'orders',
  name: 'GET /',
  finding: '',
  finding_parts: { call: '', subject: { name: '', service: '' }, error: '' },
  found_in: 'a',
})

test('a trace that several nodes know is reported once, by the one that knows most; failures come first, then slow traces', () => {
  const answers = [
    { traces: [trace('a', 1, 5), trace('b', 1, 90)], dropped_spans: 1 },
    { traces: [trace('a', 3, 7), trace('c', 1, 1, 'sold out')], dropped_spans: 2 },
  ]
  const { traces, dropped_spans } = mergedTraces(answers, { order: 'worst', limit: 3 })
  expect(traces.map(({ trace_id, spans }) => trace_id + spans)).toEqual(['c1', 'b1', 'a3'])
  expect(dropped_spans).toBe(3)
  expect(mergedTraces(answers, { limit: 1 }).traces.map(({ trace_id }) => trace_id)).toEqual(['c'])
})

test('calls that several nodes counted are counted together', () => {
  const call = { from: 'orders', to: 'stock', errors: 1 }
  const answers = [
    { calls: [{ ...call, calls: 30, p50_ms: 10, p99_ms: 20 }] },
    { calls: [{ ...call, calls: 10, p50_ms: 30, p99_ms: 90 }] },
  ]
  expect(mergedCalls(answers)).toEqual([{ ...call, calls: 40, errors: 2, p50_ms: 15, p99_ms: 90 }])
})
