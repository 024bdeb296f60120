/** A stand-in for a payment provider. It can withhold a response, so that the demo knows where a worker is. */
import { Hono } from 'hono'

export class Payments {
  /** The amounts, by idempotency key. */
  readonly charges = new Map<string, number>()
  requests = 0
  #onNextRequest: ((respond: () => void) => void) | undefined

  readonly app = new Hono().post('/charges', async (c) => {
    this.requests++
    this.charges.set(c.req.header('idempotency-key') ?? crypto.randomUUID(), Number(c.req.query('amount')))
    const notify = this.#onNextRequest
    this.#onNextRequest = undefined
    if (notify !== undefined) await new Promise<void>(notify)
    return c.body(null, 204)
  })

  /** Resolves when the next charge has been made, to a function that sends its response. */
  holdNextResponse(): Promise<() => void> {
    return new Promise((resolve) => {
      this.#onNextRequest = resolve
    })
  }
}
