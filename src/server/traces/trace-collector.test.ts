import { expect, test } from 'vitest'
import { diagnose, usualTimes } from './findings.ts'
import { exportedTraces, readSpans, toExportRequest } from './otlp.ts'
import { TraceCollector } from './trace-collector.ts'

interface Made {
  readonly trace: number
  readonly id: number
  readonly parent?: number
  readonly kind?: number
  readonly service?: string
  readonly name?: string
  readonly startMs?: number
  readonly tookMs?: number
  readonly error?: string
}

const hex = (value: number, digits: number): string => value.toString(16).padStart(digits, '0')

/** Builds a span as an exporter sends it. */
const exported = ({
  trace,
  id,
  parent,
  kind = 1,
  service = 'orders',
  name = 'GET /',
  startMs = 0,
  tookMs = 10,
  error,
}: Made) => ({
  resource: { attributes: [{ key: 'service.name', value: { stringValue: service } }] },
  scopeSpans: [
    {
      scope: { name: 'dure' },
      spans: [
        {
          traceId: hex(trace, 32),
          spanId: hex(id, 16),
          name,
          kind,
          ...(parent !== undefined && { parentSpanId: hex(parent, 16) }),
          startTimeUnixNano: String(startMs * 1e6),
          endTimeUnixNano: String((startMs + tookMs) * 1e6),
          status: error === undefined ? {} : { code: 2, message: error },
        },
      ],
    },
  ],
})

const add = (collector: TraceCollector, ...spans: readonly Made[]): void =>
  collector.add(readSpans(exportedTraces.parse({ resourceSpans: spans.map(exported) })).spans)

test('memory has a bound, errors outlive what is usual, and every call is counted', () => {
  const collector = new TraceCollector()
  add(collector, { trace: 1, id: 1, error: 'no money' })
  const calls = 9_000
  for (let trace = 2; trace < calls + 2; trace++) {
    add(collector, { trace, id: 2, parent: 1, service: 'stock' }, { trace, id: 1 })
  }
  const kept = collector.traces
  expect(kept.reduce((sum, [, { size }]) => sum + size, 0)).toBeLessThanOrEqual(30_000)
  expect(kept.length + collector.dropped / 2).toBeGreaterThan(calls)
  expect(kept.some(([id]) => id === hex(1, 32))).toBe(true)
  expect(collector.graph.read()).toMatchObject([{ from: 'orders', to: 'stock', calls, errors: 0 }])
})

test('spans that are sent twice, or before their parents, count once', () => {
  const collector = new TraceCollector()
  const child = { trace: 1, id: 2, parent: 1, service: 'stock' }
  add(collector, child, child, { trace: 1, id: 1 }, child)
  expect(collector.graph.read()).toMatchObject([{ calls: 1 }])
  expect(collector.traces[0]![1].size).toBe(2)
})

test('the sentence names the deepest failure, or else the part that took longer than usual', () => {
  const collector = new TraceCollector()
  const request = (trace: number, stockMs: number, error?: string): void =>
    add(
      collector,
      { trace, id: 1, name: 'POST /orders', tookMs: stockMs + 300, ...(error && { error }) },
      { trace, id: 2, parent: 1, service: 'stock', startMs: 1, tookMs: stockMs, ...(error && { error }) },
    )
  for (let trace = 2; trace < 10; trace++) request(trace, 9)
  request(1, 250)
  request(10, 9, 'sold out')
  const traces = new Map(collector.traces)
  const finding = (id: number): string => {
    const trace = traces.get(hex(id, 32))!
    return diagnose(trace, usualTimes([trace], traces.values())).text
  }
  // The root span spends 300 ms itself, but that is normal for it. So the diagnosis names the unusually slow `stock`
  // call.
  expect(finding(1)).toBe(
    'The call "GET /" from orders to stock took 250 ms of the total 550 ms. It usually takes 9 ms.',
  )
  expect(finding(10)).toBe('The call "GET /" from orders to stock failed: sold out')
})

test('a span without a valid id is rejected, and the others are taken', () => {
  const [good, bad] = [exported({ trace: 1, id: 1 }), exported({ trace: 1, id: 2 })]
  bad.scopeSpans[0]!.spans[0]!.spanId = 'x'
  const { spans, rejected } = readSpans(exportedTraces.parse({ resourceSpans: [good, bad] }))
  expect([spans.length, rejected]).toEqual([1, 1])
})

test('a parent of zeros is no parent, and one that is no id is rejected', () => {
  const [root, bad] = [exported({ trace: 1, id: 1, parent: 0 }), exported({ trace: 1, id: 2 })]
  bad.scopeSpans[0]!.spans[0]!.parentSpanId = 'a'.repeat(1_000)
  const { spans, rejected } = readSpans(exportedTraces.parse({ resourceSpans: [root, bad] }))
  expect([spans.map(({ span }) => span.parentId), rejected]).toEqual([[undefined], 1])
})

test('a request comes out of its parts as it was', () => {
  const request = {
    resourceSpans: [exported({ trace: 1, id: 1 }), exported({ trace: 2, id: 2, service: 'b' })],
  }
  const { spans } = readSpans(exportedTraces.parse(request))
  expect(toExportRequest(spans.map(({ sent }) => sent))).toEqual(request)
})

test.for([
  ['server', 2, 2],
  ['consumer', 2, 5],
  ['client', 0, 3],
] as const)('a slow %s span whose parent never arrives exports %i spans', ([, count, kind]) => {
  const sent: unknown[] = []
  const collector = new TraceCollector({
    add: ({ span }) => void sent.push(span),
    isSampled: () => false,
    needsCaller: () => false,
  })
  for (let trace = 2; trace < 300; trace++) add(collector, { trace, id: 2, parent: 1, kind })
  add(collector, { trace: 1, id: 3, parent: 2 }, { trace: 1, id: 2, parent: 1, kind, tookMs: 9_000 })
  expect(sent).toMatchObject(Array(count).fill({ traceId: hex(1, 32) }))
})
