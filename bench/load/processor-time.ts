import { cpuTimeMs } from '../measurement/cpu-time.ts'

/** Measures the CPU use of this process and all servers since construction, in cores: 1 is one fully used core. */
export class ProcessorTime {
  readonly #pids: readonly number[]
  readonly #beganMs = performance.now()
  readonly #client = process.cpuUsage()
  readonly #servers: number | undefined

  constructor(serverPids: readonly number[]) {
    this.#pids = serverPids
    this.#servers = serverPids.length === 0 ? undefined : cpuTimeMs(serverPids)
  }

  get elapsedMs(): number {
    return performance.now() - this.#beganMs
  }

  cores(): { readonly clientCores: number; readonly serverCores: number | undefined } {
    const { elapsedMs } = this
    const { user, system } = process.cpuUsage(this.#client)
    const servers = cpuTimeMs(this.#pids)
    return {
      clientCores: (user + system) / 1_000 / elapsedMs,
      serverCores:
        servers === undefined || this.#servers === undefined
          ? undefined
          : (servers - this.#servers) / elapsedMs,
    }
  }
}
