import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { context, SpanKind, SpanStatusCode, type Tracer, trace } from '@opentelemetry/api'
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-http'
import { SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import { expect, test, vi } from 'vitest'
import { Dure } from '../../src/app/dure.ts'
import { sendTraces } from '../../src/app/send-traces.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../src/runtime/node/node-time.ts'
import { exportedTraces, type ReadSpan, readSpans } from '../../src/server/traces/otlp.ts'
import { flushSpans } from '../../src/tracing/flush-spans.ts'
import { contextOfParent } from '../../src/tracing/trace-parent.ts'

async function startCollector() {
  const server = createServer(async (request, response) => {
    const { spans } = readSpans(exportedTraces.parse(JSON.parse(await text(request))))
    if (collector.status === 200) collector.spans.push(...spans)
    collector.asked = `${request.url} ${request.headers.authorization}`
    response.writeHead(collector.status, { connection: 'close' }).end('{}')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const collector = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    status: 200,
    asked: '',
    spans: [] as ReadSpan[],
    [Symbol.asyncDispose]: (): Promise<void> => server[Symbol.asyncDispose](),
  }
  return collector
}

const caller = (flags: string) => contextOfParent(`00-${'a'.repeat(32)}-${'b'.repeat(16)}-${flags}`)!

function useWholeApi(tracer: Tracer): void {
  const ms = 1_700_000_000_000
  const attributes = { 'a"\n': '서울\\', count: 3, share: 0.5, is: false, list: ['a', 'b'] }
  const links = [{ context: trace.getSpanContext(caller('01'))!, attributes }]
  const span = tracer.startSpan(
    'a',
    { kind: SpanKind.CLIENT, startTime: ms, attributes, links },
    caller('01'),
  )
  span
    .updateName('"b"')
    .setAttribute('count', 4)
    .setAttributes({ more: 1 })
    .addEvent('c', new Date(ms + 1))
  span.recordException({ name: 'Refused', message: 'no', stack: 'here' }, ms + 2)
  span.setStatus({ code: SpanStatusCode.ERROR, message: 'no' }).setStatus({ code: SpanStatusCode.UNSET })
  span.end([ms / 1_000, 5e6])
  span.setAttribute('late', 1).end()
  tracer.startSpan('not sampled', {}, caller('00')).end()
}

test('a span is exported exactly as the OpenTelemetry SDK exports it', async () => {
  await using collector = await startCollector()
  const exporter = new OTLPTraceExporter({ url: collector.url })
  const sdk = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] })
  useWholeApi(sdk.getTracer('app'))
  await sdk.shutdown()
  const sender = sendTraces({ service: 'orders', url: collector.url })
  useWholeApi(trace.getTracer('app'))
  await sender[Symbol.asyncDispose]()
  const compared = (key: string, value: unknown) => (/^(dropped|flags|spanId)/.test(key) ? undefined : value)
  const spans = collector.spans.map(({ sent }) =>
    JSON.parse(JSON.stringify([sent.scope, sent.span], compared)),
  )
  expect(spans).toEqual([spans[0], spans[0]])
})

test("spans of blocks are children of the application's spans, and closing the store flushes them", async () => {
  await using collector = await startCollector()
  await using _sender = sendTraces({
    service: 'orders',
    url: collector.url,
    headers: { authorization: 'Bearer a' },
  })
  const dure = new Dure(new ReferenceStore(new ReferenceModel()))
  const later = await trace.getTracer('app').startActiveSpan('request', async (span) => {
    await dure.keyspace('seats').put('a', 1)
    span.end()
    return context.bind(context.active(), (key: string) => dure.keyspace('seats').get(key))
  })
  await later('a')
  await dure.close()
  const spans = Object.fromEntries(collector.spans.map(({ span }) => [span.name, span]))
  const below = { service: 'orders', traceId: spans.request!.traceId, parentId: spans.request!.spanId }
  expect(spans).toMatchObject({ 'put seats': below, 'get seats': below })
  expect(collector.asked).toBe('/v1/traces Bearer a')
})

test('an ES module needs no flag, and its spans are sent when it ends without closing anything', async () => {
  await using collector = await startCollector()
  const source = (path: string) => JSON.stringify(new URL(`../../src/${path}`, import.meta.url))
  const program = `
    import { sendTraces } from ${source('app/send-traces.ts')}
    import { inSpan } from ${source('tracing/in-span.ts')}
    sendTraces({ service: 'orders', url: '${collector.url}' })
    await inSpan({ isTraced: true }, { name: 'last' }, async () => {})`
  await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program])
  expect(collector.spans.map(({ span }) => span.name)).toEqual(['last'])
})

test('spans wait for a busy collector up to a limit, and those that are lost are counted', async () => {
  using warned = vi.spyOn(process, 'emitWarning').mockReturnValue()
  await using collector = await startCollector()
  await using sender = sendTraces({ service: 'orders', url: collector.url })
  for (const [status, count] of [
    [503, 10_001],
    [503, 1],
    [200, 0],
    [403, 3],
    [200, 0],
  ] as const) {
    collector.status = status
    for (let i = 0; i < count; i++) trace.getTracer('app').startSpan('a').end()
    await flushSpans(nodeTime, 60_000)
  }
  expect(new Set(collector.spans.map(({ span }) => span.spanId)).size).toBe(10_000)
  expect([collector.spans.length, sender.droppedSpans]).toEqual([10_000, 5])
  expect(warned.mock.calls.flat()).toEqual(
    ['dropped', 'answered 503', 'answered 403'].map((part) => expect.stringContaining(part)),
  )
})

test('wrong options and a second tracer are refused', async () => {
  await using collector = await startCollector()
  const { url } = collector
  expect(() => sendTraces({ service: '', url })).toThrow('pass its name')
  expect(() => sendTraces({ service: 'a', url: url.slice('http://'.length) })).toThrow('not an HTTP address')
  const withHeaders = (headers: unknown) => () => sendTraces({ service: 'a', url, headers: headers as never })
  expect(withHeaders({ authorization: undefined })).toThrow('the header "authorization"')
  expect(withHeaders({ authorization: 'Bearer secret\n' })).toThrow(/^(?!.*secret).*"authorization"/s)
  for (const wrong of ['Bearer a', new Headers(), null]) expect(withHeaders(wrong)).toThrow('pass an object')
  await using _sender = sendTraces({ service: 'a', url })
  expect(() => sendTraces({ service: 'b', url })).toThrow('has a tracer already')
})
