import { eachWorker } from '../../workloads/generator/combinators.ts'
import { call, done, type Generator } from '../../workloads/generator/generator.ts'

const ATTEMPTS_MAX = 5

/**
 * The reads at the end of a run. Each worker retries its read until it gets a response. With one worker per node,
 * every node is read.
 *
 * ```ts
 * const final = new FinalReads(nodes)
 * const plan = { finalReads: final.generator, unfinished: () => final.unfinished, … }
 * ```
 */
export class FinalReads {
  readonly #nodes: readonly string[]
  readonly #answered = new Set<string>()
  #hasBegun = false

  constructor(nodes: readonly string[]) {
    this.#nodes = nodes
  }

  /** Records that this node has responded to a read. */
  answered(node: string): void {
    if (this.#hasBegun) this.#answered.add(node)
  }

  readonly generator: Generator = eachWorker((worker) => {
    const node = this.#nodes[worker % this.#nodes.length]!
    let attempts = 0
    return {
      next: () => {
        this.#hasBegun = true
        return attempts++ === ATTEMPTS_MAX || this.#answered.has(node)
          ? done
          : call({ f: 'read', value: null })
      },
    }
  })

  /** Names the nodes that did not respond to the final reads, whose state is therefore unknown. */
  get unfinished(): string | undefined {
    const silent = this.#nodes.filter((node) => !this.#answered.has(node))
    if (!this.#hasBegun || silent.length === 0) return undefined
    return `The final state of ${silent.join(', ')} is not known: no final read of it succeeded.`
  }
}
