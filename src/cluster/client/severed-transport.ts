import type { Runtime } from '../../runtime/runtime.ts'
import type { Request, Response } from '../wire/envelope/envelope.ts'
import { errorResponse } from './error-response.ts'
import type { OpenWatch, Transport } from './transport.ts'

/** A transport that drops all traffic in both directions. */
export class SeveredTransport implements Transport {
  readonly #runtime: Runtime
  readonly #severed: Transport

  constructor(runtime: Runtime, severed: Transport) {
    this.#runtime = runtime
    this.#severed = severed
  }

  request(_: Request, timeoutMs: number, done: (response: Response) => void): void {
    this.#runtime.timer(timeoutMs, () =>
      done(errorResponse('timeout', 'this client was cut off', { outcome: 'unknown', retryable: true })),
    )
  }

  watch(): OpenWatch {
    return { allow: () => {}, end: () => {} }
  }

  toGroup(): Transport {
    return this
  }

  close(): void {
    this.#severed.close()
  }
}
