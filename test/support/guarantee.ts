const declared: Guarantee[] = []

/** Declare a guarantee at the top level of a module, so that it is known even if no scenario reaches its check. */
export class Guarantee {
  readonly feature: string
  readonly name: string
  #count = 0

  constructor(feature: string, name: string) {
    this.feature = feature
    this.name = name
    declared.push(this)
  }

  get count(): number {
    return this.#count
  }

  /** Records one case in which the precondition held, and no exemption did. */
  applied(): void {
    this.#count++
  }
}

export class Violation extends Error {
  readonly guarantee: string

  constructor({ name }: Guarantee, found: string) {
    super(`Violated: ${name}. Found: ${found}`)
    this.guarantee = name
  }
}

export const APPLIED = Symbol('applied')

/** A check yields `APPLIED` for each case to which its guarantee applies, and a description of each violation. */
export type Findings = Iterable<string | typeof APPLIED>

type Check<History> = (history: History) => Findings
type Guarantees<History> = readonly (readonly [Guarantee, Check<History>])[]

/** Declares guarantees that are checked against a recorded history. The keys are their names. */
export function defineGuarantees<History>(
  feature: string,
  checks: Readonly<Record<string, Check<History>>>,
): Guarantees<History> {
  return Object.entries(checks).map(([name, check]) => [new Guarantee(feature, name), check])
}

export function verify<History>(guarantees: Guarantees<History>, history: History): void {
  for (const [guarantee, check] of guarantees)
    for (const found of check(history)) {
      if (found !== APPLIED) throw new Violation(guarantee, found)
      guarantee.applied()
    }
}

/** Counts how often each declared guarantee applies from now on. Other test files may have used this process before. */
export class Coverage {
  readonly #before = declared.map(({ count }) => count)

  /** The lowest count comes first. */
  get counts(): { readonly name: string; readonly count: number }[] {
    return declared
      .map(({ feature, name, count }, at) => ({
        name: `${feature}: ${name}`,
        count: count - (this.#before[at] ?? 0),
      }))
      .sort((left, right) => left.count - right.count)
  }

  assertComplete(): void {
    const names = this.counts.filter(({ count }) => count === 0).map(({ name }) => name)
    if (names.length > 0)
      throw new Error(`These guarantees never applied (see test/model/README.md):\n${names.join('\n')}`)
  }
}

export interface Failure {
  readonly guarantee: string
  readonly report: string
}
