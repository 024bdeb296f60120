import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { exportedTraces, readSpans } from './otlp.ts'
import { TraceCollector } from './trace-collector.ts'
import { TraceExport } from './trace-export.ts'

interface Received {
  readonly path: string | undefined
  readonly body: unknown
}

/** A fake collector that responds with the given statuses. */
async function collectorThat(answers: number[]) {
  const received: Received[] = []
  const server = createServer(async (request, response) => {
    const text = (await request.toArray()).join('')
    received.push({ path: request.url, body: JSON.parse(text) })
    response.writeHead(answers.shift() ?? 202).end()
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  return { url, received, [Symbol.dispose]: () => void server.close() }
}

const spanOf = (trace: string, id: string, rest: object = {}) => ({
  traceId: trace.repeat(32),
  spanId: id.repeat(16),
  name: 'GET /',
  kind: 2,
  startTimeUnixNano: '1800000000000000000',
  endTimeUnixNano: '1800000000480000000',
  ...rest,
})

const read = (...spans: readonly object[]) => readOf('shop', spans)
const readOf = (service: string, spans: readonly object[]) => {
  const resource = { attributes: [{ key: 'service.name', value: { stringValue: service } }] }
  return readSpans(exportedTraces.parse({ resourceSpans: [{ resource, scopeSpans: [{ spans }] }] })).spans
}
const failed = { status: { code: 2, message: 'no money' } }

test('a whole trace is exported once one of its spans fails, and other traces are not', async () => {
  using other = await collectorThat([])
  const passingOn = new TraceExport({ url: other.url, share: 0 }, { warn: vi.fn() })
  const collector = new TraceCollector(passingOn)
  collector.add(read(spanOf('a', '2', { parentSpanId: '1'.repeat(16) }), spanOf('b', '1')))
  collector.add(read(spanOf('a', '1', failed)))
  await passingOn.close()
  const [first] = other.received
  expect(first?.path).toBe('/v1/traces')
  expect(first?.body).toMatchObject({
    resourceSpans: [
      { scopeSpans: [{ spans: [{ spanId: '2'.repeat(16) }] }] },
      { scopeSpans: [{ spans: [{ spanId: '1'.repeat(16), status: failed.status }] }] },
    ],
  })
  expect(other.received).toHaveLength(1)
})

test('Zipkin gets its own format; permanently refused spans are not resent, and temporarily refused ones are', async () => {
  using zipkin = await collectorThat([503, 202, 400])
  const warn = vi.fn()
  const passingOn = new TraceExport({ url: new URL('/api/v2/spans', zipkin.url), share: 1 }, { warn })
  const collector = new TraceCollector(passingOn)
  collector.add(read(spanOf('a', '1', failed)))
  await passingOn.close()
  await passingOn.close()
  expect(zipkin.received).toHaveLength(2)
  expect(zipkin.received[1]?.body).toEqual([
    {
      traceId: 'a'.repeat(32),
      id: '1'.repeat(16),
      name: 'GET /',
      kind: 'SERVER',
      timestamp: 1.8e15,
      duration: 480_000,
      localEndpoint: { serviceName: 'shop' },
      annotations: [],
      tags: { error: 'no money' },
    },
  ])
  collector.add(read(spanOf('b', '1')))
  await passingOn.close()
  await passingOn.close()
  expect(zipkin.received).toHaveLength(3)
  expect([passingOn.passedOn, passingOn.dropped, warn.mock.calls.length]).toEqual([1, 1, 2])
})

test('Zipkin receives the publisher of an event, even if that span comes after the handler’s', async () => {
  using zipkin = await collectorThat([])
  const url = new URL('/api/v2/spans', zipkin.url)
  const passingOn = new TraceExport({ url, share: 1 }, { warn: vi.fn() })
  const collector = new TraceCollector(passingOn)
  const handled = (id: string) => readOf('mail', [spanOf('a', id, { kind: 5, parentSpanId: '1'.repeat(16) })])
  for (const spans of [handled('2'), read(spanOf('a', '1')), handled('3')]) collector.add(spans)
  await passingOn.close()
  const sent = zipkin.received[0]!.body as { id: string; remoteEndpoint?: { serviceName: string } }[]
  const callers = sent.map(({ id, remoteEndpoint }) => `${id[0]} ${remoteEndpoint?.serviceName ?? '-'}`)
  expect(callers).toEqual(['2 -', '2 shop', '1 -', '3 shop'])
})

test('closing waits only one second for a collector that does not respond', async () => {
  const { exporter } = exporting('1')
  vi.stubGlobal('fetch', async (_url: URL, { signal }: { readonly signal: AbortSignal }) => {
    await once(signal, 'abort')
    throw signal.reason
  })
  const closed = vi.fn()
  void exporter.close().then(closed)
  await vi.advanceTimersByTimeAsync(1_000)
  expect(closed).toHaveBeenCalled()
  expect(exporter.passedOn).toBe(0)
})

test('fields that are null or of another type do not stop the spans for a Zipkin', async () => {
  using zipkin = await collectorThat([])
  const url = new URL('/api/v2/spans', zipkin.url)
  const passingOn = new TraceExport({ url, share: 1 }, { warn: vi.fn() })
  const odd = [{ events: null }, { events: [null] }, { kind: { toString: 1 } }]
  new TraceCollector(passingOn).add(read(...odd.map((rest, i) => spanOf('a', `${i + 1}`, rest))))
  await passingOn.close()
  expect(passingOn.passedOn).toBe(3)
})

test('spans that cannot be serialized are counted as lost, and later ones are exported', async () => {
  using other = await collectorThat([])
  const passingOn = new TraceExport({ url: other.url, share: 1 }, { warn: vi.fn() })
  for (const rest of [{ more: JSON.parse('['.repeat(50_000) + ']'.repeat(50_000)) }, {}]) {
    passingOn.add(read(spanOf('a', '1', rest))[0]!.sent)
    await passingOn.close()
  }
  expect([passingOn.dropped, passingOn.passedOn]).toEqual([1, 1])
})

/**
 * Creates an exporter on a virtual clock, and queues one span for each digit of `ids`. A fake collector answers with
 * `responses` in order, and then with status 200.
 */
function exporting(ids: string, ...responses: Response[]) {
  vi.useFakeTimers({ now: 0 })
  const sentAtMs: number[] = []
  vi.stubGlobal('fetch', async () => {
    sentAtMs.push(Date.now())
    return responses.shift() ?? Response.json({})
  })
  onTestFinished(() => void vi.useRealTimers().unstubAllGlobals())
  const warn = vi.fn()
  const exporter = new TraceExport({ url: new URL('http://127.0.0.1:1'), share: 1 }, { warn })
  for (const { sent } of read(...[...ids].map((id) => spanOf('a', id)))) exporter.add(sent)
  return { exporter, sentAtMs, warn }
}
const refusal = (status: number, headers = {}) => new Response(null, { status, headers })

test.for([400, 408, 413, 429, 500, 501, 502, 503, 504])(
  'OTLP decides whether %i is retried',
  async (status) => {
    const { exporter, sentAtMs } = exporting('1', refusal(status))
    await vi.advanceTimersByTimeAsync(60_000)
    const expected = [429, 502, 503, 504].includes(status) ? [2, 1, 0] : [1, 0, 1]
    expect([sentAtMs.length, exporter.passedOn, exporter.dropped]).toEqual(expected)
  },
)

test.for([
  ['20', 21_000],
  [new Date(50_000).toUTCString(), 50_000],
  ['99999999999', 301_000],
] as const)('a retry waits for Retry-After: %s', async ([header, atMs]) => {
  const { sentAtMs } = exporting('1', refusal(429, { 'retry-after': header }))
  await vi.advanceTimersByTimeAsync(400_000)
  expect(sentAtMs).toEqual([1_000, atMs])
})

test('without a valid Retry-After, retries back off exponentially and are logged once', async () => {
  const refusals = Array.from({ length: 7 }, () => refusal(503, { 'retry-after': 'soon' }))
  const { sentAtMs, warn } = exporting('1', ...refusals)
  await vi.advanceTimersByTimeAsync(400_000)
  for (const [i, nominalMs] of [1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000].entries()) {
    expect(sentAtMs[i + 1]! - sentAtMs[i]!).toBeGreaterThanOrEqual(nominalMs / 2)
    expect(sentAtMs[i + 1]! - sentAtMs[i]!).toBeLessThanOrEqual(nominalMs)
  }
  expect(warn).toHaveBeenCalledOnce()
})

test.for([
  [{ rejectedSpans: '1', errorMessage: 'too old' }, 1, ['1 of 3 spans were rejected: too old']],
  [{ rejectedSpans: 9 }, 3, ['3 of 3 spans were rejected: no reason was given']],
  [{ errorMessage: 'use gzip' }, 0, ['use gzip']],
  [{}, 0, []],
] as const)('the partial success %j is counted, and not retried', async ([partialSuccess, lost, logged]) => {
  const { exporter, sentAtMs, warn } = exporting('123', Response.json({ partialSuccess }))
  await vi.advanceTimersByTimeAsync(60_000)
  expect([sentAtMs.length, exporter.passedOn, exporter.dropped]).toEqual([1, 3 - lost, lost])
  expect(warn.mock.calls.map(([, { problem }]) => problem)).toEqual(logged)
})

test('closing does not repeat a request that is in flight', async () => {
  const { exporter, sentAtMs } = exporting('1')
  vi.advanceTimersByTime(1_000)
  await exporter.close()
  expect([sentAtMs.length, exporter.passedOn]).toEqual([1, 1])
})
