import { expect, test, vi } from 'vitest'
import { diagnose, errorSpan } from './findings.ts'
import { type CollectedSpan, readSpans } from './otlp.ts'
import { TraceCollector } from './trace-collector.ts'

// These tests check for bugs known from other trace collectors that the other tests in this folder do not cover.

const hex = (value: number, digits: number): string => value.toString(16).padStart(digits, '0')

/** Builds a span. In each trace, span 1 is the parent of all other spans. */
const span = (trace: number, id: number, rest: Partial<CollectedSpan> = {}) => ({
  span: {
    traceId: hex(trace, 32),
    spanId: hex(id, 16),
    parentId: id === 1 ? undefined : hex(1, 16),
    service: 'shop',
    name: 'GET /',
    startMs: 0,
    tookMs: 10,
    error: undefined,
    details: {},
    ...rest,
  },
  sent: { resource: {}, scope: {}, span: {} },
})

test('a part that ends long after its request belongs to it, and its failure counts', () => {
  const collector = new TraceCollector()
  collector.add([span(1, 2), span(1, 1)])
  collector.add(Array.from({ length: 1_000 }, (_, i) => span(i + 2, 1)))
  collector.add([span(1, 3, { startMs: 10, tookMs: 5_000, error: 'no printer' })])
  // The error moved trace 1 to the buffer for failed and slow traces, so heavy traffic must not evict it.
  collector.add(Array.from({ length: 16_000 }, (_, i) => span(i + 10_000, 1)))
  const trace = new Map(collector.traces).get(hex(1, 32))!
  expect([trace.size, errorSpan(trace)?.error]).toEqual([3, 'no printer'])
})

test('a step that takes longer than its request is the total of its finding', () => {
  const collector = new TraceCollector()
  const step = span(1, 2, { name: 'step', startMs: 20, tookMs: 646 })
  collector.add([span(1, 1), step, span(1, 3, { parentId: hex(2, 16), startMs: 30, tookMs: 217 })])
  expect(diagnose(collector.traces[0]![1], new Map()).text).toBe(
    'The span "step" in shop took 429 ms of the total 646 ms.',
  )
})

test('names with ids in them take no more room than others, and what is slow is still known', () => {
  const collector = new TraceCollector()
  collector.add(Array.from({ length: 100 }, (_, i) => span(i + 2, 1)))
  collector.add([span(1, 1, { tookMs: 900 })])
  collector.add(Array.from({ length: 31_000 }, (_, i) => span(i + 1_000, 1, { name: `GET /items/${i}` })))
  expect(collector.traces.length).toBeLessThanOrEqual(30_000)
  expect(new Map(collector.traces).has(hex(1, 32))).toBe(true)
})

test('a clock that is two seconds ahead moves no blame: times stay as they came', () => {
  const collector = new TraceCollector()
  collector.add([span(1, 2, { service: 'stock', startMs: 2_001, tookMs: 8 }), span(1, 1)])
  const [, trace] = collector.traces[0]!
  expect(trace.get(hex(2, 16))).toMatchObject({ startMs: 2_001, tookMs: 8 })
  expect(diagnose(trace, new Map()).text).toBe('The span "GET /" in shop took 10 ms of the total 10 ms.')
})

test('an unanswered call is a failed one, and counts once even if the service reports it later', () => {
  const collector = new TraceCollector()
  const call = { error: 'no answer in time', details: { 'peer.service': 'stock' } }
  collector.add([span(1, 1, call), span(2, 1, call), span(2, 2, { service: 'stock' })])
  collector.add([span(3, 2, { service: 'stock' }), span(3, 1, call)])
  expect(collector.graph.read()).toMatchObject([{ from: 'shop', to: 'stock', calls: 3, errors: 3 }])
})

test('a call that is answered with 404 has failed for its caller, and so it has in the graph', () => {
  const collector = new TraceCollector()
  const details = { 'peer.service': 'stock', 'http.response.status_code': '404' }
  collector.add([span(1, 2, { service: 'stock' }), span(1, 1, { error: 'status 404', details })])
  expect(collector.graph.read()).toMatchObject([{ from: 'shop', to: 'stock', calls: 1, errors: 1 }])
})

test('a service that makes spans of its requests only, and none of its calls, is seen to call', () => {
  const collector = new TraceCollector()
  collector.add([span(1, 2, { service: 'stock' }), span(1, 1, { service: 'proxy' })])
  expect(collector.graph.read()).toMatchObject([{ from: 'proxy', to: 'stock', calls: 1 }])
})

test('a call of a service that sends no spans counts after a while, and once if its span comes after all', () => {
  using now = vi.spyOn(performance, 'now').mockReturnValue(0)
  const collector = new TraceCollector()
  const call = { details: { 'peer.service': 'stock' } }
  collector.add([span(1, 1, call), span(2, 1, call), span(2, 2, { service: 'stock' })])
  expect(collector.graph.read()).toMatchObject([{ calls: 1 }])
  now.mockReturnValue(15_000)
  expect(collector.graph.read()).toMatchObject([{ calls: 2 }])
  collector.add([span(1, 2, { service: 'stock' })])
  expect(collector.graph.read()).toMatchObject([{ from: 'shop', to: 'stock', calls: 2, errors: 0 }])
})

test('a request with more reads than a trace holds keeps its own spans, its call and its error', () => {
  const collector = new TraceCollector()
  const read = { service: 'stock', name: 'get items', parentId: hex(2, 16) }
  collector.add(Array.from({ length: 1_500 }, (_, i) => span(1, i + 10, read)))
  collector.add([span(1, 3, { ...read, error: 'no leader' }), span(1, 2, { service: 'stock' }), span(1, 1)])
  const [, trace] = collector.traces[0]!
  expect([trace.size, collector.dropped, errorSpan(trace)?.error]).toEqual([1_003, 500, 'no leader'])
  expect(collector.graph.read()).toMatchObject([{ from: 'shop', to: 'stock', calls: 1 }])
})

test('a slow request is judged when its root ends, and is whole however many others ended meanwhile', () => {
  const add = vi.fn()
  const collector = new TraceCollector({ add, isSampled: () => false, needsCaller: () => false })
  collector.add([span(1, 2)])
  for (let trace = 2; trace < 9_000; trace++) collector.add([span(trace, 2), span(trace, 1)])
  expect(add).not.toHaveBeenCalled()
  collector.add([span(1, 1, { tookMs: 30_000 })])
  expect([new Map(collector.traces).get(hex(1, 32))?.size, add.mock.calls.length]).toEqual([2, 2])
})

test('traces whose root never comes are shown, within a bound', () => {
  const collector = new TraceCollector()
  collector.add(Array.from({ length: 21_000 }, (_, i) => span(i + 1, 2)))
  expect(collector.traces.length).toBeGreaterThanOrEqual(18_000)
  expect(collector.traces.length).toBeLessThanOrEqual(20_000)
  expect(collector.traces.length + collector.dropped).toBe(21_000)
})

test.each(['http.response.status_code', 'http.status_code'])('the status is read from %s', (key) => {
  const sent = {
    traceId: hex(1, 32),
    spanId: hex(1, 16),
    name: 'GET',
    startTimeUnixNano: '1',
    endTimeUnixNano: '2',
    attributes: [{ key, value: { intValue: 404 } }],
  }
  const { spans } = readSpans({ resourceSpans: [{ scopeSpans: [{ spans: [sent] }] }] })
  expect(spans[0]!.span.details).toEqual({ 'http.response.status_code': '404' })
})
