import { afterAll, beforeAll, expect, test } from 'vitest'
import { createLog } from '../../server/log/log.ts'
import { type RunningServer, type ServerOptions, startServer } from '../../server/start-server.ts'
import { runInProcess } from '../testing/run-in-process.ts'

let server: RunningServer
beforeAll(async () => {
  const log = createLog({ write: () => {} })
  const served = {
    node: { status: () => ({ node_id: 1, members: [], unreachable: [] }) },
    httpHost: '127.0.0.1',
    httpPort: 0,
    allowFaults: false,
    log,
  }
  server = await startServer(served as unknown as ServerOptions)
})
afterAll(() => server.close({ timeoutMs: 0 }))

const run = (...args: readonly string[]) =>
  runInProcess(['--base-port', String(server.port), '--node', '1', ...args])

const ID = '4bf92f3577b34da6a3ce929d0e0e4736'
const text = (value: string) => ({ stringValue: value })

/** Builds the OTLP export of one span. `id` and `parent` are single digits, which are repeated to form the span ids. */
function exported(service: string, id: string, parent: string, rest: object) {
  const span = {
    traceId: ID,
    spanId: id.repeat(16),
    parentSpanId: parent.repeat(16),
    kind: 2,
    startTimeUnixNano: '1800000000000000000',
    endTimeUnixNano: '1800000000480000000',
    ...rest,
  }
  const resource = { attributes: [{ key: 'service.name', value: text(service) }] }
  return { resource, scopeSpans: [{ spans: [span] }] }
}

const send = (body: unknown, type = 'application/json') =>
  fetch(`http://127.0.0.1:${server.port}/v1/traces`, {
    method: 'POST',
    headers: { 'content-type': type },
    body: JSON.stringify(body),
  })

test('received traces are listed, shown with a summary of their failure, and counted in the service graph', async () => {
  expect((await run('trace', 'list')).stderr).toContain('OTEL_EXPORTER_OTLP_ENDPOINT')
  const stock = exported('stock', '2', '1', {
    // User-supplied text must not control the terminal.
    name: 'GET /items/*\u001b[2J',
    attributes: [{ key: 'error.type', value: text('500') }],
    status: { code: 2 },
  })
  const sent = await send({ resourceSpans: [stock, exported('orders', '1', '', { name: 'POST /orders' })] })
  expect([sent.status, await sent.json()]).toEqual([200, {}])

  const { stdout, stderr } = await run('trace', 'list', '--errors')
  expect(stderr).toContain('only the traces that the nodes still retain')
  expect(stdout).toMatch(
    /^TRACE +TIMES .*\n4bf92f3577b3 +1 .* 480 ms +orders +POST \/orders +The call "GET \/items\/\*/,
  )
  const shown = await run('trace', 'show', '4bf92')
  expect(shown.stdout).toMatch(/^The call "GET .*" from orders to stock failed: status 500\n\nSERVICE /)
  expect(shown.stdout).toMatch(/\norders +POST \/orders .*\nstock + {2}GET \/items/)
  expect(shown.stdout).not.toContain('\u001b')
  expect((await run('service', 'graph')).stdout).toMatch(
    /\norders +stock +1 +1 .*\n\nerrors .* originated in stock \(1\)\n$/,
  )
})

test('errors that differ only in an id are grouped on one line, but different statuses are not', async () => {
  const failed = (digit: string, rest: object) => {
    const { resource, scopeSpans } = exported('bills', digit, '', { name: 'POST /bills', ...rest })
    const [span] = scopeSpans[0]!.spans
    return { resource, scopeSpans: [{ spans: [{ ...span, traceId: digit.repeat(32) }] }] }
  }
  const messages = ['order o-17 is gone', 'order 4f0c-a2 is gone', 'status 500', 'status 404']
  const resourceSpans = messages.map((message, i) => failed(`${i + 3}`, { status: { code: 2, message } }))
  expect((await send({ resourceSpans })).status).toBe(200)
  const { stdout } = await run('trace', 'list', '--errors')
  const lines = stdout.split('\n').filter((line) => line.includes('POST /bills'))
  expect(lines.map((line) => line.split(/ +/)[1]).toSorted()).toEqual(['1', '1', '2'])
})

test('each outage has a line with its first error, even after more than a thousand later failures', async () => {
  const call = (afterMs: number, message: string) =>
    exported('shop', '1', '', {
      name: 'GET /',
      traceId: String(afterMs + 1).padStart(32, 'a'),
      status: { code: 2, message },
      attributes: [{ key: 'peer.service', value: text('mail') }],
      startTimeUnixNano: `${1_700_000_000_000 + afterMs}000000`,
      endTimeUnixNano: `${1_700_000_001_000 + afterMs}000000`,
    })
  const first = [call(0, 'no answer'), call(3_000, 'gone'), call(6_000, 'status 404'), call(20_000, 'alone')]
  const later = Array.from({ length: 1_100 }, (_, i) => call(60_000 + i, 'gone'))
  await send({ resourceSpans: [...first, ...later] })
  const { stdout } = await run('trace', 'list', '--errors')
  expect(stdout.match(/^\w+ +mail .*/gm)).toEqual([
    expect.stringMatching(/ 4\.0 s +2 +no answer$/),
    expect.stringMatching(/ 2\.1 s +1,100 +gone$/),
  ])
})

test('refusals are not outages, but a job that fails after a refused request is one', async () => {
  const status = (key: string, intValue: number) => ({ attributes: [{ key, value: { intValue } }] })
  const later = { endTimeUnixNano: '1800000001000000000' }
  const cases = [
    ['declined', 402, {}],
    ['unshippable', 202, { ...later, ...status('dure.error.status', 422) }],
    ['broken', 500, {}],
    ['overloaded', 429, {}],
    ['background', 409, later],
  ] as const
  const resourceSpans = cases.flatMap(([service, code, rest], i) =>
    ['b', 'c'].flatMap((digit) => {
      const common = { traceId: `${i}`.padStart(32, digit), name: 'POST /' }
      return [
        exported(service, '1', '', { ...common, ...status('http.response.status_code', code) }),
        exported(service, '2', '1', { ...common, status: { code: 2, message: 'no' }, ...rest }),
      ]
    }),
  )
  await send({ resourceSpans })
  const outages = (await run('trace', 'list', '--errors')).stdout.split('OUTAGE OF')[1]!
  const services = cases.map(([service]) => service)
  expect(services.filter((service) => outages.includes(service))).toEqual([
    'broken',
    'overloaded',
    'background',
  ])
})

test('unknown traces, invalid trace ids and malformed exports are refused with advice', async () => {
  expect(await run('trace', 'show', 'ffff')).toMatchObject({
    code: 64,
    stderr: expect.stringContaining('dure trace list'),
  })
  expect((await run('trace', 'show', '../status')).stderr).toContain('is not a trace id')
  const other = await send({}, 'text/plain')
  expect([other.status, await other.text()]).toEqual([400, expect.stringContaining('application/x-protobuf')])
  expect((await send({ resourceSpans: 7 })).status).toBe(400)
})
