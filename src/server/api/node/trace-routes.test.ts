import { expect, test } from 'vitest'
import { TraceCollector } from '../../traces/trace-collector.ts'
import { routerOf } from '../router.ts'
import { traceRoutes } from './trace-routes.ts'

test('slow traces, which are retained longer than others, do not skew the usual duration of a call', async () => {
  const collector = new TraceCollector()
  const idOf = (trace: number) => trace.toString(16).padStart(32, '0')
  for (let trace = 1; trace <= 30_000; trace++) {
    const span = {
      traceId: idOf(trace),
      spanId: '1'.repeat(16),
      parentId: undefined,
      error: undefined,
      details: {},
      service: 'stock',
      name: 'GET /',
      startMs: trace,
      tookMs: trace % 200 === 0 ? 400 : 9,
    }
    collector.add([{ span, sent: { resource: {}, scope: {}, span: {} } }])
  }
  const routes = routerOf(traceRoutes, { dependenciesOf: () => ({ traces: { collector } }) as never })
  const get = async (path: string) => (await routes.request(path)).json()
  const finding = 'The span "GET /" in stock took 400 ms of the total 400 ms. It usually takes 9 ms.'
  expect(await get(`/v1/traces/${idOf(30_000)}`)).toMatchObject({
    finding,
    finding_parts: { call: 'stock, GET /', self_ms: 400, total_ms: 400, usual_ms: 9 },
  })
  expect(await get('/v1/traces?order=slowest&limit=1')).toMatchObject({ traces: [{ finding }] })
})
