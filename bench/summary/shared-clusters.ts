import { mkdirSync, mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import type { Settings } from '../benchmarks/benchmark.ts'
import { startAndFill } from '../benchmarks/speed.ts'
import { availableContenders } from '../contenders/available.ts'
import type { Contender } from '../contenders/contender.ts'

/** The clusters of etcd and Dure that consecutive parts share. They are started and filled on first use. */
export class SharedClusters {
  readonly #settings: Settings
  #cleanup = new AsyncDisposableStack()
  #contenders: Promise<readonly Contender[]> | undefined

  constructor(settings: Settings) {
    this.#settings = settings
  }

  running(): Promise<readonly Contender[]> {
    this.#contenders ??= this.#start()
    return this.#contenders
  }

  /** The next call of `running` starts new clusters. */
  async stop(): Promise<void> {
    const cleanup = this.#cleanup
    this.#cleanup = new AsyncDisposableStack()
    this.#contenders = undefined
    await cleanup.disposeAsync()
  }

  async #start(): Promise<readonly Contender[]> {
    mkdirSync(this.#settings.directory, { recursive: true })
    const directory = mkdtempSync(join(this.#settings.directory, 'shared-'))
    const contenders = availableContenders({ ...this.#settings, directory })
    for (const contender of contenders) await startAndFill(contender, this.#settings, this.#cleanup)
    return contenders
  }
}
