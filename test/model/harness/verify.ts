/** Each guarantee yields a description of every violation in a history. */
export type Guarantees<History> = Readonly<Record<string, (history: History) => Iterable<string>>>

export class Violation extends Error {
  readonly guarantee: string

  constructor(guarantee: string, found: string) {
    super(`Violated: ${guarantee}. Found: ${found}`)
    this.guarantee = guarantee
  }
}

export function verify<History>(guarantees: Guarantees<History>, history: History): void {
  for (const [guarantee, violations] of Object.entries(guarantees))
    for (const found of violations(history)) throw new Violation(guarantee, found)
}

export interface Failure {
  readonly guarantee: string
  readonly report: string
}
