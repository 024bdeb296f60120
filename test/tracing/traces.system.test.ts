import { context, propagation, ROOT_CONTEXT, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { W3CTraceContextPropagator } from '@opentelemetry/core'
import {
  BatchSpanProcessor,
  InMemorySpanExporter,
  type ReadableSpan,
  SimpleSpanProcessor,
  TracerProvider,
} from '@opentelemetry/sdk-trace'
import { Hono } from 'hono'
import { afterAll, afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { Dure } from '../../src/app/dure.ts'
import type { BlockRuntime } from '../../src/blocks/core/block-context.ts'
import { idempotent, participant } from '../../src/integrations/hono.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../src/runtime/node/node-time.ts'

const exporter = new InMemorySpanExporter()
const contextManager = new AsyncLocalStorageContextManager().enable()
context.setGlobalContextManager(contextManager)
propagation.setGlobalPropagator(new W3CTraceContextPropagator())
trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }))
afterEach(() => exporter.reset())
// Other files of this process are not traced.
afterAll(() => {
  trace.disable()
  propagation.disable()
  context.disable()
})

const { clock, timer } = nodeTime
const opened = ({
  runtime = nodeTime,
  tracing,
}: {
  readonly runtime?: BlockRuntime
  readonly tracing?: boolean
} = {}): Dure =>
  new Dure(new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })), runtime, {
    tracing,
  })

const inTrace = <Result>(run: () => Promise<Result>): Promise<Result> =>
  trace.getTracer('application').startActiveSpan('request', (span) => run().finally(() => span.end()))

const ended = (name: string): Promise<unknown> =>
  expect.poll(() => exporter.getFinishedSpans().some((span) => span.name === name)).toBe(true)

/** One line per span, indented below its parent. */
function tree(): string[] {
  const spans = exporter.getFinishedSpans()
  const below = (parent: string | undefined, indent: string): string[] =>
    spans
      .filter(({ parentSpanContext }) => parentSpanContext?.spanId === parent)
      .sort((left, right) => (left.name < right.name ? -1 : 1))
      .flatMap((span) => [indent + span.name, ...below(span.spanContext().spanId, `${indent}  `)])
  return below(undefined, '')
}

const found = (name: string): ReadableSpan => exporter.getFinishedSpans().find((span) => span.name === name)!

test('a request and its events, jobs, sagas and calls form one trace across processes', async () => {
  const app = new Hono()
  const sent: (string | null)[] = []
  const dure = opened({
    runtime: {
      ...nodeTime,
      fetch: async (url, init) => {
        const headers = new Headers(init.headers)
        // This mimics an instrumentation of `fetch`.
        propagation.inject(context.active(), headers, { set: (to, name, value) => to.append(name, value) })
        sent.push(headers.get('traceparent'))
        // The other process has no access to the spans of this one.
        return context.with(trace.deleteSpan(context.active()), async () =>
          app.request(url, { ...init, headers }),
        )
      },
    },
  })
  await using _ = dure
  app.use(idempotent(dure, { callerOf: () => 'public' }))
  app.get('/items/*', (c) => dure.lock('item/7', () => c.text('7 left')))
  const notes = dure.keyspace<string>('notes')
  const [orders, mails] = [dure.topic<string>('orders'), dure.queue<string>('mails')]
  const trip = dure.saga('trip', (steps) => steps.step('room 7', () => 'booked'))
  await using _me = await dure.service('stock').register({ url: 'http://stock' })
  await using _worker = await mails.work(async () => {
    await dure.service('stock').fetch('/items/7')
  })
  await using _sagas = await trip.work()
  await using _group = await orders.subscribe('payment', async (event) => {
    await mails.add(event.data)
  })
  await inTrace(() =>
    dure.transact((tx) => {
      tx.put(notes, 'a', 'b')
      tx.publish(orders, 'o-1')
      tx.start(trip, undefined, { id: 't-1' })
    }),
  )
  await ended('process mails')
  await ended('step trip/room *')
  await ended('process orders')
  expect(tree()).toEqual([
    'request',
    '  transact',
    '    process orders',
    '      add mails',
    '        process mails',
    '          GET /items/*',
    '            GET /items/*',
    '              lock',
    '    step trip/room *',
  ])
  expect(sent).toEqual([expect.stringMatching(/^00-[\da-f]{32}-[\da-f]{16}-01$/)])
  expect(found('lock').events.map(({ name }) => name)).toEqual(['acquired'])
  expect(found('process orders').attributes).toMatchObject({ 'messaging.consumer.group.name': 'payment' })
})

test('without a trace there are no spans, and a worker does not inherit the trace in which it was started', async () => {
  await using dure = opened()
  const mails = dure.queue<string>('mails')
  const traces: unknown[] = []
  await using _ = await inTrace(() =>
    mails.work(async () => {
      traces.push(trace.getActiveSpan())
      await dure.transact(() => undefined)
    }),
  )
  await (await mails.add('alice')).result()
  expect(traces).toEqual([undefined])
  expect(tree()).toEqual(['request'])
})

test('each run of a schedule starts a new trace', async () => {
  await using dure = opened({ tracing: true })
  await using _ = await inTrace(async () =>
    dure.schedule('report', { everyMs: 100 }, () => dure.transact(() => undefined)),
  )
  await ended('run report')
  expect(tree().slice(0, 3)).toEqual(['request', 'run report', '  transact'])
})

test("a leadership has a span that records how it ended, and the leader's calls start new traces", async () => {
  await using dure = opened({ tracing: true })
  const lead = async () => {
    await dure.transact(() => undefined)
    throw new Error('no printer')
  }
  await using _ = await inTrace(async () => dure.elect('billing', lead, { onError: () => {} }))
  await ended('lead billing')
  expect(tree()).toEqual(['lead billing', 'request', 'transact'])
  expect(found('lead billing').status).toMatchObject({ code: 2, message: 'no printer' })
})

test('closing the store flushes buffered spans, so that the process can exit right afterwards', async () => {
  const late = new InMemorySpanExporter()
  trace.disable()
  trace.setGlobalTracerProvider(
    new TracerProvider({
      spanProcessors: [new BatchSpanProcessor({ exporter: late }), new SimpleSpanProcessor({ exporter })],
    }),
  )
  // A class instance, like the simulated runtimes and the runtime of a node.
  class OwnRuntime {
    readonly clock = nodeTime.clock
    readonly random = nodeTime.random
    readonly #timers = nodeTime
    timer(delayMs: number, fire: () => void) {
      return this.#timers.timer(delayMs, fire)
    }
  }
  const dure = opened({ runtime: new OwnRuntime(), tracing: true })
  await dure.transact(() => undefined)
  expect(late.getFinishedSpans()).toEqual([])
  await dure.close()
  expect(late.getFinishedSpans().map(({ name }) => name)).toEqual(['transact'])
})

test('the option `tracing` starts traces, and an error is recorded on the span in which it occurred', async () => {
  await using dure = opened({ tracing: true })
  const failing = dure.lock('bill', () =>
    dure.transact(() => {
      throw new RangeError('not enough money')
    }),
  )
  await expect(failing).rejects.toThrow('not enough money')
  expect(tree()).toEqual(['lock', '  transact'])
  expect(found('transact')).toMatchObject({
    status: { code: 2, message: 'not enough money' },
    attributes: { 'error.type': 'RangeError', 'dure.transaction.runs': 1 },
  })
})

test('the spans of a decision and of the projection of its events belong to the trace of the request', async () => {
  await using dure = opened()
  const carts = dure.eventStore('carts', { initial: 0, evolve: (sum, added: number) => sum + added })
  const totals = dure.projection<number, number>('totals', {
    from: carts,
    version: 1,
    handle: ({ data }, view) => view.put('all', data),
  })
  await using _running = await totals.run()
  await inTrace(() => carts.decide('cart-9', () => [1]))
  await ended('project totals')
  expect(tree()).toEqual(['request', '  decide carts', '    project totals'])
})

test('a failed step records the HTTP status of its error', async () => {
  await using dure = opened({ tracing: true })
  const declined = Object.assign(new Error('the card was declined'), { statusCode: 402 })
  const trip = dure.saga('trip', (steps) => steps.step('pay', () => Promise.reject(declined)))
  await using _sagas = await trip.work()
  await trip.start(undefined, { id: 't-1' })
  await ended('step trip/pay')
  expect(found('step trip/pay').attributes).toMatchObject({ 'dure.error.status': 402 })
})

test('the steps of a saga that is started outside of a request are one trace', async () => {
  await using dure = opened({ tracing: true })
  const trip = dure.saga('trip', async (steps) => {
    for (const name of ['room', 'pay']) await steps.step(name, () => 'done')
  })
  await using _sagas = await trip.work()
  await (await trip.start(undefined, { id: 't-1' })).result()
  expect(tree().toSorted()).toEqual(['  step trip/pay', '  step trip/room', 'start trip'])
})

test('reads and writes of a keyspace have spans inside of a trace, such as that of a reservation', async () => {
  await using dure = opened({ tracing: true })
  const seats = dure.keyspace<number>('seats')
  await seats.put('free', 2)
  expect(tree()).toEqual([])
  await dure.reserve('o-1', async () => seats.put('free', (await seats.get('free')).value! - 1))
  expect(tree()).toEqual(expect.arrayContaining(['reserve', '  get seats', '  put seats']))
})

test('the span of a list ends with its loop, and that of a watch when it is ready', async () => {
  await using dure = opened()
  const seats = dure.keyspace<number>('seats')
  for (const key of ['a', 'b', 'c']) await seats.put(key, 1)
  await using _watch = await inTrace(async () => {
    for await (const { key } of seats.list()) {
      if (key === 'b') break
      await seats.get(key)
    }
    const wrong = dure.keyspace('rows').list({ prefix: 'a', to: 'b' })
    await expect(wrong[Symbol.asyncIterator]().next()).rejects.toMatchObject({ code: 'invalid' })
    return seats.watch()
  })
  await ended('watch seats')
  expect(tree()).toEqual(['request', '  get seats', '  list rows', '  list seats', '  watch seats'])
  expect(found('list seats').attributes).toEqual({ 'dure.entries': 2 })
  expect(found('list rows').attributes).toMatchObject({ 'error.type': 'invalid' })
})

test.for(['outside', 'inside'])(
  'a participant whose server started %s a span joins the trace of the reservation',
  async (where) => {
    const startup = trace.getTracer('application').startSpan('startup')
    startup.end()
    const server = where === 'inside' ? trace.setSpan(ROOT_CONTEXT, startup) : ROOT_CONTEXT
    const app = new Hono()
    const fetch = async (url: string, init: RequestInit) => context.with(server, () => app.request(url, init))
    await using dure = opened({ runtime: { ...nodeTime, fetch } })
    app.post('/hold', participant(dure, { try() {}, confirm() {}, cancel() {} }))
    await inTrace(() => dure.reserve('o-1', (parts) => parts.try('http://stock.test/hold')))
    expect(tree().join('\n')).toContain('  reserve\n    POST /hold\n      participant try\n        transact')
    expect(found('participant confirm').spanContext().traceId).toBe(found('request').spanContext().traceId)
  },
)

/** Changes the global through which all copies of the API in a process share the SDK. */
function stubSharedApi(changes: object): void {
  const key = Symbol.for('opentelemetry.js.api.1')
  vi.stubGlobal(key, { ...Reflect.get(globalThis, key), ...changes })
  onTestFinished(() => void vi.unstubAllGlobals())
}

test('an SDK with an older API is reported', async () => {
  const logger = { warn: vi.fn(), error: vi.fn() }
  const store = () => new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
  await new Dure(store(), nodeTime, { logger }).close()
  stubSharedApi({ version: '1.0.0', trace: {} })
  await new Dure(store(), nodeTime, { logger }).close()
  expect(logger.warn.mock.calls).toEqual([
    [expect.anything(), expect.stringContaining('@opentelemetry/api@1.0.0')],
  ])
})

test('close flushes an SDK that has its own copy of the API', async () => {
  const forceFlush = vi.fn()
  stubSharedApi({ trace: { getDelegate: () => ({ forceFlush }) } })
  await opened().close()
  expect(forceFlush).toHaveBeenCalledOnce()
})
