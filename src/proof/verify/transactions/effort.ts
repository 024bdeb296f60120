import type { Budget } from '../verdict/budget.ts'
import type { Spent } from '../verdict/verdict.ts'

const STEPS = 2_000_000_000
const MEMORY_BYTES = 2 ** 31
const ASKED_EVERY = 65_536

/** Tracks a check's use of its budget. A step is one edge, node or read value examined. */
export class Effort {
  readonly #budget: Budget
  #steps = 0
  #nextQuestion = 0
  #memoryBytes = 0
  #isOver = false

  constructor(budget: Budget = {}) {
    this.#budget = budget
  }

  get isOver(): boolean {
    return this.#isOver
  }

  get spent(): Spent {
    return { steps: this.#steps, memoryBytes: this.#memoryBytes }
  }

  /** Charges `steps` to the budget. Returns false if the budget is now spent, in which case the caller must stop. */
  spend(steps: number): boolean {
    this.#steps += steps
    if (this.#steps < this.#nextQuestion && !this.#isOver) return true
    this.#nextQuestion = this.#steps + ASKED_EVERY
    const { steps: most = STEPS, isOver } = this.#budget
    this.#nextQuestion = Math.min(this.#nextQuestion, Math.max(most, this.#steps + 1))
    if (this.#steps > most || isOver?.() === true) this.#isOver = true
    return !this.#isOver
  }

  /** Whether the caller limited the check by a number of steps or by an `isOver` callback. */
  get isBounded(): boolean {
    return this.#budget.steps !== undefined || this.#budget.isOver !== undefined
  }

  /**
   * Returns the remaining budget, capped at `stepsMax`, for a sub-check that counts its own steps. Afterwards, pass
   * what the sub-check spent to `note`.
   */
  rest(stepsMax: number): Budget {
    const { steps = STEPS, memoryBytes = MEMORY_BYTES, isOver } = this.#budget
    return {
      steps: Math.max(0, Math.min(stepsMax, steps - this.#steps)),
      memoryBytes,
      ...(isOver !== undefined && { isOver }),
    }
  }

  /** Adds the steps and memory used by a check that was given `rest()` as its budget. */
  note({ steps, memoryBytes }: Spent): void {
    this.#steps += steps
    this.#memoryBytes = Math.max(this.#memoryBytes, memoryBytes)
  }

  /** Records the current memory use. Returns false if it exceeds the budget. */
  hold(memoryBytes: number): boolean {
    this.#memoryBytes = Math.max(this.#memoryBytes, memoryBytes)
    if (memoryBytes > (this.#budget.memoryBytes ?? MEMORY_BYTES)) this.#isOver = true
    return !this.#isOver
  }
}
