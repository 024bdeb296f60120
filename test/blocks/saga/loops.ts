import type { Steps } from '../../../src/entries/index.ts'
import { HOUR, MINUTE, start } from '../../support/virtual-dure.ts'

export const options = { undoOn: [], retryForMs: 23 * HOUR }

/** Starts the run `loop/a`. `deploy` replaces its worker with one for other code, and lets five minutes pass. */
export async function startLoop<Input>(first: (steps: Steps, input: Input) => unknown, input?: Input) {
  const { dure, logged } = await start()
  const define = (body: typeof first) => dure.saga('loop', body, options)
  let worker = await define(first).work()
  const run = await define(first).start(input as Input, { id: 'a' })
  const settle = () => dure.advance(5 * MINUTE)
  const close = () => worker.close()
  return {
    dure,
    logged,
    run,
    define,
    settle,
    close,
    state: async () => (await run.state({ results: true }))!,
    async deploy(body = first) {
      await close()
      worker = await define(body).work()
      await settle()
    },
    /** Sends messages such as `add tea`. */
    async send(...messages: string[]) {
      for (const message of messages) await run.send(message.split(' ')[0]!, message.split(' ')[1])
      await settle()
    },
    /** Returns the reply, or the code of the error. */
    async ask(name: string, value: unknown, idempotencyKey?: string) {
      const answer = run.ask(name, value, { waitMs: 5_000, idempotencyKey }).catch(({ code }) => code)
      await dure.advance(6_000)
      return answer
    },
  }
}
