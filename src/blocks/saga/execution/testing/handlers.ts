import type { Step, UndoStep } from '../../steps.ts'
import { describeValue } from './describe-records.ts'

/** The error that the `undoOn` of a transcript lists. */
export class Refused extends Error {}

interface Work {
  readonly name: string
  readonly durationMs: number
}

interface Dependencies {
  print(line: string): void
  sleep(durationMs: number): Promise<void>
}

/** The handlers of a transcript's steps and compensations. They stand for outside services, and so outlive a crash. */
export class Handlers {
  /** The error with which a handler ends, by the name of its step, or by `undo` and that name. */
  readonly errors = new Map<string, Error>()
  readonly #calls = new Map<string, number>()
  readonly #dependencies: Dependencies

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
  }

  async run(
    step: Step,
    {
      name,
      durationMs,
      isStoppable,
      hasResult,
    }: Work & { readonly isStoppable: boolean; readonly hasResult: boolean },
  ): Promise<string | undefined> {
    const { print, sleep } = this.#dependencies
    const call = (this.#calls.get(name) ?? 0) + 1
    this.#calls.set(name, call)
    print(hasResult ? `runs ${name} (call ${call}) with key=${step.key}` : `runs ${name}`)
    for (let leftMs = durationMs; isStoppable && leftMs > 0; leftMs -= 1_000) {
      if (step.signal.aborted) {
        print(`${name} returns early`)
        return `part of call ${call}`
      }
      await sleep(Math.min(leftMs, 1_000))
    }
    if (!isStoppable) await sleep(durationMs)
    this.#throwIfBroken(name)
    return hasResult ? `call ${call}` : undefined
  }

  async undo(
    { result, undoKey }: UndoStep,
    { name, durationMs, variables }: Work & { readonly variables: object },
  ): Promise<void> {
    const { print, sleep } = this.#dependencies
    print(
      `undoes ${name} with result=${describeValue(result)} variables=${describeValue(variables)} undoKey=${undoKey}`,
    )
    await sleep(durationMs)
    this.#throwIfBroken(`undo ${name}`)
  }

  #throwIfBroken(name: string): void {
    const error = this.errors.get(name)
    if (error === undefined) return
    this.#dependencies.print(`${name} fails: ${error.message}`)
    throw error
  }
}
