import { expect } from 'vitest'
import type { Program } from './project.ts'

/** Well below the 25 seconds for which `dure.close()` would wait for a request. */
const SHUTDOWN_MS_MAX = 20_000

/** The routes of `testdata/slow-work.cjs` in each framework. */
const routes: Readonly<Record<string, string>> = {
  express: `
    app.post('/results/:kind', idempotent(dure, { callerOf: () => 'public' }), (request, response, next) => {
      work.result(request.params.kind).then((result) => response.send(result), next)
    })
    app.get('/events', idempotent(dure, { callerOf: () => 'public' }), (_request, response) => work.stream(response))`,
  fastify: `
    app.post('/results/:kind', (request) => work.result(request.params.kind))
    app.get('/events', (_request, reply) => void (reply.hijack(), work.stream(reply.raw)))`,
  hono: `
    app.post('/results/:kind', idempotent(dure, { callerOf: () => 'public' }), async (c) => c.text(await work.result(c.req.param('kind'))))
    app.get('/events', async (c) => {
      await work.stream(c.env.outgoing)
      return c.body(null, 200, { 'x-hono-already-sent': 'true' })
    })`,
}

/** Adds those routes to the server of a guide. */
export const withSlowRoutes = (framework: string, server: string): string =>
  server.replace(
    /^app\.post/m,
    `const work = await (await import('./slow-work.cjs')).slowWork(dure)\n${routes[framework]}\n$&`,
  )

/** Stops a server while an event stream is open, and routes await jobs that are quick, slow and never run. */
export async function stopWithOpenRequests(server: Program, url: string): Promise<number | string> {
  const stream = (await fetch(`${url}/events`)).body!.pipeThrough(new TextDecoderStream()).getReader()
  expect((await stream.read()).value).toBe('data: waiting\n\n')
  const request = async (kind: string): Promise<string> => {
    const response = await fetch(`${url}/results/${kind}`, {
      method: 'POST',
      headers: { 'idempotency-key': kind },
    })
    return response.text()
  }
  const cutOff = Promise.allSettled([request('never'), request('8000')])
  await server.printed(/awaiting never/)
  await server.printed(/started a job of 8000 ms/)
  const quick = request('1000')
  await server.printed(/started a job of 1000 ms/)

  const startMs = performance.now()
  const [ending, answer] = await Promise.all([server.stop(), quick, cutOff])
  expect(performance.now() - startMs, server.output()).toBeLessThan(SHUTDOWN_MS_MAX)
  expect(answer).toBe('rendered')
  expect(server.output()).toContain('finished a job of 8000 ms')
  expect(server.output()).not.toContain('close-timed-out')
  return ending
}
