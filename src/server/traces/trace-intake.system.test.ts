import { afterAll, beforeAll, expect, test } from 'vitest'
import { freePorts } from '../../proof/clusters/free-ports.ts'
import { createLog } from '../log/log.ts'
import { type RunningServer, type ServerOptions, startServer } from '../start-server.ts'
import { TraceIntake } from './trace-intake.ts'
import type { TracesJson } from './traces-json.ts'

const servers: RunningServer[] = []
const nodes = [1, 2, 3]

beforeAll(async () => {
  const members = () => servers.map(({ port }, i) => ({ node_id: i + 1, http_address: `127.0.0.1:${port}` }))
  for (const node_id of nodes) {
    const status = () => ({ node_id, members: members(), unreachable: [] })
    const served = {
      node: { status },
      httpHost: '127.0.0.1',
      // The other nodes still send to this port after its server has closed.
      httpPort: (await freePorts(1))[0],
      log: createLog({ write: () => {} }),
    }
    servers.push(await startServer(served as unknown as ServerOptions))
  }
})
afterAll(() => Promise.all(servers.map((server) => server.close({ timeoutMs: 0 }))))

const send = (node: number, trace: number, span: number, headers: Record<string, string> = {}) =>
  fetch(`http://127.0.0.1:${servers[node - 1]!.port}/v1/traces`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify({
      resourceSpans: [
        {
          scopeSpans: [
            {
              spans: [
                {
                  traceId: String(trace).padStart(32, '0'),
                  spanId: String(span).padStart(16, '0'),
                  name: 'GET /',
                  startTimeUnixNano: '1000000',
                  endTimeUnixNano: '2000000',
                },
              ],
            },
          ],
        },
      ],
    }),
  })

const tracesOf = async (node: number): Promise<TracesJson['traces']> => {
  const answer = await fetch(`http://127.0.0.1:${servers[node - 1]!.port}/v1/traces?limit=1000`)
  return ((await answer.json()) as TracesJson).traces
}

test('the spans of a trace are collected on one node, and stay on the receiving node if that one is down', async () => {
  for (let trace = 1; trace <= 20; trace++) for (const node of nodes) await send(node, trace, node)
  await expect
    .poll(async () => (await Promise.all(nodes.map(tracesOf))).flat().map(({ spans }) => spans))
    .toEqual(Array.from({ length: 20 }, () => 3))
  const shares = await Promise.all(nodes.map(async (node) => (await tracesOf(node)).length))
  expect(Math.min(...shares)).toBeGreaterThan(0)

  const begun = [...(await tracesOf(1)), ...(await tracesOf(2))].map(({ trace_id }) => trace_id)
  await servers[2]!.close({ timeoutMs: 0 })
  // Stopping node 3 must not reassign the traces that nodes 1 and 2 hold: new spans must still join them there.
  for (let trace = 1; trace <= 20; trace++) await send(1, trace, 9)
  await expect
    .poll(async () => {
      const found = (await Promise.all([1, 2].map(tracesOf))).flat()
      return [
        found.length,
        found
          .filter(({ spans }) => spans === 4)
          .map(({ trace_id }) => trace_id)
          .sort(),
      ]
    })
    .toEqual([20, begun.sort()])
  for (let trace = 101; trace <= 120; trace++) await send(1, trace, 1)
  await expect
    .poll(
      async () =>
        (await Promise.all([1, 2].map(tracesOf))).flat().filter(({ trace_id }) => Number(trace_id) > 100)
          .length,
    )
    .toBe(20)
})

test('spans that are addressed to another node are refused', async () => {
  expect((await send(1, 500, 1, { 'x-dure-node': '2' })).status).toBe(400)
})

test('spans that cannot be serialized for another node stay on the receiving node', async () => {
  const members = [{ node_id: 2, http_address: `127.0.0.1:${servers[1]!.port}` }]
  const intake = new TraceIntake({ status: () => ({ node_id: 1, members, unreachable: [] }) as never })
  const more: unknown = JSON.parse('['.repeat(50_000) + ']'.repeat(50_000))
  const spans = Array.from({ length: 20 }, (_, i) => ({
    traceId: String(i + 600).padStart(32, '0'),
    spanId: '1'.repeat(16),
    name: 'GET /',
    startTimeUnixNano: '1',
    endTimeUnixNano: '2',
    more,
  }))
  intake.take({ resourceSpans: [{ scopeSpans: [{ spans }] }] })
  await expect.poll(() => intake.statistics.received).toBe(20)
})
