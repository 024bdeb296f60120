import { utf8 } from '../../src/foundation/bytes.ts'
import { pause } from '../../src/proof/clusters/wait-for.ts'
import type { ContenderClient } from '../contenders/contender.ts'
import { Histogram } from '../measurement/histogram.ts'
import { drawValues } from './keys.ts'
import type { FanOutLoad, RateResult } from './load.ts'
import { ProcessorTime } from './processor-time.ts'

const PREFIX = utf8('watched/')
const KEYS = 1_000
/** After this long without a change, the watchers have missed one or the store is down. */
const SILENCE_MS_MAX = 15_000

/** Runs loads against a set of watchers. Each value carries the time of its put, so latency is measured on one clock. */
export class FanOut {
  readonly #client: ContenderClient
  readonly #watchers: number
  #onChange: (value: Uint8Array) => void = () => {}

  private constructor(client: ContenderClient, watchers: number) {
    this.#client = client
    this.#watchers = watchers
  }

  static async start(client: ContenderClient, watchers: number): Promise<FanOut> {
    const fanOut = new FanOut(client, watchers)
    await client.watch(PREFIX, watchers, (value) => fanOut.#onChange(value))
    return fanOut
  }

  async run(load: FanOutLoad, serverPids: readonly number[]): Promise<RateResult> {
    const delays = new Histogram()
    const warmUntilMs = performance.now() + load.warmUpMs
    /** The measurement starts with the first put after the warm-up. */
    let [measureFromMs, measureToMs] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]
    let processors: ProcessorTime | undefined
    let seen = 0
    let put = 0
    let goOn: (() => void) | undefined
    this.#onChange = (value) => {
      const nowMs = performance.now()
      if (nowMs >= measureFromMs && nowMs < measureToMs) {
        delays.record(nowMs - new DataView(value.buffer, value.byteOffset).getFloat64(0))
      }
      seen++
      goOn?.()
    }
    /** Waits until at most `left` changes are undelivered. */
    const caughtUp = async (left: number): Promise<void> => {
      while (put * this.#watchers - seen > left) {
        const { promise, resolve, reject } = Promise.withResolvers<void>()
        const silence = setTimeout(
          () =>
            reject(new Error(`${put} puts, and watchers saw ${seen} changes: no more changes are arriving`)),
          SILENCE_MS_MAX,
        )
        goOn = resolve
        await promise.finally(() => clearTimeout(silence))
        goOn = undefined
      }
    }
    const values = drawValues(64, load.seed)
    const puts = new Set<Promise<unknown>>()
    let refused: unknown
    for (let nowMs = performance.now(); nowMs < measureToMs; nowMs = performance.now()) {
      if (nowMs >= warmUntilMs && processors === undefined) {
        processors = new ProcessorTime(serverPids)
        measureFromMs = nowMs
        measureToMs = nowMs + load.measureMs
      }
      const value = values[put % values.length]!.slice()
      new DataView(value.buffer).setFloat64(0, nowMs)
      const acknowledged = this.#client
        .put(utf8(`watched/${put % KEYS}`), value)
        .catch((error: unknown) => (refused = error))
        .finally(() => puts.delete(acknowledged))
      puts.add(acknowledged)
      put++
      if (load.putEveryMs > 0) await pause(load.putEveryMs)
      await caughtUp((load.underWay - 1) * this.#watchers)
      if (refused !== undefined) throw refused
    }
    const elapsedMs = processors!.elapsedMs
    const cores = processors!.cores()
    await Promise.all(puts)
    await caughtUp(0)
    this.#onChange = () => {}
    return {
      count: delays.count,
      perSecond: (delays.count * 1_000) / elapsedMs,
      p50Ms: delays.percentile(50),
      p99Ms: delays.percentile(99),
      ...cores,
    }
  }
}
