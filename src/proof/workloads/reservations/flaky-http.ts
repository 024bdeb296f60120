import { type BlockRuntime, sleep } from '../../../blocks/core/block-context.ts'

/** The probabilities of each fault per request: it is refused, delayed or delivered twice, or its response is lost. */
const REFUSED_RATE = 0.05
const LATE_RATE = 0.05
const TWICE_RATE = 0.05
const UNANSWERED_RATE = 0.02
const WAY_MS_MAX = 20
/**
 * The maximum delay of a request. It is longer than the reservation timeout, so a request can arrive after its
 * reservation has expired.
 */
const LATE_MS_MAX = 4_000

/** An HTTP request handler, which returns the response's status and body. */
export type Served = (
  url: string,
  init: RequestInit,
) => Promise<{ readonly status: number; readonly text: string }>

/**
 * Unreliable HTTP between the processes of a run: requests are delayed or duplicated, and responses are lost. Any
 * serving process may receive a request.
 */
export class FlakyHttp {
  readonly #serving: Served[] = []
  #underWay = 0

  /** Whether a request is still in flight. */
  get isBusy(): boolean {
    return this.#underWay > 0
  }

  serve(served: Served): void {
    this.#serving.push(served)
  }

  leave(served: Served): void {
    this.#serving.splice(this.#serving.indexOf(served), 1)
  }

  /** Returns a `fetch` function over this unreliable network, for the process that owns `runtime`. */
  fetchOf(runtime: BlockRuntime): NonNullable<BlockRuntime['fetch']> {
    const { random } = runtime
    const bring = async (url: string, init: RequestInit): Promise<Response> => {
      this.#underWay++
      try {
        await sleep(runtime, random.integer(0, random.next() < LATE_RATE ? LATE_MS_MAX : WAY_MS_MAX))
        const served = this.#serving[random.integer(0, this.#serving.length - 1)]
        if (served === undefined) throw new TypeError('fetch failed: no process is serving')
        const { status, text } = await served(url, init)
        return new Response(text, { status })
      } finally {
        this.#underWay--
      }
    }
    return async (url, init, timeoutMs) => {
      if (random.next() < REFUSED_RATE) throw new TypeError('fetch failed: the connection was refused')
      if (random.next() < TWICE_RATE) bring(url, init).catch(() => undefined)
      const answered = bring(url, init)
      const isLost = random.next() < UNANSWERED_RATE
      const late = sleep(runtime, timeoutMs).then(() => {
        throw new DOMException('no answer in time', 'TimeoutError')
      })
      answered.catch(() => undefined)
      return isLost ? late : Promise.race([answered, late])
    }
  }
}
