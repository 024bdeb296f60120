import { Agent, request } from 'node:http'
import { json } from 'node:stream/consumers'
import type { RemoteJob, TicketResult } from '../../../src/blocks/queue/remote/remote-types.ts'
import type { JobHandler } from '../job-queues.ts'

/** Two batches are in flight, so that one is claimed while the other is completed. */
const LOOPS = 2
const WAIT_MS = 20_000

/** A worker that uses only the HTTP API of a node, as one in another language would. */
export function startHttpWorker(
  address: string,
  { queue, concurrency }: { readonly queue: string; readonly concurrency: number },
  handler: JobHandler,
): AsyncDisposable {
  const agent = new Agent({ keepAlive: true })
  const stopping = new AbortController()
  const post = <Body>(action: string, body: object, signal?: AbortSignal): Promise<Body> =>
    new Promise((resolve, reject) => {
      const options = { method: 'POST', agent, signal, headers: { 'content-type': 'application/json' } }
      request(`http://${address}/v1/queues/${queue}/${action}`, options, (response) => {
        json(response).then((parsed) => {
          if (response.statusCode === 200) resolve(parsed as Body)
          else reject(new Error(`${action} failed: ${JSON.stringify(parsed)}`))
        }, reject)
      })
        .on('error', reject)
        .end(JSON.stringify(body))
    })
  const loop = async (): Promise<void> => {
    const { signal } = stopping
    const claim = { max: Math.ceil(concurrency / LOOPS), wait_ms: WAIT_MS }
    while (!signal.aborted) {
      const { jobs } = await post<{ jobs: RemoteJob<object>[] }>('claim', claim, signal).catch(
        (error: unknown) => {
          if (signal.aborted) return { jobs: [] }
          throw error
        },
      )
      if (jobs.length === 0) continue
      await Promise.all(jobs.map(({ data }) => handler(data)))
      const tickets = jobs.map(({ id, token }) => ({ id, token }))
      const { results } = await post<{ results: TicketResult[] }>('complete', { jobs: tickets })
      const refused = results.find(({ ok }) => !ok)
      if (refused !== undefined) throw new Error(`a completion was refused: ${JSON.stringify(refused)}`)
    }
  }
  const loops = Promise.all(Array.from({ length: LOOPS }, loop))
  return {
    async [Symbol.asyncDispose]() {
      stopping.abort()
      await loops
      agent.destroy()
    },
  }
}
