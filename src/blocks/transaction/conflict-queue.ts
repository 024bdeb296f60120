/** Of a transaction that lost against another one. */
export interface Turn {
  /** Settles when no earlier turn needs one of its keys. */
  readonly ready: Promise<void>
}

interface Waiting extends Turn {
  readonly keys: ReadonlySet<string>
  /** Undefined once it was called. */
  start: (() => void) | undefined
}

/**
 * Lets transactions that lost go before newer ones of this process, in the order in which they lost, as far as they need the same
 * keys. So a key that many want is given to each in turn, and nobody tries for ever.
 */
export class Turns {
  /** In order. */
  readonly #turns: Waiting[] = []

  /** `keys`: what it will need again. Every turn has to be ended. */
  take(keys: ReadonlySet<string>): Turn {
    let start: () => void = () => {}
    const ready = new Promise<void>((resolve) => (start = resolve))
    const turn: Waiting = { ready, keys, start }
    this.#turns.push(turn)
    this.#startNext()
    return turn
  }

  get isEmpty(): boolean {
    return this.#turns.length === 0
  }

  /** Whether somebody whose turn it is, or will be, needs one of the keys. */
  isTaken(keys: ReadonlySet<string>): boolean {
    return this.#turns.some((turn) => haveCommon(turn.keys, keys))
  }

  end(turn: Turn): void {
    this.#turns.splice(this.#turns.indexOf(turn as Waiting), 1)
    this.#startNext()
  }

  #startNext(): void {
    for (const [at, turn] of this.#turns.entries()) {
      if (turn.start === undefined) continue
      if (this.#turns.slice(0, at).some((earlier) => haveCommon(earlier.keys, turn.keys))) continue
      turn.start()
      turn.start = undefined
    }
  }
}

function haveCommon(some: ReadonlySet<string>, others: ReadonlySet<string>): boolean {
  for (const each of some) if (others.has(each)) return true
  return false
}
