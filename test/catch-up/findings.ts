/** The two oracles, and the promise that both rely on: a catch-up ends. */
export type Oracle = 'report' | 'bill' | 'liveness'

/** The rules that one run has broken. A run continues after a violation, so that one fault does not hide another. */
export class Findings {
  readonly #found = new Map<string, string>()

  /** Records the first violation of each rule. */
  add(oracle: Oracle, rule: string, observed: string): void {
    const name = `${oracle}: ${rule}`
    if (!this.#found.has(name)) this.#found.set(name, observed)
  }

  /** Records a violation if a measurement exceeds its limit. */
  atMost(oracle: Oracle, rule: string, measured: number, limit: number): void {
    if (measured > limit)
      this.add(oracle, rule, `${Math.round(measured)}, with a limit of ${Math.round(limit)}`)
  }

  get all(): readonly string[] {
    return [...this.#found].map(([name, observed]) => `${name} (${observed})`)
  }
}

export const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`
