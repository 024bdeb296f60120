import { Socket } from 'node:net'
import { context, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { TracerProvider } from '@opentelemetry/sdk-trace'
import pg from 'pg'
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest'
import { open } from '../../../src/app/open.ts'
import { postgres as postgresDatabase } from '../../../src/entries/databases.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { type TestPostgres, testCluster, testPostgres } from '../../../src/entries/testing.ts'

/** A call of a driver. `parent` is undefined if it has no span, and `none` if it has started a trace. */
const calls: { readonly text: string; readonly parent: string | undefined }[] = []
const tracer = trace.getTracer('application')
const PATIENT = { timeout: 60_000 }
let server: TestPostgres
let schemas = 0

/** Like OpenTelemetry's instrumentations, starts a span in the active context for each call of the method. */
function instrument(prototype: object, method: string): void {
  const target = prototype as Record<string, (...given: unknown[]) => unknown>
  const original = target[method]!
  vi.spyOn(target, method).mockImplementation(function (this: unknown, ...given) {
    const first = given[0] as { readonly text?: string } | string | undefined
    const text = typeof first === 'string' ? first : (first?.text ?? method)
    const parent = (trace.getActiveSpan() as { readonly name?: string } | undefined)?.name ?? 'none'
    calls.push({ text, parent: tracer.startSpan(method).isRecording() ? parent : undefined })
    return original.apply(this, given)
  })
}

beforeAll(async () => {
  server = await testPostgres()
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
  trace.setGlobalTracerProvider(new TracerProvider())
}, PATIENT.timeout)
beforeEach(() => {
  calls.length = 0
  instrument(pg.Client.prototype, 'query')
  instrument(pg.Pool.prototype, 'connect')
  instrument(Socket.prototype, 'connect')
  return () => void vi.restoreAllMocks()
})
afterAll(async () => {
  trace.disable()
  context.disable()
  await server.close()
})

const engine = () => postgres({ url: server.urls[0]!, schema: `spans_${++schemas}` })
const traced = () => calls.filter(({ parent }) => parent !== undefined)
const inRequest = <Result>(run: () => Promise<Result>): Promise<Result> =>
  tracer.startActiveSpan('request', (span) => run().finally(() => span.end()))

/** Forgets the earlier calls, and waits until a statement has matched each pattern. */
async function awaitStatements(...patterns: readonly RegExp[]): Promise<void> {
  calls.length = 0
  const missing = () => patterns.filter((each) => !calls.some(({ text }) => each.test(text)))
  await expect.poll(missing, { timeout: PATIENT.timeout / 2 }).toEqual([])
}

test('idle workers, registrations, replica checks and recovery start no traces', PATIENT, async () => {
  await using dure = await open({ engine: engine(), livenessTimeoutMs: 3_000 })
  await dure.queue('mails').work(() => {})
  await dure.topic('orders').subscribe('billing', () => {})
  await dure.saga('trip', async () => {}).work()
  await dure.service('stock').register({ url: 'http://127.0.0.1:1' })
  expect(traced()).toEqual([])

  const replicated = dure.databases({ primary: server.urls[0]! })
  await replicated.pool.query('select 1')
  await using pool = Object.assign(new pg.Pool({ connectionString: server.urls[0] }), {
    [Symbol.asyncDispose]: (): Promise<void> => pool.end(),
  })
  await using joined = dure.databases({ shop: postgresDatabase(pool) })
  await joined.transact(({ shop }) => shop.query('select 1'))
  await awaitStatements(/poll_expiry/, /\.lease set due/, /pg_is_in_recovery/, /pg_prepared_xacts/)
  expect(traced()).toEqual([])
})

test(
  'a request has the statements of its calls, but not the background work that they start',
  PATIENT,
  async () => {
    await using dure = await open({ engine: engine(), livenessTimeoutMs: 3_000 })
    const mails = dure.queue<string>('mails')
    await inRequest(async () => {
      await mails.work(() => {})
      await (await mails.add('alice')).result()
      expect(traced().map(({ parent }) => parent)).toContain('add mails')
      await awaitStatements(/poll_expiry/, /\.lease set due/)
      expect(traced()).toEqual([])
    })
  },
)

test(
  "a handler's statements keep their spans, also on a connection that Dure has opened",
  PATIENT,
  async () => {
    const pool = new pg.Pool({ connectionString: server.urls[0] })
    const dure = await open({ engine: postgres({ pool, schema: `spans_${++schemas}` }) })
    const mails = dure.queue<string>('mails')
    await mails.work(async (job) => {
      await using client = Object.assign(await pool.connect(), {
        [Symbol.dispose]: (): void => client.release(),
      })
      // The callback runs in the context of the socket.
      await new Promise((resolve) =>
        client.query(`select '${job.data}'`, () => client.query('select 2', resolve)),
      )
    })
    await (await mails.add('untraced')).result()
    expect(traced()).toContainEqual({ text: "select 'untraced'", parent: 'none' })
    expect(traced().map(({ text }) => text)).toContain('select 2')
    await inRequest(async () => (await mails.add('traced')).result())
    expect(traced()).toContainEqual({ text: "select 'traced'", parent: 'process mails' })
    await dure.close()
    await pool.end()
  },
)

test("a worker's connections to a cluster start no traces", PATIENT, async () => {
  await using cluster = await testCluster({ nodes: 1 })
  calls.length = 0
  await using dure = await open({ connect: cluster.addresses })
  await dure.queue('mails').work(() => {})
  await dure.queue('mails').add('alice')
  expect(calls).not.toEqual([])
  expect(traced()).toEqual([])
})
