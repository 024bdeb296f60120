import { handle } from '../harness/handler.ts'
import type { Process } from '../harness/world.ts'
import { type Charge, type History, positionOf, type Run } from './history.ts'

/** The only class in `undoOn`. Its message names the step. */
export class Declined extends Error {}

export interface Request extends Omit<Charge, 'isReversed'> {
  readonly signal: AbortSignal
  readonly durationMs?: number
  readonly declines?: boolean
}

/** A client of the outside service at which all steps have their effects. */
export class Service {
  readonly #history: History
  readonly #process: Process

  constructor(history: History, process: Process) {
    this.#history = history
    this.#process = process
  }

  charge(run: Run, { signal, durationMs = 0, declines, ...request }: Request): Promise<void> {
    const { step, key, cycle } = request
    this.#history.attempts.push({ run: { ...run }, step })
    return this.#call(`${run.id}/${step}`, { signal, key }, durationMs, () => {
      const known = run.charges.find((each) => each.key === key)
      if (known !== undefined) {
        this.#history.repetitions.push({ run: { ...run }, charge: known, hasNewKey: false })
        return
      }
      if (declines || run.declinesAt === positionOf(step)) throw new Declined(`<${step}> is declined`)
      const charge = { ...request, isReversed: false }
      if (run.charges.some((each) => each.step === step && each.cycle === cycle && !each.isReversed))
        this.#history.repetitions.push({ run: { ...run }, charge, hasNewKey: true })
      run.charges.push(charge)
    })
  }

  reverse(run: Run, name: string, signal: AbortSignal, matches: (charge: Charge) => boolean): Promise<void> {
    return this.#call(`${run.id}/${name}`, { signal }, 0, () => {
      for (const charge of run.charges.filter(matches)) charge.isReversed = true
    })
  }

  /** In an outage with effects, only the responses are lost. */
  #call(
    name: string,
    told: { signal: AbortSignal; key?: string },
    durationMs: number,
    effect: () => void,
  ): Promise<void> {
    const work = { name, behaviour: { durationMs, obeysSignal: true }, attempts: [] }
    return handle(this.#history.world, this.#process, work, told, () => {
      const { untilMs, hasEffects } = this.#history.outage
      const isDown = Date.now() < untilMs
      if (!isDown || hasEffects) effect()
      if (isDown) throw new Error('the service is down')
    })
  }
}
